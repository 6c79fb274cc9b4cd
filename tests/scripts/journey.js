// Nested groups in two scenarios. All steps have one address, as with GraphQL.
import http from 'k6/http';
import exec from 'k6/execution';
import { group } from 'k6';

export const options = {
  scenarios: {
    buyers: { executor: 'shared-iterations', vus: 6, iterations: 720, exec: 'buy' },
    visitors: { executor: 'per-vu-iterations', vus: 3, iterations: 10, exec: 'visit' },
  },
};

function get(path, tags = {}) {
  http.get(`${__ENV.TARGET}/${path}/`, { tags: { name: 'graphql', ...tags } });
}

export function setup() {
  get('login');
}

export function visit() {
  group('Shop', () => get('products'));
  get('products', { scenario: 'pixels' });
}

export function buy() {
  group('Shop', () => {
    get('products');
    group('Search', () => get('products'));
    group('Pay', () => get(exec.scenario.iterationInTest % 8 === 0 ? 'refused' : 'pay'));
  });
  group('Leave', () => {});
}
