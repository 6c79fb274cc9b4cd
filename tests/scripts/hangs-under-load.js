// Half of this load is 12 or 13 iterations. Any more, and the last ones get no answer.
import http from 'k6/http';
import exec from 'k6/execution';

export const options = {
  scenarios: {
    shop: { executor: 'constant-arrival-rate', rate: 6, duration: '4s', preAllocatedVUs: 4, gracefulStop: '3s' },
  },
  thresholds: { http_req_failed: ['rate<0.01'] },
};

export default function () {
  http.get(`${__ENV.TARGET}/${exec.scenario.iterationInInstance < 15 ? 'shop' : 'hangs'}`);
}
