// The agent appends this to each module that writes a summary's files, and replaces the string PARTS.

// `list`: the file that tells tminus the script's paths. `keepsPaths`: whether k6 writes there, instead of parts.
// Null unless runners of `tminus local` could write the same files.
const parts = 'PARTS';

const isFile = (path) => !['', 'stdout', 'stderr'].includes(path) && !/^\/dev\/(?!shm\/)/.test(path);

function asParts(files) {
  if (parts === null || files === undefined || files === null) {
    return files;
  }
  const paths = Object.keys(files).filter(isFile);
  const changed = { [parts.list]: JSON.stringify(paths) };
  for (const [path, content] of Object.entries(files)) {
    const isMoved = isFile(path) && !parts.keepsPaths;
    changed[isMoved ? `${parts.list}.${paths.indexOf(path)}` : path] = content;
  }
  return changed;
}
