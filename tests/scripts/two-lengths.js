// A pack of a short and a long test: 18 requests/s while both run, and then 6. SHORT and LONG set their durations.
import http from 'k6/http';

const test = (rate, duration) => ({ executor: 'constant-arrival-rate', rate, duration, preAllocatedVUs: 20 });

export const options =
  __ENV.TMINUS_STAGE === 'main'
    ? { scenarios: { short: test(12, __ENV.SHORT || '12s'), long: test(6, __ENV.LONG || '18s') } }
    : { iterations: 1 };

export default function () {
  http.get(`${__ENV.TARGET}/${__ENV.TMINUS_STAGE}`);
}
