// Half of this load is 4 or 5 iterations. Any more, and the last ones get no answer.
// Each VU has 2 s for an iteration, so that a busy machine makes k6 drop none.
import http from 'k6/http';
import exec from 'k6/execution';

export const options = {
  scenarios: {
    shop: { executor: 'constant-arrival-rate', rate: 2, duration: '4s', preAllocatedVUs: 4, gracefulStop: '3s' },
  },
  thresholds: { http_req_failed: ['rate<0.01'] },
};

export default function () {
  http.get(`${__ENV.TARGET}/${exec.scenario.iterationInInstance < 5 ? 'shop' : 'hangs'}`);
}
