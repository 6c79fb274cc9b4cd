// Plans far more iterations than one VU can make in a second.
import { sleep } from 'k6';

const executors = {
  // Exactly 200 iterations are due, and the last one before the end. With a constant rate, k6 would start more until it
  // notices that the time is over, which a busy machine delays.
  rate: {
    executor: 'ramping-arrival-rate',
    startRate: 200,
    stages: [{ target: 200, duration: '1002ms' }],
    preAllocatedVUs: 1,
  },
  shared: { executor: 'shared-iterations', iterations: 200, maxDuration: '1s' },
};
const scenarios = { planned: { gracefulStop: '1s', ...executors[__ENV.EXECUTOR] } };
if (__ENV.WITH_VUS) {
  // These iterations are not among the planned ones.
  scenarios.others = { executor: 'constant-vus', vus: 1, duration: '1s', exec: 'others' };
}
export const options = { scenarios };

export default function () {
  sleep(0.1);
}

export function others() {
  sleep(0.002);
}
