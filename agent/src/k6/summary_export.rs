//! The file of k6's `--summary-export`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use program::K6Command;

/// A file that k6 is going to write when it exits.
pub struct SummaryExport {
    path: PathBuf,
    /// None if the file did not exist before k6 started.
    modified_before: Option<SystemTime>,
}

impl SummaryExport {
    /// Call this before k6 starts.
    pub fn new(path: PathBuf) -> Self {
        Self { modified_before: modified(&path), path }
    }

    /// None unless k6 has written the file: an earlier run may have left one.
    pub fn written_file(&self) -> Option<&Path> {
        let is_written = self.path.is_file() && modified(&self.path) != self.modified_before;
        is_written.then_some(&self.path)
    }
}

/// The path that the user has given to k6, by flag or variable.
pub fn users_export(k6: &K6Command) -> Option<String> {
    k6.setting("summary-export").filter(|path| !path.is_empty())
}

fn modified(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).ok()?.modified().ok()
}
