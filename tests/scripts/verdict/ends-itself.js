// Ten orders a second, until the test is aborted or marked as failed after a second.
import exec from 'k6/execution';
import { sleep } from 'k6';
import { Counter } from 'k6/metrics';

const orders = new Counter('orders');
export const options = { duration: '2s' };

export function setup() {}

export default function () {
  orders.add(1);
  sleep(0.1);
  if (exec.instance.currentTestRunDuration > 1000) {
    if (__ENV.END === 'abort') exec.test.abort('enough');
    if (__ENV.END === 'fail') exec.test.fail('bad');
  }
}

export function teardown() {
  sleep(2);
}
