//! `tminus local … -- COMMAND` does what COMMAND does: each runner makes the same requests, and writes the
//! same files.

use std::collections::BTreeMap;
use std::env;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::{Process, Target, is_root, k6, program, write_program};

/// What people type into a shell, and the file that k6 then writes, if any. `$LOCAL` is empty for plain k6, and
/// `tminus local … --` for the runners.
const COMMANDS: [(&str, &str); 39] = [
    // k6, and the programs that start it.
    ("$LOCAL k6 run a.js", ""),
    ("$LOCAL ./k6 run a.js", ""),
    ("$LOCAL bin/my-k6 run a.js", ""),
    ("$LOCAL ../shop/k6 run a.js", ""),
    ("$LOCAL $PWD/k6 run a.js", ""),
    ("$LOCAL tools/linux/amd64/v1/bin/k6 run a.js", ""),
    ("$LOCAL timeout 600 ./k6 run a.js", ""),
    ("$LOCAL nice -n 1 bin/my-k6 run a.js", ""),
    ("$LOCAL env FILE=other.csv ./k6 run a.js", ""),
    ("$LOCAL ./run-k6.sh run a.js", ""),
    ("$LOCAL sh run-k6.sh run a.js", ""),
    ("PATH=bin:$PATH $LOCAL my-k6 run a.js", ""),
    ("cd tests && $LOCAL ../k6 run b.js", ""),
    // `/` is the working directory of many containers.
    ("cd / && TMINUS_DIR=$OLDPWD/out $LOCAL k6 run $OLDPWD/a.js", ""),
    // The script, and the files that it reads.
    ("$LOCAL k6 run ./a.js", ""),
    ("$LOCAL k6 run $PWD/a.js", ""),
    ("$LOCAL k6 run tests/b.js", ""),
    ("$LOCAL k6 run -e FILE=other.csv a.js", ""),
    ("$LOCAL k6 run -e FILE=../other.csv tests/b.js", ""),
    ("FILE=other.csv $LOCAL k6 run a.js", ""),
    ("$LOCAL k6 run -e file=other.csv a.js", ""),
    ("k6 archive -q a.js && $LOCAL k6 run archive.tar", ""),
    // Flags and variables.
    ("$LOCAL k6 run --config smoke.json a.js", ""),
    ("$LOCAL k6 run -qcsmoke.json a.js", ""),
    ("$LOCAL k6 --config=./smoke.json run a.js", ""),
    ("K6_CONFIG=smoke.json $LOCAL k6 run a.js", ""),
    ("K6_CONFIG= $LOCAL k6 run a.js", ""),
    ("$LOCAL k6 run -i 3 --user-agent k6 a.js", ""),
    // What k6 writes.
    ("$LOCAL k6 run --out csv=out.csv a.js", "out.csv"),
    ("K6_OUT=csv=out.csv $LOCAL k6 run a.js", "out.csv"),
    ("$LOCAL k6 run a.js --summary-export x.json", "x.json"),
    ("$LOCAL bin/k6-here.sh run a.js --out csv=out.csv", "out.csv"),
    ("K6_OUT=csv=out.csv $LOCAL bin/k6-here.sh run a.js", "out.csv"),
    (
        "$LOCAL k6 run --summary-export=target/load/k6/x.json a.js",
        "target/load/k6/x.json",
    ),
    ("cd tests && $LOCAL k6 run --summary-export x.json b.js", "tests/x.json"),
    // Mistakes.
    ("$LOCAL k6 run missing.js", ""),
    ("$LOCAL k6 run --out csv=missing/out.csv a.js", ""),
    ("$LOCAL k6 run a.js tests/b.js", ""),
    ("$LOCAL ./missing-k6 run a.js", ""),
];

/// What a single runner writes has no runner in its name, and can be outside of the directory.
const OF_ONE_RUNNER: [(&str, &str); 5] = [
    ("$LOCAL k6 run --out csv=out.csv a.js", "out.csv"),
    ("$LOCAL k6 run --out csv=$PWD/out.csv a.js", "out.csv"),
    ("$LOCAL k6 run --out csv=../out.csv a.js", "../out.csv"),
    ("K6_OUT=csv=../out.csv $LOCAL k6 run a.js", "../out.csv"),
    ("cd tests && $LOCAL k6 run --summary-export ../x.json b.js", "x.json"),
];

const SCRIPT: &str = "
import http from 'k6/http';
import { product } from 'LIB/shop.js';
const user = open(__ENV.FILE || __ENV.file || 'LIB/../users.csv').trim();
export const options = { iterations: 4 };
export default function () { http.get(`${__ENV.TARGET}/load/${product}/${user}`); }
";

/// The directory of a user who has built a k6 with `xk6`, and a target for its load.
struct Shop {
    /// Has the directory of the user, which is called `shop`.
    parent: TempDir,
    target: Target,
}

impl Shop {
    fn new() -> Self {
        let parent = TempDir::new().unwrap();
        let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).unwrap();
        let shop = Self { parent, target };
        for (file, content) in [
            ("a.js", SCRIPT.replace("LIB", "./lib").as_str()),
            ("tests/b.js", SCRIPT.replace("LIB", "../lib").as_str()),
            ("lib/shop.js", "export const product = 'shoes';"),
            ("users.csv", "ann"),
            ("other.csv", "ben"),
            ("smoke.json", r#"{"iterations": 2}"#),
            ("run-k6.sh", "#!/bin/sh\nexec k6 \"$@\"\n"),
            ("bin/k6-here.sh", "#!/bin/sh\ncd \"$(dirname \"$0\")/..\" && exec k6 \"$@\"\n"),
            ("target/load/k6/old.json", "{}"),
        ] {
            shop.write(file, content);
        }
        for program in ["k6", "bin/my-k6", "tools/linux/amd64/v1/bin/k6", "../path/k6"] {
            shop.write(program, "");
            let path = shop.directory().join(program);
            fs::remove_file(&path).unwrap();
            symlink(k6(), &path).unwrap();
        }
        shop
    }

    fn directory(&self) -> PathBuf {
        self.parent.path().join("shop")
    }

    fn write(&self, file: &str, content: &str) {
        let path = self.directory().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        write_program(&path, content);
    }

    /// Runs a line in a shell. `local` is the value of `$LOCAL` in it.
    fn run(&self, line: &str, local: &str) -> Process {
        let scheduler = program("tminus");
        let programs = [&self.parent.path().join("path"), scheduler.parent().unwrap()];
        let mut path = env::join_paths(programs).unwrap();
        path.push(":");
        path.push(env::var_os("PATH").unwrap_or_default());
        let mut shell = Command::new("sh");
        if is_root() {
            // Root can use every directory, unless it gives up these rights.
            shell = Command::new("setpriv");
            shell.args(["--bounding-set", "-dac_override,-dac_read_search", "sh"]);
        }
        shell
            .args(["-c", line])
            .current_dir(self.directory())
            .env("PATH", path)
            .env("LOCAL", local)
            .env("TARGET", &self.target.url);
        Process::start(&mut shell)
    }

    /// How often each path was asked for, times `factor`.
    fn requests(&self, factor: usize) -> BTreeMap<String, usize> {
        let mut requests = BTreeMap::new();
        for (path, times) in self.target.loads() {
            requests.insert(path, times.len() * factor);
        }
        requests
    }
}

/// How many requests are in a file that k6 has written with `--out csv` or `--summary-export`.
fn requests_in(file: &Path) -> u64 {
    let content = fs::read_to_string(file).unwrap_or_default();
    if let Ok(summary) = serde_json::from_str::<Value>(&content) {
        return summary["metrics"]["http_reqs"]["count"]
            .as_u64()
            .unwrap_or_default();
    }
    let rows = content
        .lines()
        .filter(|line| line.starts_with("http_reqs,"));
    rows.count() as u64
}

/// Runs each line with plain k6 and with `local`, and compares what they do.
fn compare_all(commands: &[(&str, &str)], runners: usize) {
    let mut differences = Vec::new();
    for some in commands.chunks(4) {
        thread::scope(|scope| {
            let mut threads = Vec::new();
            for (line, file) in some {
                threads.push(scope.spawn(move || compare(line, file, runners)));
            }
            for thread in threads {
                differences.extend(thread.join().unwrap());
            }
        });
    }
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}

/// Returns what differs. `file` is the one that k6 writes, or empty.
fn compare(line: &str, file: &str, runners: usize) -> Vec<String> {
    let plain = Shop::new();
    let mut plain_run = plain.run(line, "");
    let ours = Shop::new();
    let local = format!("tminus local --runners {runners} --lead 1s --");
    let mut our_run = ours.run(line, &local);

    let mut differences = Vec::new();
    let (code, our_code) = (plain_run.code(), our_run.code());
    if our_code != code {
        differences.push(format!("exit code {our_code}, not {code}"));
    }
    let (requests, our_requests) = (plain.requests(runners), ours.requests(1));
    if our_requests != requests {
        differences.push(format!("requests {our_requests:?}, not {requests:?}"));
    }
    if !file.is_empty() {
        let in_file = requests_in(&plain.directory().join(file));
        assert!(in_file > 0, "{line}: {}", plain_run.output());
        let in_our_file = requests_in(&ours.directory().join(file));
        if in_our_file != in_file * runners as u64 {
            differences
                .push(format!("{in_our_file} requests in {file}, and {in_file} in that of k6"));
        }
    }
    for difference in &mut differences {
        *difference = format!("{line}: {difference}\n{}", our_run.output());
    }
    differences
}

#[test]
fn each_runner_does_what_plain_k6_does() {
    compare_all(&COMMANDS, 2);
}

#[test]
fn a_single_runner_writes_the_files_of_plain_k6() {
    compare_all(&OF_ONE_RUNNER, 1);
}

/// A directory that cannot be used, and what `local` does then.
struct LockedCase {
    directory: &'static str,
    mode: u32,
    options: &'static str,
    /// The file that k6 is to write.
    out: &'static str,
    code: i32,
    says: &'static str,
    /// Where that file is then.
    written: &'static str,
}

const LOCKED: [LockedCase; 6] = [
    LockedCase {
        directory: "locked",
        mode: 0,
        options: "",
        out: "out.csv",
        code: 0,
        says: "passed",
        written: "out.csv",
    },
    LockedCase {
        directory: ".",
        mode: 0o555,
        options: "",
        out: "out.csv",
        // As with plain k6. The logs are in the system's temporary directory.
        code: 255,
        says: "open out.csv: permission denied",
        written: "",
    },
    LockedCase {
        directory: ".",
        mode: 0o555,
        options: "--dir ../out",
        out: "out.csv",
        code: 255,
        says: "open out.csv: permission denied",
        written: "",
    },
    LockedCase {
        directory: ".",
        mode: 0o555,
        options: "--dir ../out --results results",
        out: "out.csv",
        code: 64,
        says: "choose another directory with --results",
        written: "",
    },
    LockedCase {
        directory: "locked",
        mode: 0o555,
        options: "--dir locked/out",
        out: "out.csv",
        code: 64,
        says: "choose another directory with --dir",
        written: "",
    },
    LockedCase {
        directory: "locked",
        mode: 0o555,
        options: "--dir out",
        out: "locked/out.csv",
        code: 255,
        says: "open locked/out.csv: permission denied",
        written: "",
    },
];

#[test]
fn a_single_runner_on_a_terminal_shows_colours_and_progress_as_plain_k6_does() {
    let shop = Shop::new();
    let local = "tminus local --runners 1 --dir out --";
    let on_terminal = "script --quiet --return --command 'env -u NO_COLOR TERM=xterm $LOCAL k6 run a.js' typescript";
    let output = shop.run(on_terminal, local).ends_with(0);
    let progress = "complete and 0 interrupted iterations\x1b[K";
    for shown in ["script: \x1b[36ma.js\x1b[0m", progress, "p(90)=", "passed"] {
        assert!(output.contains(shown), "{shown:?} is missing in {output}");
    }
    let log = fs::read_to_string(shop.directory().join("out/runner-1.log")).unwrap();
    assert!(log.contains("script: a.js\n") && log.contains("p(90)="), "{log}");
    assert!(!log.contains('\x1b') && !log.contains("interrupted iterations"), "{log}");
}

#[test]
fn a_terminal_that_obeys_no_commands_gets_none() {
    let shop = Shop::new();
    let local = "tminus local --runners 2 --dir out --";
    let on_terminal =
        "script --quiet --return --command 'env TERM=dumb $LOCAL k6 run a.js' typescript";
    let output = shop.run(on_terminal, local).ends_with(0);
    assert!(output.contains("passed") && !output.contains('\x1b'), "{output:?}");
}

#[test]
fn a_directory_that_cannot_be_written_is_refused_before_the_load() {
    let mut started = Vec::new();
    for case in &LOCKED {
        let shop = Shop::new();
        let directory = shop.directory().join(case.directory);
        fs::create_dir_all(&directory).unwrap();
        fs::set_permissions(&directory, Permissions::from_mode(case.mode)).unwrap();
        let LockedCase { options, out, .. } = case;
        let line = format!("$LOCAL {options} -- k6 run --out csv={out} a.js");
        let run = shop.run(&line, "tminus local --runners 2 --lead 1s");
        started.push((case, directory, shop, run));
    }
    for (case, directory, shop, mut run) in started {
        let output = run.ends_with(case.code);
        // Without this, nobody but root could remove it.
        fs::set_permissions(&directory, Permissions::from_mode(0o755)).unwrap();
        assert!(output.contains(case.says), "{}: {output}", case.directory);
        assert_eq!(shop.target.is_idle(), case.code != 0, "{output}");
        if !case.written.is_empty() {
            assert_eq!(requests_in(&shop.directory().join(case.written)), 8, "{output}");
        }
    }
}

#[test]
fn a_wrong_minimum_is_refused_before_any_runner_starts() {
    let shop = Shop::new();
    let local = "tminus local --runners 2 --min-runners 3 --dir out --";
    let output = shop.run("$LOCAL k6 run a.js", local).ends_with(64);
    assert!(output.contains("--min-runners must be between 1 and 2"), "{output}");
    assert!(!shop.directory().join("out").exists(), "no runner has a directory");
}

#[test]
fn a_directory_can_be_used_again() {
    let shop = Shop::new();
    let local = "tminus local --runners 2 --lead 1s --dir out --";
    shop.run("$LOCAL k6 run --out csv=out.csv a.js", local)
        .ends_with(0);
    let file = |name: &str| shop.directory().join(name);
    assert_eq!(requests_in(&file("out.csv")), 8);

    shop.run("$LOCAL k6 run --out csv=out.csv -i 2 a.js", local)
        .ends_with(0);
    assert_eq!(requests_in(&file("out.csv")), 4);
    assert_eq!(requests_in(&file("out/parts/out.runner-1.csv")), 2);
    assert_eq!(requests_in(&file("out/parts/out.runner-2.csv")), 2);

    fs::remove_file(file("out.csv")).unwrap();
    shop.run("$LOCAL k6 run a.js", local).ends_with(0);
    assert!(!file("out.csv").exists(), "this run has not written it");
}

#[test]
fn the_agent_of_the_working_directory_is_only_taken_if_it_is_named() {
    let directory = TempDir::new().unwrap();
    let file = |name: &str| directory.path().join(name);
    fs::create_dir_all(file("bin")).unwrap();
    fs::create_dir_all(file("alone")).unwrap();
    // No agent is beside this one.
    let (scheduler, alone) = (program("tminus"), file("alone/tminus"));
    if fs::hard_link(&scheduler, &alone).is_err() {
        fs::copy(&scheduler, &alone).unwrap();
    }
    for agent in ["tminus-agent", "bin/tminus-agent"] {
        symlink("/bin/false", file(agent)).unwrap();
    }
    let absolute = file("bin").to_string_lossy().into_owned();
    for (path, options, code) in [
        ("", &[][..], 127),
        (".", &[], 127),
        ("bin", &[], 127),
        (&absolute, &[], 1),
        ("", &["--agent", "tminus-agent"], 1),
        ("", &["--agent", "bin/tminus-agent"], 1),
    ] {
        let mut command = Command::new(&alone);
        command.args(["local", "--runners", "1"]).args(options);
        command.args(["--", "k6", "run", "a.js"]);
        let path = format!("{path}:/nowhere");
        let mut run = Process::start(command.env("PATH", &path).current_dir(&directory));
        let output = run.ends_with(code);
        assert!(code == 1 || output.contains("--agent"), "{path}: {output}");
    }
}
