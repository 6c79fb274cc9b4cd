// A spike of VUs, whose path names the stage and the runner. With RATE, there is an arrival rate beside it.
import http from 'k6/http';
import { sleep } from 'k6';

export const options = { scenarios: { spike: { executor: 'per-vu-iterations', vus: 2, exec: 'spike' } } };

if (__ENV.RATE) {
  const rate = Number(__ENV.RATE);
  options.scenarios.background = { executor: 'constant-arrival-rate', rate, duration: '1s', preAllocatedVUs: 4 };
}

export function spike() {
  http.get(`${__ENV.TARGET}/spike/${__ENV.TMINUS_STAGE}/${__ENV.TMINUS_RUNNER}`);
  // A k6 that ended at once would write its summary on the CPUs that the others need to start.
  sleep(0.2);
}

export default function () {
  http.get(`${__ENV.TARGET}/background`);
}
