//! What k6 reads from its standard input, as in `k6 run - <script.js`.

use std::fs::File;
use std::io::{self, Seek};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::process::Stdio;

/// A copy of the standard input, which itself can be read only once. k6 needs the script more than once, for example
/// for `k6 archive` and then for `k6 run`.
#[derive(Debug, Default)]
pub struct StandardInput {
    /// None if k6 reads its script from a file.
    copy: Option<File>,
}

impl StandardInput {
    /// Reads the standard input of this process to its end.
    ///
    /// `directory`: where to store the copy if the system's temporary directory cannot be used.
    pub fn read(directory: &Path) -> io::Result<Self> {
        let mut copy = unnamed_file(directory)?;
        io::copy(&mut io::stdin(), &mut copy)?;
        Self::from_file(copy)
    }

    /// Makes k6 read this file instead of the standard input.
    pub fn from_file(mut file: File) -> io::Result<Self> {
        file.rewind()?;
        Ok(Self { copy: Some(file) })
    }

    /// The standard input for a process: the copy, or nothing if there is none.
    pub fn or_nothing(&self) -> io::Result<Stdio> {
        self.copy_or(Stdio::null())
    }

    /// The standard input for a process: the copy, or this process's own if there is none.
    pub fn or_inherited(&self) -> io::Result<Stdio> {
        self.copy_or(Stdio::inherit())
    }

    fn copy_or(&self, otherwise: Stdio) -> io::Result<Stdio> {
        let Some(copy) = &self.copy else {
            return Ok(otherwise);
        };
        // Reopen the file through /proc, because it has no name, and a cloned handle would share its read position.
        // This way, each process reads from the beginning.
        let path = format!("/proc/self/fd/{}", copy.as_raw_fd());
        Ok(File::open(path)?.into())
    }
}

/// Creates a file without a name, which is gone once it is closed. It goes into the system's temporary directory if
/// possible. `directory` is only the fallback, because it may be a small file system in memory.
pub fn unnamed_file(directory: &Path) -> io::Result<File> {
    tempfile::tempfile().or_else(|_no_such_directory| tempfile::tempfile_in(directory))
}
