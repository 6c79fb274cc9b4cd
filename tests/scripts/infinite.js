// A load that could take ten days, and is over at once. Its only sample is larger than any limit.
import { Trend } from 'k6/metrics';

const price = new Trend('price');

export const options = {
  scenarios: { shop: { executor: 'per-vu-iterations', maxDuration: '240h' } },
  thresholds: { price: ['max<500'] },
};

export default function () {
  price.add(Infinity);
}
