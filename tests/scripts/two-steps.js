// Two plateaus with 25 request names. The script counts the responses of the second as errors.
import http from 'k6/http';
import { sleep } from 'k6';
import exec from 'k6/execution';
import { Rate } from 'k6/metrics';

const errors = new Rate('errors');
const plateau = { executor: 'constant-arrival-rate', duration: '3s', preAllocatedVUs: 40 };

export const options = {
  scenarios: {
    low: { ...plateau, rate: 20 },
    high: { ...plateau, rate: 40, startTime: '3s' },
    counted: { executor: 'shared-iterations', vus: 2, iterations: 2 },
  },
  thresholds: { errors: ['rate<0.7'], 'http_req_waiting{method:GET}': ['avg<60000'], iterations: ['count>0'] },
};

export function setup() {
  sleep(1);
}

export default function () {
  const response = http.get(__ENV.TARGET, {
    tags: { name: `page ${exec.scenario.iterationInInstance % 25}` },
  });
  errors.add(response.status !== (exec.scenario.name === 'high' ? 418 : 200));
}
