// Two plateaus with 25 request names. The requests of the second fail.
import http from 'k6/http';
import { sleep } from 'k6';
import exec from 'k6/execution';

const plateau = { executor: 'constant-arrival-rate', duration: '3s', preAllocatedVUs: 40 };

export const options = {
  scenarios: {
    low: { ...plateau, rate: 20 },
    high: { ...plateau, rate: 40, startTime: '3s' },
    counted: { executor: 'shared-iterations', vus: 2, iterations: 2 },
  },
  thresholds: { http_req_failed: ['rate<0.7'] },
};

export function setup() {
  sleep(1);
}

export default function () {
  http.get(__ENV.TARGET, {
    tags: { name: `page ${exec.scenario.iterationInInstance % 25}` },
    responseCallback: http.expectedStatuses(exec.scenario.name === 'high' ? 418 : 200),
  });
}
