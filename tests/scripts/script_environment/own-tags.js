// A threshold for a tag that has the name of one of tminus.
import { sleep } from 'k6';

export const options = {
  iterations: 2,
  tags: __ENV.TAGS ? { runner: 'ci-7' } : undefined,
  thresholds: { 'iteration_duration{runner:ci-7}': ['max<1'] },
};

export default function () {
  sleep(0.01);
}
