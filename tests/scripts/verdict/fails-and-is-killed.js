// All requests of the second runner fail. Its test kills it in the middle of the load.
import http from 'k6/http';
import { check, sleep } from 'k6';

if (__ENV.TMINUS_INDEX === '1') {
  http.setResponseCallback(http.expectedStatuses(201));
}

export const options = {
  thresholds: { http_req_failed: ['rate<0.1'], checks: ['rate>0.9'] },
};

export default function () {
  let response;
  do {
    response = http.get(__ENV.TARGET);
    check(response, { 'there is an answer': ({ status }) => status === 200 });
    sleep(0.05);
  } while (response.body !== 'enough');
}
