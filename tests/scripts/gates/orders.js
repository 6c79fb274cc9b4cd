// The script of `gates.rs`, which replaces OPTIONS.
import http from 'k6/http';
import { Counter } from 'k6/metrics';

const orders = new Counter('orders');

export const options = OPTIONS;

export default function () {
  http.get(`${__ENV.TARGET}/load/a`);
  orders.add(1, { stage: __ENV.TMINUS_STAGE });
  if (__ENV.THROWS) {
    throw new Error('unrelated');
  }
}
