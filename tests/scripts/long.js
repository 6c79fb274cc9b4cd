// A load that could take ten days, and is over in two seconds.
import http from 'k6/http';
import { sleep } from 'k6';
import { Counter } from 'k6/metrics';

const orders = new Counter('orders');

export const options = {
  scenarios: { shop: { executor: 'shared-iterations', vus: 2, iterations: 40, maxDuration: '240h' } },
  thresholds: { orders: [{ threshold: `count<${__ENV.MOST_ORDERS}`, abortOnFail: true }] },
};

export default function () {
  http.get(`${__ENV.TARGET}/order`);
  orders.add(1);
  sleep(0.2);
}

export function handleSummary(data) {
  return { stdout: `orders of ${__ENV.TMINUS_RUNNER}: ${data.metrics.orders.values.count}\n` };
}
