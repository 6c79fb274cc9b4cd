// For tests/jobs/overloaded-shop.yaml: a light load, too much from 0:15 to 1:30, and a memory leak at 1:32.
// The overload is this long because metrics-server loses up to half a minute before a restart.
import http from 'k6/http';
import { sleep } from 'k6';

export const options = {
  scenarios: {
    light: { executor: 'constant-arrival-rate', rate: 1, duration: '100s', preAllocatedVUs: 5 },
    heavy: { executor: 'constant-vus', vus: 12, startTime: '15s', duration: '75s' },
    leak: { executor: 'per-vu-iterations', exec: 'leak', startTime: '92s' },
  },
  thresholds: { http_req_duration: ['p(95)<200'] },
};

export default function () {
  http.get(`${__ENV.TARGET}/cgi-bin/work`, { timeout: '5s' });
  sleep(0.05);
}

export function leak() {
  http.get(`${__ENV.TARGET}/cgi-bin/leak`, { timeout: '5s' });
}
