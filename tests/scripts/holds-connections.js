// Each of 100 VUs opens a connection, and keeps it until k6 ends.
import http from 'k6/http';

export const options = {
  scenarios: { all: { executor: 'per-vu-iterations', vus: 100, iterations: 1 } },
  thresholds: { http_req_failed: ['rate<0.01'] },
};

export default function () {
  http.get(__ENV.TARGET);
}
