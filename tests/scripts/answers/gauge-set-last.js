import { sleep } from 'k6';
import exec from 'k6/execution';
import { Gauge } from 'k6/metrics';

const stock = new Gauge('stock');
export const options = {
  scenarios: { shop: { executor: 'per-vu-iterations', vus: 2 } },
  thresholds: { stock: ['value>5'] },
};

// One of the two sets LAST, long after the other has set the opposite.
export default function () {
  const isLast = exec.vu.idInTest === 2;
  sleep(isLast ? 4 : 0);
  stock.add(isLast ? Number(__ENV.LAST) : 10 - __ENV.LAST);
}
