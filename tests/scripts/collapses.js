// All requests after the first second are refused. The script itself would go on for ten minutes, and pass.
import exec from 'k6/execution';
import http from 'k6/http';
import { sleep } from 'k6';

export const options = { vus: 1, duration: '10m' };

export default function () {
  const hasCollapsed = exec.instance.currentTestRunDuration > 1000;
  http.get(`${__ENV.TARGET}/${hasCollapsed ? 'refused' : 'served'}/order`);
  sleep(0.1);
}

export function teardown() {
  http.get(`${__ENV.TARGET}/teardown`);
}
