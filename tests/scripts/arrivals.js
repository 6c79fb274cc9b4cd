// A scenario for each of RATES, in iterations per second. Each asks for a path that names its rate.
import http from 'k6/http';

const duration = __ENV.DURATION || '3s';
export const options = { scenarios: {}, thresholds: { http_req_duration: [`p(95)<${__ENV.P95 || 9000}`] } };

for (const rate of (__ENV.RATES || '1').split(',').map(Number)) {
  const load = __ENV.RAMP
    ? { executor: 'ramping-arrival-rate', startRate: rate, stages: [{ duration, target: rate }] }
    : { executor: 'constant-arrival-rate', rate, duration };
  options.scenarios[`rate_${rate}`] = {
    ...load,
    preAllocatedVUs: Number(__ENV.VUS || Math.max(4, rate)),
    // Each runner starts STAGGER ms after the one before it.
    startTime: `${(__ENV.STAGGER || 0) * (__ENV.TMINUS_INDEX || 0)}ms`,
    env: { RATE: String(rate) },
  };
}

export default function () {
  http.get(`${__ENV.TARGET}/${__ENV.RATE}`);
}
