// With `--setup k6`, the second runner's load begins LOGIN seconds late. Each order takes TIME ms.
import { sleep } from 'k6';
import { Trend } from 'k6/metrics';

const orderTime = new Trend('order_time', true);

export const options = {
  scenarios: { shop: { executor: 'constant-arrival-rate', rate: 5, duration: '1s', preAllocatedVUs: 6 } },
};

export function setup() {
  sleep(__ENV.LOGIN * __ENV.TMINUS_INDEX);
}

export default function () {
  orderTime.add(Number(__ENV.TIME));
}
