// Each virtual user logs in with an account of its own, over all runners: one row of users.csv.
//
//   TARGET   where the shop is (default http://127.0.0.1:8080)
import { check } from 'k6';
import exec from 'k6/execution';
import csv from 'k6/experimental/csv';
import { open } from 'k6/experimental/fs';
import http from 'k6/http';

const target = __ENV.TARGET || 'http://127.0.0.1:8080';

// Each row is a list such as ['ann', 'correct horse']. Like a SharedArray, k6 has it in memory only once.
const users = await csv.parse(await open('./users.csv'), { skipFirstLine: true });

// Without tminus, there is one runner, whose number is 0.
const runners = Number(__ENV.TMINUS_RUNNERS || 1);
const runner = Number(__ENV.TMINUS_INDEX || 0);

export const options = { vus: 2, duration: '5s' };

export default function () {
  // 0, 1, 2 and so on: the runners take turns, like players who are dealt cards.
  const number = (exec.vu.idInInstance - 1) * runners + runner;
  // With fewer rows than virtual users, some share one.
  const [name, password] = users[number % users.length];
  const response = http.post(`${target}/login`, JSON.stringify({ name, password }));
  check(response, { 'is logged in': (r) => r.status === 200 });
}
