//! Marks the directories that tminus makes for the parts of a run: its stages, tests and trials. Their names prove
//! nothing, because a user can keep a result in `results/test-100` or `results/main` too.

use std::{fs, io};

use results::OutputDirectory;

/// This file contains its directory's name, so that a copy under another name is the user's.
const MARKER: &str = ".tminus-part";

/// Marks this directory and those above it, up to the one that the user named.
pub fn mark(directory: &OutputDirectory) -> io::Result<()> {
    let Some((parent, name)) = directory.parent_and_name() else {
        // An earlier run may have made this directory, but now the user has chosen it.
        return unmark(directory);
    };
    if !is_marked(directory) {
        directory.write(MARKER, name.as_encoded_bytes())?;
    }
    mark(&parent)
}

pub fn is_marked(directory: &OutputDirectory) -> bool {
    let Some((_parent, name)) = directory.parent_and_name() else {
        return false;
    };
    fs::read(directory.path().join(MARKER)).is_ok_and(|marker| marker == name.as_encoded_bytes())
}

pub fn unmark(directory: &OutputDirectory) -> io::Result<()> {
    directory.remove(MARKER)
}
