// Needs four times the VUs that it begins with. With ORDERS, it also needs that many orders, and makes none.
import http from 'k6/http';
import { sleep } from 'k6';
import { Counter } from 'k6/metrics';

const orders = new Counter('orders');

export const options = {
  scenarios: {
    shop: { executor: 'constant-arrival-rate', rate: 8, duration: '2s', preAllocatedVUs: 1, maxVUs: 32 },
  },
  thresholds: { http_req_failed: ['rate<0.5'], orders: [`count>=${__ENV.ORDERS || 0}`] },
};

export default function () {
  http.get(__ENV.TARGET, { tags: { scenario: 'checkout' } });
  orders.add(0);
  sleep(0.4);
}
