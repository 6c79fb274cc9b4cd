// Requests of two kinds, whose answers take another time for each runner, and a metric of its own.
import http from 'k6/http';
import { check, sleep } from 'k6';
import { Counter } from 'k6/metrics';

const runner = __ENV.TMINUS_RUNNER;
const orders = new Counter('orders');
const percentiles = [50, 90, 95, 99].map((p) => `p(${p})<1000000`);

export const options = {
  vus: 5,
  // The last runner has few enough samples to report each of them.
  iterations: runner === 'runner-3' ? 150 : 500,
  thresholds: {
    http_req_duration: percentiles,
    'http_req_duration{kind:order}': percentiles,
    http_reqs: [`count>${__ENV.ENOUGH}`],
    'http_reqs{kind:nobody}': ['count<1'],
    'checks{kind:nobody}': ['rate>0.9'],
  },
};

export default function () {
  const kind = __ITER % 4 ? 'look' : 'order';
  const response = http.get(`${__ENV.TARGET}/${kind}/${runner}`, { tags: { kind } });
  check(response, { 'is answered': (r) => r.status === 200 });
  if (kind === 'order') orders.add(1);
  sleep(0.005);
}
