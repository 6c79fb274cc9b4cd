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

/// The names of the marked directories in this one.
pub fn marked_parts(directory: &OutputDirectory) -> Vec<String> {
    let entries = fs::read_dir(directory.path())
        .into_iter()
        .flatten()
        .flatten();
    entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| is_marked(&directory.join(name)))
        .collect()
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
