// k6 can open neither of these files where the Job is created.
const part = open(`./products/${__ENV.TMINUS_RUNNER}.json`);
const prices = open('/data/prices-of-the-image.json');

export default function () {
  console.log(part, prices);
}
