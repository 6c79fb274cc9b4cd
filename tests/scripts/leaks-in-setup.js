// Throws an error with secrets from the function that IN names.
const secrets = __ENV.K6_SECRET_SOURCE && require('k6/secrets').default;

async function leak(name) {
  const user = secrets ? await secrets.get('key') : 'guest';
  if (__ENV.IN === name) throw new Error(`no login at http://me:hunter2@shop/?key=hunter2 for ${user}`);
}

export const setup = () => leak('setup');
export default function () {}
export const teardown = () => leak('teardown');
