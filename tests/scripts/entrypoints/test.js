// With --split, each of two runners alone gets the opposite verdict of both together. A long test could take ten days,
// so k6 keeps no samples behind the agent.
import http from 'k6/http';

const maxDuration = __ENV.TEST.includes('long') ? '240h' : '1m';

export const options = {
  scenarios: { shop: { executor: 'shared-iterations', vus: 2, iterations: 4, maxDuration } },
  thresholds: { iterations: [__ENV.TEST.includes('passing') ? 'count>3' : 'count<3'] },
};

export default function () {
  http.get(`${__ENV.TARGET}/order`);
}

export function handleSummary() {
  return { 'report.txt': 'the report' };
}
