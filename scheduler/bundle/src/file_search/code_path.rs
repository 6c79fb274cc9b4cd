//! A path in a script's code, and the files on this machine that it may refer to.

use std::path::{Component, Path, PathBuf, absolute};

use glob::{MatchOptions, Pattern, glob_with};
use model::{Error, on_file};

/// A path in the code. Parts of it may be unknown until the script runs, as in `data/${country}.json`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct CodePath<'a> {
    /// The known texts, such as `data/` and `.json`, with an unknown part between each two. A fully known path has one
    /// text.
    pub texts: Vec<String>,
    /// The directory of the module whose code contains the path. For a path that the user passes with `-e`, this may
    /// also be the script's directory.
    pub module_directory: &'a Path,
}

impl<'a> CodePath<'a> {
    /// A path without unknown parts, such as a string literal.
    pub fn known(path: &str, module_directory: &'a Path) -> Self {
        Self { texts: vec![path.to_owned()], module_directory }
    }

    /// A completely unknown path: one unknown part between two empty texts.
    pub fn unknown(module_directory: &'a Path) -> Self {
        Self { texts: vec![String::new(), String::new()], module_directory }
    }

    pub fn has_unknown_part(&self) -> bool {
        self.texts.len() > 1
    }

    /// The text before the first unknown part. The whole path if it is fully known.
    pub fn known_start(&self) -> &str {
        &self.texts[0]
    }

    /// This path joined with `next`, as in `directory + '/users.csv'`.
    pub fn followed_by(&self, next: &Self) -> Self {
        let mut joined = self.clone();
        // This path's last text and the first text of `next` become one, because no unknown part lies between them.
        let last_text = joined.texts.last_mut().expect("there is one");
        last_text.push_str(next.known_start());
        joined.texts.extend_from_slice(&next.texts[1..]);
        joined
    }
}

/// Returns the files that a path in the code may refer to. For `./data/${country}.json`, these are all files that
/// match. As in a shell, hidden files are skipped.
///
/// `directory`: the directory from which k6 resolves the path.
pub fn matching_files(directory: &Path, path: &CodePath) -> Vec<PathBuf> {
    let start = path.known_start();
    // In a pod, an absolute path refers to one of the pod's own files, not to one that is sent with the script.
    if start.starts_with('/') || start.starts_with("file://") {
        return Vec::new();
    }
    let candidates = if path.has_unknown_part() {
        expand_unknown_parts(directory, path)
    } else {
        vec![directory.join(start)]
    };
    candidates
        .into_iter()
        .filter_map(|candidate| absolute_without_dots(&candidate).ok())
        .filter(|file| file.is_file())
        .collect()
}

/// The existing paths that match a path with unknown parts.
fn expand_unknown_parts(directory: &Path, path: &CodePath) -> Vec<PathBuf> {
    let mut pattern = Pattern::escape(&directory.to_string_lossy()) + "/";
    for (position, text) in path.texts.iter().enumerate() {
        // Put a `*` for the unknown part before each text except the first. Never put two in a row, because `**` would
        // match all subdirectories.
        if position > 0 && !pattern.ends_with('*') {
            pattern.push('*');
        }
        pattern.push_str(&Pattern::escape(text));
    }
    if pattern.ends_with("/*") {
        // Nothing is known about the file's name. Send no file rather than the whole directory.
        return Vec::new();
    }
    let options = MatchOptions { require_literal_leading_dot: true, ..MatchOptions::new() };
    match glob_with(&pattern, options) {
        // Skip the entries that cannot be read.
        Ok(paths) => paths.flatten().collect(),
        Err(_not_a_pattern) => Vec::new(),
    }
}

/// The directory that contains a file.
pub fn directory_of(file: &Path) -> &Path {
    // The fallback is only for `/`, which has no parent.
    file.parent().unwrap_or(file)
}

/// The absolute path without `.` and `..`. As in k6, `a/link/..` is `a`, wherever the link leads.
pub fn absolute_without_dots(path: &Path) -> Result<PathBuf, Error> {
    let mut plain = PathBuf::new();
    // `absolute` removes each `.`, but leaves `..` in the path.
    let absolute_path = absolute(path).map_err(on_file(path))?;
    for part in absolute_path.components() {
        if part == Component::ParentDir {
            plain.pop();
        } else {
            plain.push(part);
        }
    }
    Ok(plain)
}
