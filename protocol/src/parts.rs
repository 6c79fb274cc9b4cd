//! The runners of `tminus local` would write the same files. So their k6s write *parts*, which `tminus` joins at the
//! user's path after the test. This is the directory in which the agents and `tminus` keep track of them.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use flate2::Compression;
use flate2::bufread::{GzEncoder, MultiGzDecoder};
use serde::{Deserialize, Serialize};

/// Has the path of the [`PartsDirectory`]. Without it, k6 writes where the user says.
pub const PARTS_VARIABLE: &str = "TMINUS_PARTS";

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Format {
    /// One JSON object per line. It may be compressed, because joined gzip files are valid too.
    JsonLines,
    /// Begins with a line that names the columns.
    Csv,
    /// Lines, which k6 appends to those of earlier runs.
    Log,
    /// A summary or a dashboard, which cannot be joined.
    Report,
}

impl Format {
    /// Adds a part to the end of a file of samples, or of a log.
    pub fn append(self, part: File, joined: &mut File, is_compressed: bool) -> io::Result<()> {
        let has_header_already = self == Self::Csv && joined.metadata()?.len() > 0;
        let mut part = BufReader::new(part);
        if !has_header_already {
            io::copy(&mut part, joined)?;
        } else if is_compressed {
            let mut rows = BufReader::new(MultiGzDecoder::new(part));
            rows.skip_until(b'\n')?;
            io::copy(&mut GzEncoder::new(rows, Compression::fast()), joined)?;
        } else {
            part.skip_until(b'\n')?;
            io::copy(&mut part, joined)?;
        }
        Ok(())
    }
}

/// What an agent knows before it starts k6.
#[derive(Serialize, Deserialize)]
pub struct RunnerFiles {
    pub working_directory: OsString,
    pub files: Vec<NamedFile>,
    pub prints_samples: bool,
    /// The names of the files that the script opens, without their directories.
    pub opened_names: Vec<OsString>,
    /// Whether a path that no other runner names is meant for this one.
    #[serde(default)]
    pub has_own_paths: bool,
}

/// A file that a flag, a variable or k6's config file names.
#[derive(Serialize, Deserialize)]
pub struct NamedFile {
    /// The user's path, [resolved](resolve).
    pub path: OsString,
    pub format: Format,
    /// None if k6 writes to the user's path: the first runner that names a path for samples or a log keeps it.
    pub part: Option<PathBuf>,
    pub modified_before: Option<SystemTime>,
}

/// `tminus` removes it once the parts are joined.
pub struct PartsDirectory(pub PathBuf);

impl PartsDirectory {
    /// A link to where k6 writes. The path of that directory may have characters that k6's flags cannot take.
    pub fn parts(&self) -> PathBuf {
        self.0.join("parts")
    }

    /// Has the [`RunnerFiles`].
    pub fn list(&self, runner: &str) -> PathBuf {
        self.0.join(format!("{runner}.json"))
    }

    /// Exists once the runner writes nothing more.
    pub fn end_mark(&self, runner: &str) -> PathBuf {
        self.0.join(format!("{runner}.end"))
    }

    /// Exists once handleSummary() has returned for all runners of a script.
    pub fn summary_mark(&self, script: Option<&str>) -> PathBuf {
        self.0
            .join(format!("{}.summary", script.unwrap_or_default()))
    }

    /// Only handleSummary() knows its files. So k6 lists their paths here, and writes the parts `LIST.0`, `LIST.1` and
    /// so on. `is_whole`: whether that call has the metrics of all runners of the script.
    pub fn summary_list(&self, runner: &str, is_whole: bool) -> PathBuf {
        let kind = if is_whole { "whole" } else { "own" };
        self.parts().join(format!("{runner}.{kind}"))
    }
}

/// The same for all paths to one file, which need not exist.
pub fn resolve(directory: &Path, path: &str) -> PathBuf {
    let file = directory.join(path);
    let in_real_parent = || Some(file.parent()?.canonicalize().ok()?.join(file.file_name()?));
    file.canonicalize()
        .ok()
        .or_else(in_real_parent)
        .unwrap_or(file)
}

/// None if there is no such file.
pub fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}
