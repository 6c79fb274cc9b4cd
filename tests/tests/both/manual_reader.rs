//! Types a manual's command lines into a shell, and follows each as far as it goes without a cluster.

use std::collections::HashSet;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::{env, fs, thread};

use nix::sys::signal::Signal;
use tminus_tests::{Local, Process, k6, program, project, until};

use crate::manual_lines::ManualLine;

/// The files that the pages expect a reader to have. A line that names another one fails until it is added here.
const SCRIPTS: [&str; 8] = [
    "body.js",
    "checkout.js",
    "script.js",
    "search.js",
    "shop.js",
    "stock.js",
    "stress.js",
    "visit.js",
];
const MANIFESTS: [&str; 2] = ["job.yaml", "my-job.yaml"];
/// Each with the release whose recorded result it gets.
const RESULTS: [(&str, &str); 4] = [
    ("BEFORE", "0.13.0"),
    ("AFTER", "0.14.0"),
    ("pool-4", "0.13.0"),
    ("pool-5", "0.14.0"),
];

const SCRIPT: &str = "import http from 'k6/http';
export const options = {
  scenarios: { visit: { executor: 'constant-arrival-rate', rate: 20, duration: '1m', preAllocatedVUs: 2 } },
  thresholds: { http_req_duration: ['p(95)<500'] },
};
export default function () { http.get(`${__ENV.TARGET}/search`); }";

const NO_CLUSTER: i32 = 69;
const NO_RUNNERS: i32 = 75;
const AT_ONCE: usize = 3;

/// `root`: the directory with the manual's `examples/`.
pub fn assert_lines_work(root: &Path, mut lines: Vec<ManualLine>) {
    let mut seen = HashSet::new();
    lines.retain(|line| seen.insert((line.command.clone(), line.yaml.clone())));
    let failures: String = thread::scope(|scope| {
        let shares = lines.chunks(lines.len().div_ceil(AT_ONCE));
        let threads: Vec<_> = shares
            .map(|share| scope.spawn(|| failures(root, share)))
            .collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap())
            .collect()
    });
    assert!(failures.is_empty(), "{failures}");
}

fn failures(root: &Path, lines: &[ManualLine]) -> String {
    let mut failures = String::new();
    for ManualLine { page, command, yaml } in lines {
        println!("{page}: {command}");
        let reader = Reader::new(root);
        reader.save("shown.yaml", yaml);
        if let Err(output) = reader.follow(command) {
            failures += &format!("\n{page}: {command}\n{output}");
        }
    }
    failures
}

/// Somebody with the programs, the files that the pages name and a target, but without a kubeconfig.
pub struct Reader {
    pub local: Local,
}

impl Reader {
    pub fn new(root: &Path) -> Self {
        let reader = Self { local: Local::default() };
        let directory = reader.local.directory.path();
        for name in ["tminus", "tminus-agent"] {
            symlink(program(name), directory.join("bin").join(name)).unwrap();
        }
        symlink(k6(), directory.join("my-k6")).unwrap();
        symlink(root.join("examples"), directory.join("examples")).unwrap();
        reader.save("Makefile", "load:\n\tk6 run script.js\n");
        for name in SCRIPTS {
            reader.save(name, SCRIPT);
        }
        for name in MANIFESTS {
            fs::copy(root.join("examples/job.yaml"), directory.join(name)).unwrap();
        }
        for (name, release) in RESULTS {
            let recorded = project().join(format!("tests/released/{release}/summary.json"));
            fs::create_dir(directory.join(name)).unwrap();
            fs::copy(recorded, directory.join(name).join("summary.json")).unwrap();
        }
        reader
    }

    pub fn save(&self, name: &str, text: &str) {
        fs::write(self.local.directory.path().join(name), text).unwrap();
    }

    /// A shell for one command, with the test's own addresses, paths and names in place of the manual's.
    pub fn shell(&self, command: &str) -> Command {
        let directory = self.local.directory.path();
        let typed = command
            .replace("http://127.0.0.1:8080", &self.local.target.url)
            .replace("/mnt/", "./")
            .replace("/tests/", "./")
            .replace(" NAME", " load-test");
        let mut shell = Command::new("sh");
        shell
            // `-f -` reads the manifest from standard input.
            .args(["-c", &format!("exec {typed} <job.yaml")])
            .current_dir(directory)
            // No variable of this machine may lead to a real cluster.
            .env_clear()
            .env("PATH", format!("{}/bin:{}", directory.display(), env::var("PATH").unwrap()))
            .env("HOME", directory)
            .env("TMPDIR", directory)
            .env("KUBECONFIG", "missing")
            .env("TARGET", &self.local.target.url)
            .env("TMINUS_NTP", "none");
        shell
    }

    /// The error is the output of a command that ended too soon.
    fn follow(&self, command: &str) -> Result<(), String> {
        let has = |wanted| command.split(' ').any(|word| word == wanted);
        if has("archive.tar") {
            ends_with(&mut self.shell("k6 archive script.js"), 0)?;
        }
        let mut shell = self.shell(command);
        match command.split(' ').nth(1).unwrap() {
            "local" => self.sends_load(&mut shell),
            "run" if !has("--dry-run") => {
                ends_with(self.shell(command).env("TMINUS_DRY_RUN", "true"), 0)?;
                // A dry run ends before it turns the pods into runners. No pod will run the agent, so any file will do.
                shell.env("TMINUS_AGENT", "Makefile");
                // The manual sets no such variable. It only leads a test on this machine to the target.
                ends_with(shell.env_remove("TARGET"), NO_CLUSTER)
            }
            "start" if has("--store") => ends_with(shell.env("TMINUS_MAX_WAIT", "1s"), NO_RUNNERS),
            "start" | "status" | "abort" => ends_with(&mut shell, NO_CLUSTER),
            "setup" if has("--egress") => ends_with(&mut shell, NO_CLUSTER),
            _ => ends_with(&mut shell, 0),
        }
    }

    /// Stops the test at its first request after `setup()`.
    fn sends_load(&self, shell: &mut Command) -> Result<(), String> {
        let mut tminus = Process::start(shell);
        until("the load or the end", || (self.has_load() || tminus.has_ended()).then_some(()));
        if !self.has_load() {
            return Err(tminus.output());
        }
        if !tminus.has_ended() {
            tminus.signal(Signal::SIGTERM);
            tminus.code();
        }
        Ok(())
    }

    fn has_load(&self) -> bool {
        let is_load = |path: &str| !path.starts_with("/setup/") && !path.starts_with("/teardown/");
        let requests = self.local.target.all_requests();
        requests.iter().any(|(path, _)| is_load(path))
    }
}

fn ends_with(shell: &mut Command, expected: i32) -> Result<(), String> {
    let mut process = Process::start(shell);
    let code = process.code();
    if code == expected {
        Ok(())
    } else {
        Err(format!("exit code {code} instead of {expected}\n{}", process.output()))
    }
}
