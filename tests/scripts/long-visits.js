// The planned end cuts off the visits of the last second.
import http from 'k6/http';
import { sleep } from 'k6';

export const options = {
  scenarios: {
    visits: { executor: 'constant-arrival-rate', rate: 5, duration: '3s', preAllocatedVUs: 15, gracefulStop: '0s' },
  },
};

export default function () {
  http.get(`${__ENV.TARGET}/page`);
  sleep(1);
}
