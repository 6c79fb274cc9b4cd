// One of two requests is refused in the middle third of the test.
import http from 'k6/http';
import exec from 'k6/execution';

export const options = {
  scenarios: { shop: { executor: 'constant-arrival-rate', rate: 20, duration: '6s', preAllocatedVUs: 120 } },
};

export default function () {
  const isRefused = Math.floor(exec.scenario.iterationInInstance / 40) === 1;
  http.get(`${__ENV.TARGET}/home`);
  http.get(`${__ENV.TARGET}/${isRefused ? 'refused' : 'accepted'}/pay`, { tags: { name: 'pay' } });
}
