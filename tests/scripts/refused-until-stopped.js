// One of two requests is refused, until the test is stopped.
import { sleep } from 'k6';
import http from 'k6/http';

export const options = { vus: 1, duration: '2m' };

export default function () {
  http.get(`${__ENV.TARGET}/home`);
  http.get(`${__ENV.TARGET}/refused/pay`);
  sleep(0.2);
}
