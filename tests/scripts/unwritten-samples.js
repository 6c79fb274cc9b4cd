// Makes samples faster than k6 can write them, because a long tag costs nothing until it is written. Busy VUs alone do
// that only on some machines, and with some versions of k6.
import http from 'k6/http';

export const options = { vus: 100, duration: '150s', tags: { note: 'x'.repeat(4000) } };

export default function () {
  http.get(`${__ENV.TARGET}/browse`);
}
