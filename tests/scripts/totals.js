// Each of 3 iterations has a request that succeeds, and one that fails. With STARVED, one runner cannot keep its rate.
import { check, sleep } from 'k6';
import http from 'k6/http';

const rate = { executor: 'constant-arrival-rate', rate: 10, duration: '2s' };
const isStarved = __ENV.STARVED === __ENV.TMINUS_RUNNER;

export const options = {
  scenarios: {
    load: __ENV.STARVED ? { ...rate, preAllocatedVUs: isStarved ? 1 : 25 } : { executor: 'per-vu-iterations', iterations: 3 },
  },
  thresholds: __ENV.STRICT ? { [__ENV.STRICT]: ['count==0'] } : {},
};

if (__ENV.ALLOWED) options.thresholds[__ENV.ALLOWED] = ['rate>0.1'];

const get = (path, params) => http.get(`${__ENV.TARGET}/${__ENV.TMINUS_STAGE}/${path}`, params);

export function setup() {
  get('setup');
  return { token: 'not-for-results' };
}

export default function () {
  check(get('good'), { holds: () => true, fails: () => false });
  get('bad', { responseCallback: http.expectedStatuses(418) });
  if (isStarved) sleep(1);
}
