// All requests of the second runner fail. Its test kills it in the middle of the load.
import http from 'k6/http';
import { check, sleep } from 'k6';

if (__ENV.TMINUS_INDEX === '1') {
  http.setResponseCallback(http.expectedStatuses(201));
}

export const options = {
  duration: __ENV.DURATION,
  thresholds: { http_req_failed: ['rate<0.1'], checks: ['rate>0.9'] },
};

export default function () {
  check(http.get(__ENV.TARGET), { 'there is an answer': (answer) => answer.status === 200 });
  sleep(0.05);
}
