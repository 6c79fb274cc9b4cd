//! Keeps a file that a script has written where tminus writes its own, such as `results/summary.json`.

use std::collections::BTreeSet;
use std::fs;
use std::hash::{DefaultHasher, Hasher};
use std::io;
use std::sync::Mutex;

use program::{lock, warn_once};
use results::OutputDirectory;

use super::file_names::shows_tminus;
use super::script_files;

/// The hashes of what this process has written. Those of earlier runs are removed before a test.
static OWN_CONTENTS: Mutex<BTreeSet<u64>> = Mutex::new(BTreeSet::new());

/// Call this before writing `content` to the file `name`.
pub fn move_aside(directory: &OutputDirectory, name: &str, content: &str) -> io::Result<()> {
    let mut own_contents = lock(&OWN_CONTENTS);
    own_contents.insert(hash(content.as_bytes()));
    let path = directory.path().join(name);
    let is_file = fs::symlink_metadata(&path).is_ok_and(|metadata| metadata.is_file());
    if !is_file
        || shows_tminus(&directory.path(), name)
        || fs::read(&path).is_ok_and(|old| own_contents.contains(&hash(&old)))
    {
        return Ok(());
    }
    let of_script = directory.join(script_files::DIRECTORY);
    of_script.create()?;
    directory.move_to(name, &of_script)?;
    warn_once(format!(
        "tminus writes its own {}, so yours is now {}: choose another directory with --results",
        path.display(),
        of_script.path().join(name).display()
    ));
    Ok(())
}

fn hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    hasher.finish()
}
