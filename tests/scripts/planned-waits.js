// The second runner waits for 2 s before its first request, in the way that WAIT names.
import http from 'k6/http';
import { sleep } from 'k6';

const wait = (way) => (__ENV.WAIT === way && __ENV.TMINUS_INDEX === '1' ? 2 : 0);
const users = { executor: 'per-vu-iterations', startTime: `${wait('startTime')}s` };
const ramp = { executor: 'ramping-vus', startVUs: 0, stages: [2, 1].map((s) => ({ duration: `${s}s`, target: 1 })) };
export const options = { scenarios: { shop: wait('ramp') ? ramp : users } };

export function setup() {
  sleep(wait('setup'));
}

export default function () {
  sleep(wait('sleep'));
  http.get(`${__ENV.TARGET}/load/${__ENV.TMINUS_RUNNER}`);
  sleep(0.2);
}
