// Prints all names in the data of handleSummary(), and changes the data afterwards.
import { Counter, Trend } from 'k6/metrics';

const took = new Trend('took', true);
const sold = new Counter('sold');

export const options = {
  iterations: 3,
  summaryTrendStats: { none: [], own: ['avg', 'p(99.9)', 'count'] }[__ENV.COLUMNS],
  thresholds: { took: ['p(99.9)<100'], sold: ['count>2'] },
};

export function setup() {
  return { shops: [{ name: 'north', rating: null }] };
}

export default function () {
  took.add(5);
  sold.add(1);
}

function names(value) {
  if (value === null || typeof value !== 'object') {
    return typeof value;
  }
  const inner = Object.keys(value)
    .sort()
    // k6 measures the number of VUs each second, so a short test may have no sample of it.
    .filter((name) => !name.startsWith('vus'))
    .map((name) => `${name}:${names(value[name])}`);
  return `{${inner.join(',')}}`;
}

export function handleSummary(data) {
  const text = `> ${names(data)}\n> ${data.options.summaryTrendStats}\n\n>  p(0.5)=1 is a line of the script\n`;
  delete data.metrics.took;
  data.metrics.sold.values.count = 0;
  return { stdout: text };
}
