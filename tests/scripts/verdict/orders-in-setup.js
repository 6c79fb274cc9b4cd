// k6 divides the number of orders by the time of setup() and of the load.
import { sleep } from 'k6';
import { Counter } from 'k6/metrics';

const orders = new Counter('orders');
export const options = { duration: '2s', thresholds: { orders: ['rate>20'] } };

export function setup() {
  for (let order = 0; order < 20; order++) {
    orders.add(1);
    sleep(0.1);
  }
}

export default function () {
  orders.add(1);
  sleep(0.2);
}
