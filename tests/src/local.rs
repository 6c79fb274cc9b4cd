//! `tminus local` in an empty directory, with a target of its own.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{env, fs, thread};

use tempfile::TempDir;

use crate::run::add_options;
use crate::schema::assert_valid_summaries;
use crate::{Process, Target, k6, program};

pub struct Local {
    /// The working directory, which is also that for temporary files.
    pub directory: TempDir,
    pub target: Target,
}

impl Default for Local {
    fn default() -> Self {
        Self::with_latency(|_path| Duration::ZERO)
    }
}

/// So every test also tests the schema.
impl Drop for Local {
    fn drop(&mut self) {
        if !thread::panicking() {
            assert_valid_summaries(self.directory.path());
        }
    }
}

impl Local {
    /// `latency`: how long the target takes to answer a path.
    ///
    /// # Panics
    /// If this machine has no room for the directory, or no port for the target.
    pub fn with_latency(latency: fn(&str) -> Duration) -> Self {
        let directory = TempDir::new().unwrap();
        // For the `PATH`. The program in `K6` may have any name.
        fs::create_dir(directory.path().join("bin")).unwrap();
        symlink(k6(), directory.path().join("bin/k6")).unwrap();
        Self { directory, target: Target::start("127.0.0.1:0", latency).unwrap() }
    }

    pub fn start(&self, scripts: &[&Path], options: &str) -> Process {
        Process::start(&mut self.command(scripts, options))
    }

    /// `tminus local SCRIPT…`. `options` are separated by spaces, and those with a `=` are variables.
    pub fn command(&self, scripts: &[&Path], options: &str) -> Command {
        let mut path = vec![self.directory.path().join("bin")];
        path.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
        let mut command = Command::new(program("tminus"));
        command
            .args(["local", "--dir", "out"])
            .args(scripts)
            .env("PATH", env::join_paths(path).unwrap())
            .env("TARGET", &self.target.url)
            .env("TMPDIR", self.directory.path())
            .current_dir(&self.directory);
        add_options(&mut command, &options.split_whitespace().collect::<Vec<_>>());
        command
    }
}
