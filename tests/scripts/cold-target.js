// The target is slow for the warm-up, and for the first requests of the main test if COLD_ITERATIONS says so.
import { sleep } from 'k6';
import http from 'k6/http';
import exec from 'k6/execution';

export const options = {
  scenarios: {
    shop: {
      executor: 'constant-arrival-rate',
      rate: 8,
      duration: __ENV.DURATION || '4s',
      preAllocatedVUs: 32,
      gracefulStop: __ENV.COLD === 'hangs' ? '3s' : '30s',
    },
  },
  thresholds: { http_req_duration: [{ threshold: 'p(95)<1500', abortOnFail: Boolean(__ENV.ABORTS) }] },
};

export default function () {
  const isCold = __ENV.TMINUS_STAGE !== 'main' || exec.scenario.iterationInInstance < Number(__ENV.COLD_ITERATIONS);
  http.get(`${__ENV.TARGET}/${__ENV.TMINUS_STAGE}/${isCold ? __ENV.COLD || 'slow' : 'quick'}`);
}

export function teardown() {
  for (let left = Number(__ENV.CLEAN_UPS || 0); left > 0; left--) {
    http.get(`${__ENV.TARGET}/teardown`);
    sleep(1 / 8);
  }
}
