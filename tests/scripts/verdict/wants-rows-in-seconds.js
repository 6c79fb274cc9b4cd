// An empty list of thresholds is the usual way to get a row for a part of a metric.
import { Trend } from 'k6/metrics';

export const options = {
  iterations: 2,
  summaryTimeUnit: 's',
  thresholds: { 'iteration_duration{scenario:default}': [], 'iterations{scenario:default}': [] },
};

const waiting = new Trend('waiting', true);

export default function () {
  waiting.add(200);
}
