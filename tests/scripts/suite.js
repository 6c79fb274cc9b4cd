// One test of a suite. Only two runners together pass its threshold. TEST=failing ends by abortOnFail, and
// TEST=endless when the target has had enough.
import { sleep } from 'k6';
import exec from 'k6/execution';
import http from 'k6/http';

const test = __ENV.TEST;
if (test === 'broken') throw new Error('no such test');

export const options = { iterations: 3, thresholds: { iterations: ['count==6'] } };
if (test === 'failing') options.thresholds = { http_reqs: [{ threshold: 'count<1', abortOnFail: true }] };

export default function () {
  const row = 2 * exec.scenario.iterationInInstance + Number(__ENV.TMINUS_INDEX);
  http.get(`${__ENV.TARGET}/${test}/row/${row}`);
  if (test === 'failing') sleep(60);
  while (test === 'endless' && http.get(`${__ENV.TARGET}/wait`).body !== 'enough') sleep(0.5);
}

export function handleSummary(data) {
  return { '/dev/shm/count.txt': `${data.metrics.iterations?.values.count}` };
}
