// If several runners on one machine would write the same files, k6 runs this module in place of the script. The agent
// first replaces the strings SCRIPT and LOG_MARKER with their values.

import * as script from 'SCRIPT';
export * from 'SCRIPT';
export default script.default;

// Shows in the log that the next lines are not about the whole test.
const logMarker = 'LOG_MARKER';

export function handleSummary(data) {
  if (script.handleSummary === undefined) {
    // k6 then prints its own summary.
    return undefined;
  }
  if (logMarker !== null) {
    console.info(logMarker);
  }
  const files = script.handleSummary(data);
  return files instanceof Promise ? files.then(asParts) : asParts(files);
}
