// Plans far more iterations than one VU can make in a second.
import { sleep } from 'k6';

const executors = {
  rate: { executor: 'constant-arrival-rate', rate: 200, duration: '1s', preAllocatedVUs: 1 },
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
