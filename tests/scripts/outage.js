// Ten requests a second for SECONDS. Those of the sixth second are refused. The script never looks at a clock.
import http from 'k6/http';
import exec from 'k6/execution';

export const options = {
  scenarios: {
    shop: { executor: 'constant-arrival-rate', rate: 10, duration: `${__ENV.SECONDS || 7}s`, preAllocatedVUs: 20 },
  },
};

export default function () {
  const second = Math.floor(exec.scenario.iterationInInstance / 10);
  http.get(`${__ENV.TARGET}/${second === 5 ? 'refused' : 'load'}/${__ENV.TMINUS_RUNNER}`);
}
