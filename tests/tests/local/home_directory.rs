//! Tests as people have them: in a home directory whose name has a space and an umlaut, without privileges, and started by
//! npm, make, a shell, or a company's own k6.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, chown, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;
use tminus_tests::{Process, is_root, k6, program, write_program};

/// It makes 5 orders. Its threshold holds for one runner, and not for two together.
const SCRIPT: &str = "
import grpc from 'k6/net/grpc';
import { Counter } from 'k6/metrics';
const client = new grpc.Client();
client.load(['protos'], 'shop.proto');
const orders = new Counter('orders');
export const options = { vus: 1, iterations: 5, thresholds: { orders: ['count<8'] } };
export default function () { orders.add(1); }
export function handleSummary(data) { return { 'orders.txt': String(data.metrics.orders.values.count) }; }
";
const PROTO: &str = "syntax = \"proto3\"; package shop; message Item { string name = 1; }";
/// Nobody but root can become this user, which has no privileges.
const NOBODY: u32 = 65534;

/// A home directory, and the programs that its owner can use.
struct Home {
    directory: TempDir,
    programs: TempDir,
}

impl Home {
    fn new() -> Self {
        let homes = if is_root() {
            PathBuf::from("/home")
        } else {
            std::env::home_dir().unwrap()
        };
        let directory = TempDir::with_prefix_in("Jörg K ", homes).unwrap();
        let programs = TempDir::new().unwrap();
        for (name, program) in [
            ("tminus", program("tminus")),
            ("tminus-agent", program("tminus-agent")),
            ("k6", k6()),
        ] {
            fs::copy(program, programs.path().join(name)).unwrap();
        }
        let home = Self { directory, programs };
        let pinned = home.programs.path().join("k6");
        for (file, content) in [
            ("shop.js", SCRIPT),
            ("protos/shop.proto", PROTO),
            ("package.json", r#"{"scripts": {"load": "k6 run shop.js"}}"#),
            ("Makefile", "load:\n\t@k6 run shop.js\n"),
            ("company-k6", "#!/bin/sh\nexec k6 \"$@\" --no-usage-report\n"),
            (
                "pinned-k6",
                &format!("#!/bin/sh\nexec {} \"$@\" --no-usage-report\n", pinned.display()),
            ),
        ] {
            home.write(file, content);
        }
        if is_root() {
            for path in [home.directory.path(), home.programs.path()] {
                chown(path, Some(NOBODY), Some(NOBODY)).expect("this is root");
            }
        }
        home
    }

    fn write(&self, file: &str, content: &str) {
        let path = self.directory.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        write_program(&path, content);
    }

    /// Runs a line in a shell, as the owner of the directory.
    fn run(&self, line: &str) -> Process {
        let owner = fs::metadata(self.directory.path())
            .unwrap()
            .uid()
            .to_string();
        let mut shell = Command::new("setpriv");
        shell
            .args(["--reuid", &owner, "--no-new-privs", "sh", "-c", line])
            .current_dir(&self.directory)
            .env("HOME", self.directory.path())
            .env("npm_config_update_notifier", "false")
            .env("PATH", self.path());
        Process::start(&mut shell)
    }

    /// Runs a line in a shell, which stops at its first failure. The test must run as root.
    fn run_as_root(&self, line: &str) -> Process {
        let mut shell = Command::new("sh");
        shell
            .args(["-ec", line])
            .current_dir(&self.directory)
            .env("HOME", self.directory.path())
            .env("PATH", self.path());
        Process::start(&mut shell)
    }

    fn path(&self) -> std::ffi::OsString {
        let old = std::env::var_os("PATH").unwrap_or_default();
        let programs = [self.programs.path().to_owned()];
        let directories = programs.into_iter().chain(std::env::split_paths(&old));
        std::env::join_paths(directories).unwrap()
    }

    fn orders(&self, file: impl AsRef<Path>) -> String {
        fs::read_to_string(self.directory.path().join(file)).unwrap_or_default()
    }
}

#[test]
fn a_test_runs_where_people_have_it_and_however_they_start_it() {
    let home = Home::new();
    for (command, code, says) in [
        ("shop.js", 99, "count of orders is 10, not <8"),
        ("-- npm run load", 99, "count of orders is 10, not <8"),
        // make has an exit code of its own for a step that fails.
        ("-- make load", 2, "count of orders is 10, not <8"),
        ("-- sh -c 'echo begins; k6 run shop.js'", 99, "count of orders is 10, not <8"),
        // The agent gets the flag that this one adds.
        ("-- ./company-k6 run shop.js", 99, "count of orders is 10, not <8"),
        ("-- ./pinned-k6 run shop.js", 104, "without a path"),
    ] {
        let line = format!("rm -rf out *.txt; tminus local --runners 2 --dir out {command}");
        let output = home.run(&line).ends_with(code);
        assert!(output.contains(says), "{command}: {output}");
        let is_known = says.starts_with("count");
        if is_known {
            assert_eq!(home.orders("out/parts/orders.runner-1.txt"), "5", "{command}: {output}");
            assert_eq!(home.orders("orders.txt"), "10", "{command}: {output}");
            assert_eq!(home.orders("out/handleSummary/orders.txt"), "10", "{command}: {output}");
        }
    }
}

#[test]
fn an_error_names_the_script_where_it_is() {
    let home = Home::new();
    home.write(
        "throws.js",
        "import './shop.js'; export default () => { throw Error('sold out') }",
    );
    let output = home
        .run("tminus local --runners 2 --dir out throws.js; cat out/runner-1.log")
        .ends_with(0);
    assert!(output.contains("/throws.js:1") && !output.contains("/home/nobody"), "{output}");
}

#[test]
fn a_k6_that_the_agent_cannot_reach_makes_no_load() {
    let home = Home::new();
    let pinned = home.programs.path().join("k6");
    // The agent looks for Docker on the `PATH`, but never runs it.
    symlink("/bin/false", home.programs.path().join("docker")).unwrap();
    for (command, code, says) in [
        ("true".to_owned(), 64, "ended without starting `k6`"),
        (format!("sh -c '{} run shop.js'", pinned.display()), 104, "without a path"),
        (
            format!("sh -c 'PATH={} k6 run shop.js'", home.programs.path().display()),
            104,
            "at the end of the PATH",
        ),
        (
            "docker run grafana/k6 run /shop.js".to_owned(),
            64,
            "install k6 on this machine",
        ),
        (
            "sh -c 'docker run grafana/k6 run /shop.js'".to_owned(),
            64,
            "install k6 on this machine",
        ),
    ] {
        let line = format!("tminus local --dir out -- {command}");
        let output = home.run(&line).ends_with(code) + &home.orders("out/runner-1.log");
        assert!(output.contains(says), "{command}: {output}");
        assert_eq!(home.orders("orders.txt"), "", "{command}: {output}");
    }
}

#[test]
fn k6_can_run_as_another_user_than_tminus() {
    if !is_root() {
        // The test harness would hide `eprintln!`.
        let _ = writeln!(io::stderr(), "not tested, because it needs root: k6 as another user");
        return;
    }
    let home = Home::new();
    let k6 = format!("setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups k6");
    let line = format!("umask 022; tminus local --runners 2 -- {k6} run shop.js");
    let output = home.run_as_root(&line).ends_with(99);
    assert!(output.contains("count of orders is 10, not <8"), "{output}");
    assert_eq!(home.orders("orders.txt"), "10", "{output}");
}

#[test]
fn root_replaces_only_the_summaries_that_the_user_of_k6_could_replace() {
    if !is_root() {
        let _ = writeln!(io::stderr(), "not tested, because it needs root: k6 as another user");
        return;
    }
    let home = Home::new();
    home.write("empty.js", "export default () => {};");
    for (owner, stays) in [(0, true), (NOBODY, false)] {
        home.write("target.json", "yesterday");
        let line = format!(
            "ln -sf target.json link.json; chown {owner} target.json; chmod 644 target.json; umask 022
            tminus local --runners 2 --start-only -- setpriv --reuid {NOBODY} k6 run --summary-export link.json empty.js"
        );
        let output = home.run_as_root(&line).ends_with(0);
        assert_eq!(home.orders("target.json") == "yesterday", stays, "{output}");
        assert!(home.directory.path().join("link.json").is_symlink(), "{output}");
    }
}
