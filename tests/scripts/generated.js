// The script of `generated_loads.rs`, which replaces PLAN. Each request tells the target where it comes from, how to
// answer it, and which sample the iteration adds to the Trend `points`.
import http from 'k6/http';
import exec from 'k6/execution';
import { sleep } from 'k6';
import { Trend } from 'k6/metrics';

const plan = PLAN;
const points = new Trend('points');

export const options = plan.options;

function get(path) {
  http.get(`${__ENV.TARGET}/${__ENV.TMINUS_STAGE}/${path}`, { tags: { name: 'shop' } });
}

export function setup() {
  get(`setup/${plan.name}`);
}

export default function () {
  const number = exec.scenario.iterationInInstance;
  const usual = exec.scenario.name === 'cold' ? 'refused' : 'quick';
  const answer = number % 4 === 3 ? plan.trouble : usual;
  const sample = (37 * number + 11 * Number(__ENV.TMINUS_INDEX)) % 101;
  get(`load/${plan.name}/${exec.scenario.name}/${answer}/${sample}`);
  points.add(sample);
  sleep(0.1);
}

export function teardown() {
  get(`teardown/${plan.name}`);
}
