// `pay` has one VU, which k6 gives only to half of the load or more. It always fails.
import { check } from 'k6';

export const options = {
  scenarios: {
    browse: { executor: 'per-vu-iterations', vus: 4, exec: 'browse' },
    pay: { executor: 'per-vu-iterations', vus: 1, exec: 'pay' },
  },
  thresholds: { [__ENV.CHECKS]: ['rate==1'] },
};

export const browse = () => check(1, { found: () => true });
export const pay = () => check(1, { paid: () => false });
