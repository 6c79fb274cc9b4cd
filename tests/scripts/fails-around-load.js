// Only the requests of setup() and teardown() fail. The load goes on until the target answers `enough`.
import { sleep } from 'k6';
import http from 'k6/http';

function fail() {
  http.get(__ENV.TARGET, { responseCallback: http.expectedStatuses(418) });
  // The agent reads k6's counters once a second.
  sleep(1.5);
}

export { fail as setup, fail as teardown };

export default function () {
  while (http.get(`${__ENV.TARGET}/load`).body === 'ok') sleep(0.05);
}
