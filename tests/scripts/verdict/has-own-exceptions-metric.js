// It throws, but never adds to its own metric.
import { Counter } from 'k6/metrics';

new Counter('script_exceptions');

export default function () {
  throw new Error('no cart');
}
