// After a load test with several runners, k6 runs this module in one of them. It calls the script's handleSummary()
// with the metrics of all runners. The agent first replaces the strings SCRIPT, SETUP_DATA, IS_ON_TERMINAL,
// WRITES_FILES, SUMMARY_EXPORT, LOG_MARKER, NO_LOAD, METRICS_OF_ALL and PATHS_IN_ORDER with their values.

import crypto from 'k6/crypto';
import encoding from 'k6/encoding';
import exec from 'k6/execution';
import * as script from 'SCRIPT';
export * from 'SCRIPT';

// k6 has the test's own options, because handleSummary() may read them. So it would also run the test, unless it is
// stopped when it creates its first VU. It then goes straight to the summary.
if (__VU > 0) {
  exec.test.abort('NO_LOAD');
}
// The same, for a test that begins without VUs.
export const setup = () => exec.test.abort('NO_LOAD');
export function teardown() {}
export default function () {}

// `metrics`, `root_group` and `testRunDurationMs` of all runners together.
const metricsOfAll = JSON.parse('METRICS_OF_ALL');
// The paths of groups and checks, in the order in which the script reached them in this runner.
const pathsInOrder = 'PATHS_IN_ORDER';

// On the user's machine, k6 writes the files of the whole test where plain k6 would.
const writesFiles = 'WRITES_FILES';
const summaryExport = 'SUMMARY_EXPORT';
const filesToWrite = {};

const setupData = () => 'SETUP_DATA';

export function handleSummary(data) {
  if (summaryExport !== null) {
    const path = summaryExport === '/dev/stdout' ? 'stdout' : summaryExport;
    filesToWrite[path] = JSON.stringify(exportOf(dataOfAll(data)), null, 4);
  }
  if (script.handleSummary === undefined) {
    return answer({ files: {} });
  }
  console.info('LOG_MARKER');
  try {
    const files = script.handleSummary(dataOfAll(data));
    return files instanceof Promise ? files.then(answerWithFiles, answerWithError) : answerWithFiles(files);
  } catch (error) {
    return answerWithError(error);
  }
}

// `data`: what k6 passes to handleSummary() in this test without load.
function dataOfAll(data) {
  const { metrics, root_group, testRunDurationMs } = metricsOfAll;
  if (data.results !== undefined) {
    // The user chose k6's new format with --new-machine-readable-summary.
    return Object.assign({}, data, {
      config: Object.assign({}, data.config, { duration: testRunDurationMs / 1000, script: '' }),
      results: { metrics: metricsInNewForm(metrics), checks: checksInNewForm(metrics.checks, root_group) },
    });
  }
  return Object.assign({}, data, {
    metrics,
    setup_data: setupData(),
    root_group: groupOfAll(root_group),
    state: Object.assign({}, data.state, { testRunDurationMs, isStdOutTTY: 'IS_ON_TERMINAL' }),
  });
}

// The content of the file for --summary-export.
function exportOf(data) {
  if (data.results !== undefined) {
    return data;
  }
  const metrics = {};
  for (const [name, { type, values, thresholds }] of Object.entries(data.metrics)) {
    const { rate, ...others } = values;
    metrics[name] = type === 'rate' ? { ...others, value: rate } : { ...values };
    if (thresholds !== undefined) {
      // Here, `true` means that a threshold has failed.
      metrics[name].thresholds = Object.fromEntries(Object.entries(thresholds).map(([text, { ok }]) => [text, !ok]));
    }
  }
  return { root_group: exportedGroup(data.root_group), metrics, setup_data: data.setup_data };
}

function exportedGroup(group) {
  const byName = (items) => Object.fromEntries(items.map((item) => [item.name, item]));
  return { ...group, groups: byName(group.groups.map(exportedGroup)), checks: byName(group.checks) };
}

function metricsInNewForm(metrics) {
  const inNewForm = [];
  for (const [name, { type, contains, values }] of Object.entries(metrics)) {
    // In this format, the checks are not among the metrics.
    if (name !== 'checks') {
      inNewForm.push({ name, type, contains, values: valuesInNewForm(type, values) });
    }
  }
  return inNewForm;
}

function valuesInNewForm(type, values) {
  if (type === 'counter') {
    return { count: values.count };
  }
  if (type === 'rate') {
    return { matches: values.passes, total: values.passes + values.fails, rate: values.rate };
  }
  const { 'p(90)': p90, 'p(95)': p95, ...others } = values;
  return type === 'trend' ? { ...others, p90, p95 } : values;
}

function checksInNewForm(checks, rootGroup) {
  const { passes, fails } = checks ? checks.values : { passes: 0, fails: 0 };
  const total = passes + fails;
  const rate = (name, matches) => ({
    name, type: 'rate', contains: 'default', values: { matches, total, rate: matches / Math.max(total, 1) },
  });
  const count = { name: 'checks_total', type: 'counter', contains: 'default', values: { count: total } };
  return {
    metrics: [count, rate('checks_failed', fails), rate('checks_succeeded', passes)],
    results: checksIn(rootGroup).map((check) => ({ name: check.name, passes: check.passes, fails: check.fails })),
  };
}

function checksIn(group) {
  return inOrder(group.checks).concat(...inOrder(group.groups).map(checksIn));
}

// Returns a group as handleSummary() expects it: with lists of checks and groups, and with k6's IDs.
function groupOfAll(group) {
  return Object.assign({}, group, {
    id: idOf(group),
    groups: inOrder(group.groups).map(groupOfAll),
    checks: inOrder(group.checks).map((check) => Object.assign({}, check, { id: idOf(check) })),
  });
}

const idOf = ({ path }) => crypto.md5(path, 'hex');

function inOrder(itemsByName) {
  const position = ({ path }) => {
    const found = pathsInOrder.indexOf(path);
    return found === -1 ? pathsInOrder.length : found;
  };
  return Object.values(itemsByName || {}).sort((a, b) => position(a) - position(b));
}

function answerWithFiles(files) {
  const contents = {};
  for (const [path, content] of Object.entries(files || {})) {
    if (writesFiles && isFile(path) && path !== summaryExport) {
      filesToWrite[path] = content;
    }
    if (content instanceof ArrayBuffer) {
      contents[path] = { base64: encoding.b64encode(content) };
    } else if (ArrayBuffer.isView(content)) {
      // For example a Uint8Array, which may be only a part of its buffer.
      const end = content.byteOffset + content.byteLength;
      contents[path] = { base64: encoding.b64encode(content.buffer.slice(content.byteOffset, end)) };
    } else {
      contents[path] = { text: String(content) };
    }
  }
  return answer({ files: contents });
}

function answerWithError(error) {
  console.error(`handleSummary() failed for the whole test: ${(error && error.stack) || error}`);
  return answer({ failed: String(error) });
}

// The agent reads this from k6's standard output.
function answer(summary) {
  if (filesToWrite.stdout !== undefined && summary.files !== undefined) {
    // tminus prints the export.
    summary.files.stdout = { text: filesToWrite.stdout };
  }
  return { ...asParts(filesToWrite), stdout: `\n${JSON.stringify(summary)}\n` };
}
