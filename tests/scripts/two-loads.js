// A stress test with 6 requests per second, and then 18.
import http from 'k6/http';

const stages = [{ target: 6, duration: '10s' }, { target: 18, duration: '0s' }, { target: 18, duration: '5s' }];

export const options = {
  scenarios: { shop: { executor: 'ramping-arrival-rate', startRate: 6, stages, preAllocatedVUs: 70 } },
  thresholds: { http_req_duration: ['p(95)<600'] },
};

export default function () {
  http.get(__ENV.TARGET);
}
