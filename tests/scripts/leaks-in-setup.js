// Throws an error with secrets from the function that IN names.
const leak = (name) => {
  if (__ENV.IN === name) throw new Error(`no login at http://me:hunter2@shop/?key=hunter2 for ${__ENV.WHO}`);
};

export const setup = () => leak('setup');
export default function () {}
export const teardown = () => leak('teardown');
