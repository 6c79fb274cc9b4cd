// Six runners, each with its own rate and its own latencies, which it asks the target for in microseconds.
import http from 'k6/http';

const between = (low, high) => low + Math.random() * (high - low);
const RUNNERS = [
  { rate: 800, milliseconds: () => 1 },
  { rate: 500, milliseconds: () => between(1, 10) },
  { rate: 350, milliseconds: () => (Math.random() < 0.9 ? 2 : 40) },
  { rate: 200, milliseconds: () => -10 * Math.log(1 - Math.random()) },
  { rate: 100, milliseconds: () => between(50, 60) },
  { rate: 50, milliseconds: () => between(20, 400) },
];
const { rate, milliseconds } = RUNNERS[__ENV.TMINUS_INDEX];

export const options = {
  scenarios: { load: { executor: 'constant-arrival-rate', rate, duration: '20s', preAllocatedVUs: 50 } },
};

export default function () {
  http.get(http.url`${__ENV.TARGET}/wait/${Math.round(1000 * milliseconds())}`);
}
