// The script of `generated_loads/histories.rs`, which replaces OPTIONS. REGRESSION says what has become worse.
import http from 'k6/http';
import { check } from 'k6';
import { Trend } from 'k6/metrics';

const queueTime = new Trend('queue_time', true);

export const options = OPTIONS;

export default function () {
  http.get(`${__ENV.TARGET}/${__ENV.REGRESSION === 'http_req_failed' ? 'refused' : 'load'}/shop`);
  check(null, { 'is paid': () => __ENV.REGRESSION !== 'checks' });
  queueTime.add(__ENV.REGRESSION === 'queue_time' ? 1000 : 10);
}
