// CHANGED is `slower`, or `failing` for calls that fail at once.
import grpc from 'k6/net/grpc';

export const options = { scenarios: { shop: { executor: 'per-vu-iterations', vus: 4, iterations: 3 } } };
const client = new grpc.Client();
client.load([], 'shop.proto');

export default function () {
  if (__ITER === 0) client.connect(__ENV.SERVER, { plaintext: true });
  client.invoke('shop.Orders/Place', { milliseconds: { slower: 1500, failing: 0 }[__ENV.CHANGED] ?? 400 });
}
