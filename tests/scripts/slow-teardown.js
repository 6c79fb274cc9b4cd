// teardown() takes SECONDS_OF_TEARDOWN. A runner with ABORT fails a threshold with abortOnFail.
import http from 'k6/http';
import { check, sleep } from 'k6';

export const options = {
  duration: '3m',
  thresholds: { checks: [{ threshold: 'rate==1', abortOnFail: true, delayAbortEval: '1s' }] },
};

export function setup() {}

export default function () {
  http.get(`${__ENV.TARGET}/load/${__ENV.TMINUS_RUNNER}`);
  check(null, { fine: () => !__ENV.ABORT });
  sleep(0.2);
}

export function teardown() {
  sleep(Number(__ENV.SECONDS_OF_TEARDOWN));
  http.get(`${__ENV.TARGET}/teardown/ended`);
}
