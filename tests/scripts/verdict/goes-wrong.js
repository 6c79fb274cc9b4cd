// Everything that can go wrong in an iteration, one after the other, with IDs and secrets in URLs and messages.
import { sleep } from 'k6';
import http from 'k6/http';
import ws from 'k6/ws';

export const options = { iterations: 4, thresholds: { iterations: ['count>100'] } };

export default function () {
  http.get(`${__ENV.TARGET}/products/${__ITER}?key=secret-of-url`);
  console.error(`order ${100 + __ITER} refused with status 500: {"token":"secret-of-body"}`);
  if (__ITER === 1) sleep(1);
  if (__ITER < 2) return;
  // The target does not speak WebSocket.
  ws.connect(`${__ENV.TARGET.replace('http', 'ws')}/chat`, () => {});
  throw new Error(`user ${__ITER} has no cart`);
}
