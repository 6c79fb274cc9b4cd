// The agent appends this to each module that writes a summary's files, and replaces the strings RUNNER,
// WORKING_DIRECTORY and WRITES_USERS_NAMES.

// The name to add to file names. Null if they stay as they are.
const runner = 'RUNNER';
const workingDirectory = 'WORKING_DIRECTORY';
// Whether this runner also writes each file under the name that the script chose.
const writesUsersNames = 'WRITES_USERS_NAMES';

function addFile(files, path, content) {
  files[withName(path)] = content;
  if (writesUsersNames) {
    files[path] = content;
  }
}

// Returns `reports/shop.runner-1.txt` for `reports/shop.txt`.
function withName(path) {
  const isNoFile = path === 'stdout' || path === 'stderr' || path.startsWith('/dev/');
  if (runner === null || isNoFile || isNamedAfterRunner(path)) {
    return path;
  }
  const [, beginning, extension] = path.match(/^(.*?[^/])(\.[^./]*)?$/);
  return `${beginning}.${runner}${extension || ''}`;
}

// The same rule as in `path_of_runner`.
function isNamedAfterRunner(path) {
  const names = path.split(/\/+/);
  const workingNames = workingDirectory.split('/');
  const shared = names.findIndex((name, position) => name !== workingNames[position]);
  const hasName = names.slice(shared).some((name) => name.includes(runner));
  const isInOwnDirectory = names[names.length - 2] === runner;
  return hasName || isInOwnDirectory;
}
