// Half of the requests fail, and are much faster than the others.
import http from 'k6/http';

export const options = { iterations: 10 };

export default function () {
  http.get(`${__ENV.TARGET}/slow`);
  http.get(`${__ENV.TARGET}/`, { responseCallback: http.expectedStatuses(404) });
}
