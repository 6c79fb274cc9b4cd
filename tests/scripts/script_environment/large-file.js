// Opens a file that is too large for an archive of the test.
import { SharedArray } from 'k6/data';

const lengths = new SharedArray('lengths', () => [open(`${__ENV.DIRECTORY}/large.txt`).length]);

export const options = { iterations: 1 };

export default function () {
  console.log(`> ${lengths[0]}`);
}
