import exec from 'k6/execution';

export const options = { iterations: 1, thresholds: { iterations: ['count<9'] } };

export default function () {
  exec.test.abort('no shop is open');
}
