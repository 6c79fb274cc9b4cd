export const options = { iterations: 1 };

if (__ENV.WHEN === 'at once') {
  throw new Error('no such seat');
}

export default function () {
  console.log('> a free seat\n> in two lines');
  throw new Error('no such seat');
}
