// A handleSummary() that does not do what k6 expects.
export const options = { iterations: 3, thresholds: { iterations: ['count>2'] } };

export default function () {}

export function handleSummary(data) {
  delete data.metrics.iterations;
  switch (__ENV.REPORT) {
    case 'throws':
      throw new Error('no such report');
    case 'rejects':
      return Promise.reject(new Error('no such report'));
    default:
      return undefined;
  }
}
