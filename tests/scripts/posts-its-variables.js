import http from 'k6/http';

export default function () {
  http.post(`${__ENV.TARGET}${__ENV.CASE}/password`, __ENV.PASSWORD);
  http.post(`${__ENV.TARGET}${__ENV.CASE}/pod`, __ENV.POD);
}
