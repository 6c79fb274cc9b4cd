// A stress test: how many requests per second can the stock lookup of shop.py take?
//
//   TARGET   where the shop is (default http://127.0.0.1:8080)
//
// The rates are those of one runner, so three runners send 15, 30, 45 and 60 requests per second.
import http from 'k6/http';

const target = __ENV.TARGET || 'http://127.0.0.1:8080';

export const options = {
  scenarios: {
    stock: {
      executor: 'ramping-arrival-rate',
      // Enough for the highest rate, even if each request waits for 2 s.
      preAllocatedVUs: 50,
      stages: [5, 10, 15, 20].flatMap((rate) => [
        { duration: '2s', target: rate },
        { duration: '10s', target: rate },
      ]),
    },
  },
  thresholds: { http_req_duration: ['p(95)<500'] },
};

export default function () {
  http.get(`${target}/stock`);
}
