// Returns all that handleSummary() gets, and files of all kinds.
import { b64decode } from 'k6/encoding';
import exec from 'k6/execution';
import { check, group } from 'k6';
import { Counter, Gauge, Trend } from 'k6/metrics';

const orders = new Counter('orders');
const stock = new Gauge('stock');
const basket = new Trend('basket');
const payment = new Trend('payment', true);

export const options = {
  scenarios: { shop: { executor: 'shared-iterations', vus: 2, iterations: 6 } },
  thresholds: {
    payment: ['p(95)<500', 'max<1'],
    'basket{kind:large}': ['avg<1'],
    orders: ['count<13'],
    // The script makes no requests.
    'http_reqs{page:login}': ['count>=0'],
  },
  summaryTrendStats: ['avg', 'p(99)', 'count'],
};

export function setup() {
  return { user: 'a' };
}

export default function () {
  group('z first', () => {
    check(__ITER, { 'z first': () => true, 'a second': () => false });
    group('inner', () => payment.add(5));
  });
  group('a second', () => check(__ITER, { inner: () => true }));
  orders.add(2);
  stock.add(4);
  basket.add(3, { kind: 'large' });
}

export async function handleSummary(data) {
  if (__ENV.FAILS_FOR && __ENV.FAILS_FOR === __ENV.TMINUS_RUNNER) {
    throw new Error('no such template');
  }
  console.log(`${data.metrics.orders.values.count} orders of ${__ENV.TMINUS_RUNNER}`);
  return {
    stdout: `${data.metrics.iterations.values.count} iterations of ${__ENV.TMINUS_RUNNER}\n`,
    'data.json': JSON.stringify(data),
    'user.txt': data.setup_data.user,
    'options.json': JSON.stringify([options.userAgent, exec.test.options.userAgent, exec.test.options.scenarios]),
    '../bytes.bin': b64decode('//8A').slice(0, 3),
    [`${__ENV.ABSOLUTE || '.'}/report.html`]: '<html>',
  };
}
