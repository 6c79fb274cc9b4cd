// setup() takes SETUP_SECONDS between two requests. The test itself is a single request.
import http from 'k6/http';
import { sleep } from 'k6';

const url = (what) => `${__ENV.TARGET}/${what}/${__ENV.TMINUS_RUNNER}`;

export function setup() {
  http.get(url('setup'));
  sleep(Number(__ENV.SETUP_SECONDS));
  http.get(url('setup-done'));
}

export default function () {
  http.get(url('load'));
}
