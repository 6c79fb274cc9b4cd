// A spike of VUs, whose path names the stage and the runner. With RATE, there is an arrival rate beside it.
import http from 'k6/http';

export const options = { scenarios: { spike: { executor: 'per-vu-iterations', vus: 2, exec: 'spike' } } };

if (__ENV.RATE) {
  const rate = Number(__ENV.RATE);
  options.scenarios.background = { executor: 'constant-arrival-rate', rate, duration: '1s', preAllocatedVUs: 4 };
}

export function spike() {
  http.get(`${__ENV.TARGET}/spike/${__ENV.TMINUS_STAGE}/${__ENV.TMINUS_RUNNER}`);
}

export default function () {
  http.get(`${__ENV.TARGET}/background`);
}
