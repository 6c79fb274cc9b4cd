// Tells the target what its k6 does. Each k6 runs 3 iterations, and NEEDED is its threshold on them.
import { sleep } from 'k6';
import http from 'k6/http';

const tell = (what) => http.get(`${__ENV.TARGET}/${__ENV.TMINUS_STAGE}/${what}`);

export const options = { iterations: 3, thresholds: { iterations: [`count${__ENV.NEEDED || '>2'}`] } };
if (__ENV.ABORTS === __ENV.TMINUS_RUNNER) {
  options.thresholds.http_reqs = [{ threshold: 'count<2', abortOnFail: true }];
}

export function setup() {
  tell('setup');
}

export default function () {
  tell(__ENV.GOGC || __ENV.GOMEMLIMIT || __ENV.K6_PROMETHEUS_RW_STALE_MARKERS ? 'tuned' : 'plain');
  if (__ENV.ABORTS) sleep(600);
}

export function teardown() {
  tell('teardown');
}

export function handleSummary(data) {
  tell(`summary/${data.metrics.iterations?.values.count}`);
  return {};
}
