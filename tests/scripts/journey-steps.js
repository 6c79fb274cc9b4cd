// Two plateaus of a journey in which one request in eight is an order. SHOP begins each path.
import http from 'k6/http';

const plateau = { executor: 'constant-arrival-rate', duration: '4s', preAllocatedVUs: 24 };

export const options = {
  batchPerHost: 8,
  scenarios: { low: { ...plateau, rate: 3 }, high: { ...plateau, rate: 10, startTime: '4s' } },
};

export default function () {
  const names = ['order', 'cart', 'cart', ...Array(5).fill('catalog')];
  http.batch(names.map((name) => ['GET', `${__ENV.TARGET}/${__ENV.SHOP}/${name}`, null, { tags: { name } }]));
}
