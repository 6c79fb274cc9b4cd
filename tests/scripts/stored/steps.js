// Three steps, of which the last is too much for the example shop if two runners send it.
import http from 'k6/http';

export const options = {
  scenarios: {
    stock: {
      executor: 'ramping-arrival-rate',
      preAllocatedVUs: 70,
      stages: [6, 12, 30].flatMap((target) => [
        { duration: '0s', target },
        { duration: '6s', target },
      ]),
    },
  },
  thresholds: { http_req_duration: ['p(95)<500'] },
};

export default function () {
  http.get(`${__ENV.TARGET}/stock`);
}
