// A ramp that a threshold aborts above 5 VUs. With LOST, a threshold fails in teardown() too.
import { sleep } from 'k6';
import exec from 'k6/execution';
import { Rate } from 'k6/metrics';

const [found, stored] = [new Rate('found'), new Rate('stored')];
export const options = {
  stages: [2, 8].flatMap((target) => [{ duration: '0s', target }, { duration: `${3 * target}s`, target }]),
  thresholds: { found: [{ threshold: 'rate>0.3', abortOnFail: true }], stored: ['rate==1'] },
};

export default function () {
  found.add(exec.instance.vusActive <= 5);
  stored.add(true);
  sleep(0.05);
}

export function teardown() {
  stored.add(!__ENV.LOST);
}
