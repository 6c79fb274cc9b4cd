// 10 orders in over 2 s. Without the time of teardown(), their rate would be far higher.
import { sleep } from 'k6';
import { Counter } from 'k6/metrics';

const orders = new Counter('orders');
export const options = { thresholds: { orders: ['rate>15'] } };

export default function () {
  sleep(0.1);
}

export function teardown() {
  sleep(2);
  orders.add(10);
}
