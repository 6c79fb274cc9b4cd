// Each iteration asks for its own row of test data, by the manual's recipe.
import exec from 'k6/execution';
import http from 'k6/http';

export const options = {
  vus: 2,
  iterations: 12,
  thresholds: { iterations: [`count>=${__ENV.ENOUGH || 0}`] },
};
if (__ENV.MEASURES_ROWS) {
  options.thresholds['http_reqs{name:row}'] = ['count>0'];
}

const runners = Number(__ENV.TMINUS_RUNNERS || 1);
const index = Number(__ENV.TMINUS_INDEX || 0);
const stage = `${__ENV.TARGET}/${__ENV.TMINUS_STAGE}`;

export function setup() {
  http.get(`${stage}/setup`);
}

export default function () {
  const row = exec.scenario.iterationInInstance * runners + index;
  http.get(`${stage}/row/${row}`, { tags: { name: 'row' } });
}
