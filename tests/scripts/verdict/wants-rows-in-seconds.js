// An empty list of thresholds is the usual way to get a row for a part of a metric.
import { sleep } from 'k6';

export const options = {
  iterations: 2,
  summaryTimeUnit: 's',
  thresholds: { 'iteration_duration{scenario:default}': [], 'iterations{scenario:default}': [] },
};

export default function () {
  sleep(0.2);
}
