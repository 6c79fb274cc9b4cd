// k6 cuts off both scenarios without waiting: one in its think time, the other in a request that gets no response.
import { sleep } from 'k6';
import http from 'k6/http';

const users = { executor: 'constant-vus', vus: 2, duration: '8s', gracefulStop: '0s' };
export const options = { scenarios: { thinks: { ...users, exec: 'think' }, hangs: { ...users, exec: 'hang' } } };

export function think() {
  http.get(`${__ENV.TARGET}/shop`);
  sleep(5);
}

export function hang() {
  http.get(`${__ENV.TARGET}/${__ITER < 3 ? 'shop' : 'hangs'}`);
}
