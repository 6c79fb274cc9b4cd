import http from 'k6/http';

export const options = { iterations: 3, thresholds: { 'http_req_failed{scenario:default}': ['rate>=0'] } };

export default function () {
  http.get(__ENV.TARGET, { responseCallback: http.expectedStatuses(404) });
}
