// With four digits, the percentile would be 100.1.
import { Trend } from 'k6/metrics';

const size = new Trend('size');
export const options = { iterations: 3, thresholds: { size: ['p(95)>100.12', 'p(97)>100.12', 'med>100.12'] } };

export default function () {
  size.add(100.12345);
}
