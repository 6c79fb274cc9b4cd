// Has VUS VUs for a low arrival rate, and asks for a path that names its runner. With RAMP, it gets to them from one VU.
import http from 'k6/http';
import { sleep } from 'k6';

const vus = Number(__ENV.VUS);
const rate = { executor: 'constant-arrival-rate', rate: 10, duration: '2s', preAllocatedVUs: vus };
const ramp = { executor: 'ramping-vus', stages: [{ duration: '1s', target: vus }] };

export const options = { scenarios: { load: __ENV.RAMP ? ramp : rate } };

export default function () {
  http.get(`${__ENV.TARGET}/load/${__ENV.TMINUS_RUNNER}`);
  sleep(0.5);
}
