// A looping scenario and an arrival rate, which together send RATE requests a second for DURATION. Without RATE, the
// VUS of the loop send as many as they can.
import http from 'k6/http';
import { check, sleep } from 'k6';

const duration = __ENV.DURATION;
const vus = Number(__ENV.VUS);
const rateOfEach = Math.round(Number(__ENV.RATE || 200) / 2);

export const options = {
  scenarios: {
    browse: { executor: 'constant-vus', vus, duration, exec: 'browse' },
    order: { executor: 'constant-arrival-rate', rate: rateOfEach, duration, preAllocatedVUs: Math.min(vus, 100) },
  },
  thresholds: { http_req_duration: ['p(95)<60000'] },
};

function request(path) {
  check(http.get(`${__ENV.TARGET}${path}`), { 'it answers': (response) => response.status === 200 });
}

let dueAt;

export function browse() {
  if (__ENV.RATE) {
    const period = (1000 * vus) / rateOfEach;
    dueAt = dueAt === undefined ? Date.now() + Math.random() * period : dueAt + period;
    sleep(Math.max(0, dueAt - Date.now()) / 1000);
  }
  request('/browse');
}

export default function () {
  request('/order');
}
