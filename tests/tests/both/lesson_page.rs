//! The script and the commands of docs/lesson.md, for the suites that run them.

use std::os::unix::fs::symlink;
use std::process::Command;
use std::{env, fs};

use tempfile::TempDir;
use tminus_tests::{Process, k6, program, project};

pub struct Lesson {
    page: String,
    directory: TempDir,
}

impl Lesson {
    /// Saves the page's script in a new directory.
    pub fn begin() -> Self {
        let page = fs::read_to_string(project().join("docs/lesson.md")).unwrap();
        let directory = TempDir::new().unwrap();
        let (_, rest) = page.split_once("```js\n").unwrap();
        let (script, _) = rest.split_once("```").unwrap();
        fs::write(directory.path().join("shop.js"), script).unwrap();
        let examples = directory.path().join("examples");
        symlink(project().join("examples"), examples).unwrap();
        // The tested k6 may have another name.
        symlink(k6(), directory.path().join("k6")).unwrap();
        Self { page, directory }
    }

    /// The commands under the heading with this number.
    pub fn commands<const N: usize>(&self, step: u32) -> [&str; N] {
        let number = format!("{step}. ");
        let mut sections = self.page.split("\n## ");
        let section = sections.find(|section| section.starts_with(&number));
        let lines = section.expect("the page has this step").lines();
        let commands: Vec<_> = lines.filter_map(|line| line.strip_prefix("$ ")).collect();
        commands.try_into().expect("the test runs each command")
    }

    pub fn start(&self, command: &str) -> Process {
        let mut directories =
            vec![program("tminus").with_file_name(""), self.directory.path().to_owned()];
        directories.extend(env::split_paths(&env::var_os("PATH").unwrap()));
        Process::start(
            Command::new("bash")
                .args(["-o", "pipefail", "-c", command])
                .current_dir(self.directory.path())
                .env("no_proxy", "127.0.0.1")
                .env("PATH", env::join_paths(directories).unwrap()),
        )
    }
}
