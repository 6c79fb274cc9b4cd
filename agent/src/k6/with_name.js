// The agent appends this to each module that writes a summary's files, and replaces the strings RUNNER and
// WRITES_USERS_NAMES.

// The name to add to file names. Null if they stay as they are.
const runner = 'RUNNER';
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
  const [fileName, directory] = path.split('/').reverse();
  if (runner === null || isNoFile || fileName.includes(runner) || directory === runner) {
    return path;
  }
  const [, beginning, extension] = path.match(/^(.*?[^/])(\.[^./]*)?$/);
  return `${beginning}.${runner}${extension || ''}`;
}
