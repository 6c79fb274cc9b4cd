// The script of `generated_loads.rs`, which replaces PLAN. Each request tells the target where it comes from, how to
// answer it, and which sample the iteration adds to the Trend `points`.
import http from 'k6/http';
import exec from 'k6/execution';
import { group, sleep } from 'k6';
import { Trend } from 'k6/metrics';

const plan = PLAN;
const points = new Trend('points');

export const options = plan.options;

function get(path) {
  http.get(`${__ENV.TARGET}/${__ENV.TMINUS_STAGE}/${path}`, { tags: plan.tags });
}

function inGroups(step) {
  return plan.hasGroups ? group('visit', () => group('ask', step)) : step();
}

export function setup() {
  get(`setup/${plan.name}`);
}

// In a pair of runs, an iteration's number and sample must not depend on the runner that gets it.
function numberOfIteration() {
  if (!plan.isRepeatable) {
    return exec.scenario.iterationInInstance;
  }
  return exec.scenario.executor === 'per-vu-iterations' ? exec.vu.iterationInScenario : exec.scenario.iterationInTest;
}

export default function () {
  const number = numberOfIteration();
  const sample = (37 * number + (plan.isRepeatable ? 0 : 11 * Number(__ENV.TMINUS_INDEX))) % 101;
  const request = (answer) => inGroups(() => get(`load/${plan.name}/${exec.scenario.name}/${answer}/${sample}`));
  if (exec.scenario.name === 'warming' && number === 0) {
    // This request and its iteration begin before the cut of --skip-first, and end after it.
    request('crosses');
    return;
  }
  const usual = exec.scenario.name === 'warming' ? 'refused' : 'quick';
  request(number % 4 === 3 ? plan.trouble : usual);
  points.add(sample);
  sleep(0.1);
}

export function teardown() {
  get(`teardown/${plan.name}`);
}
