// The second runner's load ends a second after the first one's. END says how teardown() ends, and LOAD how the first
// runner's load does.
import exec from 'k6/execution';
import http from 'k6/http';
import { sleep } from 'k6';

const url = (what) => `${__ENV.TARGET}/${what}/${__ENV.TMINUS_RUNNER}`;

export const options = { iterations: 1, teardownTimeout: __ENV.END === 'timeout' ? '1s' : '60s' };

export function setup() {
  return { build: 'b-42' };
}

export default function () {
  if (__ENV.TMINUS_INDEX === '1') {
    sleep(__ENV.LOAD === 'abort' ? 100 : 1);
  } else if (__ENV.LOAD === 'abort') {
    exec.test.abort('closed today');
  }
  http.get(url('load'));
}

export function teardown() {
  http.get(url('teardown'));
  const ends = {
    throw: () => { throw new Error('3 orders were lost'); },
    reject: () => Promise.reject(new Error('3 orders were lost')),
    fail: () => exec.test.fail('3 orders were lost'),
    abort: () => exec.test.abort('3 orders were lost'),
    timeout: () => sleep(30),
  };
  return __ENV.END && ends[__ENV.END]();
}

export function handleSummary(data) {
  return { stdout: `build ${data.setup_data.build} in ${__ENV.TMINUS_RUNNER}\n` };
}
