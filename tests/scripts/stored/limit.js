// More than the example shop can take, for --find-limit.
import http from 'k6/http';

export const options = {
  scenarios: { stock: { executor: 'constant-arrival-rate', rate: 40, duration: '5s', preAllocatedVUs: 90 } },
  thresholds: { http_req_duration: ['p(95)<500'] },
};

export default function () {
  http.get(`${__ENV.TARGET}/stock`);
}
