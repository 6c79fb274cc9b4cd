// In the stage FAILS_IN, the first runner fails in the way that FAILS_BY names. The others would go on for DURATION.
import { check, sleep } from 'k6';
import http from 'k6/http';
import exec from 'k6/execution';

const isFailingStage = __ENV.TMINUS_STAGE === __ENV.FAILS_IN;
const failsBy = isFailingStage && __ENV.TMINUS_INDEX === '0' ? __ENV.FAILS_BY : '';

export const options = {
  vus: 2,
  duration: (isFailingStage && __ENV.DURATION) || '1s',
  thresholds: { checks: [{ threshold: 'rate==1', abortOnFail: true }] },
};

export default function () {
  http.get(`${__ENV.TARGET}/${__ENV.TMINUS_STAGE}`);
  if (failsBy === 'abort') exec.test.abort();
  check(failsBy, { holds: (way) => way !== 'threshold' });
  sleep(0.2);
}

export function teardown() {
  if (failsBy === 'teardown') throw new Error('an order is lost');
}
