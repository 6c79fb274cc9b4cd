// Two users who ask for a path that names their runner, for as long as DURATION says. With `until-enough`, they go on
// until the target answers `enough`. With `SETUP=until-enough`, setup() waits for the same answer.
import http from 'k6/http';
import { sleep } from 'k6';

const url = (what) => `${__ENV.TARGET}/${what}/${__ENV.TMINUS_RUNNER}`;

// SLOW names a runner that does not become ready within the test.
if (__ENV.SLOW && __ENV.SLOW === __ENV.TMINUS_RUNNER && __VU > 0) {
  sleep(100);
}

const isUntilEnough = __ENV.DURATION === 'until-enough';

export const options = {
  vus: 2,
  ...(isUntilEnough ? { iterations: 2 } : { duration: __ENV.DURATION || '1s' }),
  thresholds: { http_reqs: [`count>=${__ENV.ENOUGH || 0}`] },
};

export function setup() {
  http.get(url('setup'));
  while (__ENV.SETUP === 'until-enough' && http.get(url('wait')).body === 'ok') sleep(0.05);
  return { path: 'load' };
}

export default function (data) {
  let answer;
  do {
    answer = http.get(url(data.path)).body;
    sleep(0.05);
  } while (isUntilEnough && answer === 'ok');
}

export function teardown() {
  http.get(url('teardown'));
  if (__ENV.TEARDOWN === 'throws') throw new Error('an order is lost');
}
