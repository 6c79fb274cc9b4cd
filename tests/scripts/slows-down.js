// Two kinds of requests. After three seconds the answers to one of them take longer.
import http from 'k6/http';
import exec from 'k6/execution';

const runner = __ENV.TMINUS_RUNNER;

// The last runner ends early.
const timed = { executor: 'constant-vus', vus: 8, duration: runner === 'runner-3' ? '4s' : '7s' };
const untilEnough = { executor: 'per-vu-iterations', vus: 2, exec: 'shopUntilEnough' };
export const options = { scenarios: { shop: __ENV.UNTIL_ENOUGH ? untilEnough : timed } };

export function shopUntilEnough() {
  while (shop().body !== 'enough');
}

export default function shop() {
  const seconds = (Date.now() - exec.scenario.startTime) / 1000;
  // Most requests are of this kind, so that the median is one of them.
  for (let page = 0; page < 3; page++) {
    http.get(`${__ENV.TARGET}/${runner}`, { tags: { name: 'products' } });
  }
  const path = seconds > 3 ? 'slow' : 'fast';
  return http.post(`${__ENV.TARGET}/${path}/${runner}`, '', { tags: { name: 'orders' } });
}
