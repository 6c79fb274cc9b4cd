// A stress test whose steps have 2, 4 and 8 VUs in each runner. The last is too much, or with HOLDS=0 all are.
import { sleep } from 'k6';
import exec from 'k6/execution';
import http from 'k6/http';
import { Rate } from 'k6/metrics';

const overloaded = new Rate('overloaded');

export const options = {
  stages: [2, 4, 8].flatMap((target) => [{ duration: '0s', target }, { duration: '6s', target }]),
  thresholds: { overloaded: [{ threshold: 'rate<0.3', abortOnFail: Boolean(__ENV.ABORTS) }] },
};

export default function () {
  http.get(`${__ENV.TARGET}/step`);
  overloaded.add(exec.instance.vusActive > Number(__ENV.HOLDS || 4));
  sleep(0.1);
}
