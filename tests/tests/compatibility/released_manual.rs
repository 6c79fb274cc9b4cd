//! What users have copied from the last release's manual works with today's programs.

use std::process::Command;

use tempfile::TempDir;
use tminus_tests::{Process, project};

use crate::manual_lines::manual_lines;
use crate::manual_reader::assert_lines_work;

const UNPACK: &str = r#"git archive "$(tools/get.sh last-release-commit)" README.md docs examples | tar -xC "$MANUAL""#;

#[test]
fn each_command_line_of_the_last_manual_works() {
    let directory = TempDir::new().unwrap();
    let manual = directory.path();
    let mut shell = Command::new("sh");
    shell.args(["-c", UNPACK]).env("MANUAL", manual);
    Process::start(shell.current_dir(project())).ends_with(0);
    assert_lines_work(manual, manual_lines(manual));
}
