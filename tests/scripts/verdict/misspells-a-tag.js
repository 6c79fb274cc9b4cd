// No sample has the tag of the threshold.
import { Trend } from 'k6/metrics';

const waiting = new Trend('waiting');
export const options = {
  iterations: 1,
  thresholds: { 'waiting{shop:bern}': [__ENV.THRESHOLD], waiting: ['max<9'] },
};

export default function () {
  waiting.add(1, { shop: 'berne' });
}
