// Logs in with a variable and a secret, and is careless with both. It goes on until the target answers `enough`.
import http from 'k6/http';
import secrets from 'k6/secrets';
import { sleep } from 'k6';

export const options = { vus: 1, iterations: 1 };

export default async function () {
  const login = `${__ENV.PASSWORD} ${await secrets.get('token')}`;
  while (http.post(`${__ENV.TARGET}/load/a`, login).body === 'ok') sleep(0.1);
  console.error(`no login with ${login}`);
  throw new Error(`the shop has rejected ${login}`);
}
