// FAILS names the only part whose check fails. All of those end well before a cut at 3 s.
import { check, sleep } from 'k6';

export const options = {
  scenarios: {
    smoke: { executor: 'shared-iterations', exec: 'smoke' },
    load: { executor: 'constant-vus', vus: 2, duration: '5s' },
  },
  thresholds: { checks: ['rate==1'] },
};

const checkIn = (part) => check(part, { holds: () => part !== __ENV.FAILS });

export const setup = () => void checkIn('setup');
export const smoke = () => void checkIn('smoke');
export const teardown = () => void checkIn('teardown');

export default function () {
  if (__ENV.CHECKS_LOAD !== 'no') checkIn(__ITER === 0 ? 'beginning' : 'load');
  sleep(0.2);
}
