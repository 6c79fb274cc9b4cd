// A slower order is polled more often, and the quick polls lower the median of all requests.
import http from 'k6/http';
import { sleep } from 'k6';

export const options = { scenarios: { shop: { executor: 'per-vu-iterations', vus: 10, iterations: 2 } } };

export default function () {
  http.get(`http://${__ENV.SERVER}/wait/1200`);
  for (let poll = 0; poll < (__ENV.CHANGED ? 12 : 1); poll++) {
    http.get(`http://${__ENV.SERVER}/wait/20`);
    sleep(0.3);
  }
}
