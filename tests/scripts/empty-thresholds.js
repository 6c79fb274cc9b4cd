// No threshold has a sample.
import { Rate, Trend } from 'k6/metrics';

new Rate('errors');
new Trend('waiting');

export const options = {
  iterations: 1,
  thresholds: {
    checks: ['rate>0.99'],
    dropped_iterations: ['count==0'],
    errors: ['rate<0.01'],
    waiting: ['max<9'],
  },
};

export default function () {}
