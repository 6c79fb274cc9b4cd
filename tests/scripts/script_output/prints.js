// Logs and prints lines that begin with `own:`, and writes files in other directories.
import { sleep } from 'k6';

console.log('own: is read');

export const options = { iterations: 2 };

export function setup() {
  console.log('own: setup');
}

export default function () {
  console.log(`own: iteration ${__ITER}`);
  console.warn('own: has two\nown: lines');
  sleep(0.3);
}

export function teardown() {
  console.log('own: teardown');
}

const REPORTS = {
  json: JSON.stringify({ 'own:': ['a', 'b'] }, null, 2),
  table: '\n  own: first line\n\n  own: ✓ last line\n\n',
  none: '',
};

export function handleSummary() {
  return {
    stdout: REPORTS[__ENV.REPORT],
    '../above.txt': 'a',
    '../reports/beside.txt': 'b',
    [`${__ENV.ABSOLUTE}/absolute.txt`]: 'c',
  };
}
