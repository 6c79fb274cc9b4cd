// Three seconds at one rate, with a check, a metric of its own and a tagged threshold. LIMIT=1 misses that threshold.
import { check } from 'k6';
import http from 'k6/http';
import { Trend } from 'k6/metrics';

const pageTime = new Trend('page_time', true);

export const options = {
  scenarios: { browse: { executor: 'constant-arrival-rate', rate: 10, duration: '3s', preAllocatedVUs: 5 } },
  thresholds: { 'http_req_duration{scenario:browse}': [`p(95)<${__ENV.LIMIT || 10000}`] },
};

export default function () {
  const response = http.get(`${__ENV.TARGET}/search`);
  check(response, { 'is found': ({ status }) => status === 200 });
  pageTime.add(response.timings.duration);
}
