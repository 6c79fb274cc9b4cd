// A stress test of a journey through shop.py: which request gives way first?
//
//   TARGET   where the shop is (default http://127.0.0.1:8080)
//
// The rates are those of all runners together, so run it with --split.
import http from 'k6/http';
import exec from 'k6/execution';

const target = __ENV.TARGET || 'http://127.0.0.1:8080';

export const options = {
  scenarios: {
    visitors: {
      executor: 'ramping-arrival-rate',
      preAllocatedVUs: 120,
      stages: [10, 20, 30, 40].flatMap((rate) => [
        { duration: '1s', target: rate },
        { duration: '10s', target: rate },
      ]),
    },
  },
  thresholds: { http_req_duration: ['p(95)<500'] },
};

export default function () {
  http.get(`${target}/products`);
  http.get(`${target}/search`);
  http.get(`${target}/account`);
  // One visitor in eight buys something, which makes 4% of the requests.
  if (exec.scenario.iterationInTest % 8 === 0) {
    http.post(`${target}/payments`);
  }
}
