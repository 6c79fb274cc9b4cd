//! Today's programs beside the last release: its manual, its result files, and its programs: `make test-compatibility`.

#[path = "../both/manual_lines.rs"]
mod manual_lines;
#[path = "../both/manual_reader.rs"]
mod manual_reader;
mod mixed_programs;
mod released_manual;
mod result_names;

use std::path::PathBuf;
use std::process::Command;

use tminus_tests::project;

/// A program of the last release, such as `tminus-agent`.
fn released_program(name: &str) -> PathBuf {
    let mut get = Command::new(project().join("tools/get.sh"));
    let found = get.arg("last-release").output().unwrap();
    assert!(found.status.success(), "{}", String::from_utf8_lossy(&found.stderr));
    let directory = String::from_utf8(found.stdout).unwrap();
    project().join(directory.trim_end()).join(name)
}
