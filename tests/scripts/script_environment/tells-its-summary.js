// Prints how handleSummary() is to write its summary, and whether the time of setup() counts.
import { sleep } from 'k6';

export const options = { iterations: 1 };

export function setup() {
  sleep(1.5);
}

export default function () {}

export function handleSummary(data) {
  const { summaryTrendStats, summaryTimeUnit, noColor } = data.options;
  const counts = data.state.testRunDurationMs > 1500 && data.metrics.iterations.values.rate < 0.7;
  return { stdout: `> ${summaryTrendStats} ${summaryTimeUnit} ${noColor}, setup() counts: ${counts}\n` };
}
