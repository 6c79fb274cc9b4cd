//! A system clock of its own for a program and all that it starts, k6 included. `tests/skew.c` does the work.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::{env, fs};

use tempfile::TempDir;

use crate::project;

pub struct SkewedClock {
    directory: TempDir,
}

impl SkewedClock {
    /// # Panics
    /// If this machine has no room for a file.
    pub fn ahead_by(seconds: f64) -> Self {
        let clock = Self { directory: TempDir::new().unwrap() };
        clock.set_ahead_by(seconds);
        clock
    }

    /// Steps the clock, within 20 ms.
    ///
    /// # Panics
    /// If this machine has no room for a file.
    pub fn set_ahead_by(&self, seconds: f64) {
        let draft = self.directory.path().join("draft");
        fs::write(&draft, seconds.to_string()).unwrap();
        fs::rename(draft, self.file()).unwrap();
    }

    /// The command that runs a program with this clock.
    pub fn command(&self, program: &Path) -> Command {
        if !cfg!(target_arch = "x86_64") {
            // The test harness would hide `eprintln!`.
            let _ = writeln!(io::stderr(), "not tested, because it needs x86-64: a wrong clock");
            return Command::new(program);
        }
        static SKEW: LazyLock<PathBuf> = LazyLock::new(compile_skew);
        let mut command = Command::new(&*SKEW);
        command.arg(self.file()).arg(program);
        command
    }

    fn file(&self) -> PathBuf {
        self.directory.path().join("seconds")
    }
}

/// Puts the program next to the running test, and returns its path.
fn compile_skew() -> PathBuf {
    let test = env::current_exe().unwrap();
    let program = test.with_extension("skew");
    let mut compiler = Command::new("cc");
    compiler
        .args(["-O", "-Wall", "-pthread", "-o"])
        .args([&program, &project().join("tests/skew.c")])
        .arg("-ldl");
    let output = compiler.output().expect("Rust needs a C compiler too");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    program
}
