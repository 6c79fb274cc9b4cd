import { sleep } from 'k6';
import { Rate } from 'k6/metrics';

const refused = new Rate('refused');
const broken = new Rate('broken');
const ends_test = [{ threshold: 'rate<0.6', abortOnFail: true }];
export const options = { duration: '6s', thresholds: { refused: ends_test, broken: ends_test } };

export default function () {
  refused.add(0);
  broken.add(__ENV.TMINUS_INDEX !== '0');
  sleep(0.1);
}
