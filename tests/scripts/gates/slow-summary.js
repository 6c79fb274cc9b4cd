// The first runner aborts the test, and its handleSummary() then lasts until the target answers `enough`. ABORTER says
// who ends its load: the `script`, or a threshold that `k6` or the `agent` evaluates.
import exec from 'k6/execution';
import http from 'k6/http';
import { sleep } from 'k6';
import { Counter } from 'k6/metrics';

const troubles = new Counter('troubles');
const isFirst = __ENV.TMINUS_RUNNER === 'runner-1';
const thresholds = {
  script: [],
  k6: [{ threshold: 'count<1', abortOnFail: true, delayAbortEval: '1s' }],
  agent: [{ threshold: 'count<1', abortOnFail: true }],
};

export const options = { duration: '5m', thresholds: { troubles: thresholds[__ENV.ABORTER] } };

export default function () {
  sleep(0.2);
  if (isFirst && __ENV.ABORTER === 'script') {
    exec.test.abort('the target is in trouble');
  }
  troubles.add(isFirst ? 1 : 0);
}

export function handleSummary() {
  while (isFirst && http.get(`${__ENV.TARGET}/waiting`).body !== 'enough') {
    sleep(0.1);
  }
  http.get(`${__ENV.TARGET}/summary/${__ENV.TMINUS_RUNNER}`);
  return {};
}
