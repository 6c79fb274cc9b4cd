//! `--setup once`: one setup() and one teardown() for all runners, and a threshold that ends the whole test.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::run::{add_options, summary};
use tminus_tests::{Local, Process, Target, k6, program, script, until};

struct Run {
    scheduler: Process,
    target: Target,
    directory: TempDir,
}

impl Run {
    fn start(name: &str, options: &[&str]) -> Self {
        let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).unwrap();
        let directory = TempDir::new().unwrap();
        let mut command = Command::new(program("tminus"));
        command.args(["local", "--runners", "3", "--output", "json", "--dir", "out"]);
        add_options(&mut command, options);
        command
            .arg("--")
            .arg(k6())
            .arg("run")
            .arg(script(name))
            .env("TARGET", &target.url)
            .env("DURATION", "until-enough")
            // The runners share a directory there.
            .env("TMPDIR", directory.path());
        let scheduler = Process::start(command.current_dir(&directory));
        Self { scheduler, target, directory }
    }

    /// The report of the runner that has run setup().
    fn chosen(&self, phase: &str) -> String {
        until(phase, || {
            let mut entries = fs::read_dir(self.directory.path()).ok()?.flatten();
            let shared =
                entries.find(|it| it.file_name().to_string_lossy().starts_with("tminus-"))?;
            let reports = fs::read_dir(shared.path().join("run/reports"))
                .ok()?
                .flatten();
            let reports = reports
                .filter_map(|it| serde_json::from_slice::<Value>(&fs::read(it.path()).ok()?).ok());
            let mut chosen =
                reports.filter(|it| it["setupParts"].as_u64() > Some(0) && it["phase"] == phase);
            Some(chosen.next()?["runner"].as_str()?.to_owned())
        })
    }

    fn signal_agent(&self, runner: &str, signal: Signal) {
        let directory = self.directory.path().to_string_lossy().into_owned();
        let processes = fs::read_dir("/proc").unwrap().flatten();
        let agent = processes.filter_map(|process| {
            let line = fs::read(process.path().join("cmdline")).ok()?;
            let line = String::from_utf8_lossy(&line).replace('\0', " ");
            let is_agent = Path::new(line.split(' ').next()?).ends_with("tminus-agent");
            let is_its = is_agent
                && line.contains(&directory)
                && line.contains(&format!("--runner {runner} "));
            is_its.then(|| process.file_name().to_str()?.parse().ok())?
        });
        agent.for_each(|id| kill(Pid::from_raw(id), signal).unwrap());
    }

    /// Kills the runner that has run setup(). Another one is paused meanwhile, so there can be no start time yet.
    fn kill_chosen_before_plan(&self) {
        until("setup()", || self.times("setup").pop());
        let is_first_chosen = !self.target.requests("/setup/runner-1").is_empty();
        let other = if is_first_chosen { "runner-2" } else { "runner-1" };
        self.signal_agent(other, Signal::SIGSTOP);
        // This also lets setup() return.
        self.target.end_load();
        self.signal_agent(&self.chosen("ready"), Signal::SIGKILL);
        self.signal_agent(other, Signal::SIGCONT);
    }

    /// When something was asked for, whichever runner it was.
    fn times(&self, what: &str) -> Vec<Instant> {
        let of_runner = |runner: u32| self.target.requests(&format!("/{what}/runner-{runner}"));
        let mut all: Vec<_> = (1..=3).flat_map(of_runner).collect();
        all.sort();
        all
    }
}

#[test]
fn setup_and_teardown_run_once_however_many_runners_there_are() {
    #[derive(Debug, PartialEq)]
    enum Event {
        Nothing,
        Abort,
        /// The runner that has run setup() is killed.
        LostBeforePlan,
        LostInLoad,
    }
    let options = ["--setup", "once", "--min-runners", "2", "--lead", "1s"];
    // What happens, with the code of the run and how often teardown() runs.
    for (event, code, teardowns) in [
        (Event::Nothing, 0, 1),
        (Event::Abort, 76, 1),
        (Event::LostBeforePlan, 78, 1),
        (Event::LostInLoad, 137, 0),
    ] {
        let setup = if event == Event::LostBeforePlan {
            "SETUP=until-enough"
        } else {
            "SETUP="
        };
        let mut run = Run::start("load.js", &[&options[..], &[setup]].concat());
        match event {
            Event::Nothing => run.target.end_load(),
            // Nothing but the abort ends this load, so the abort cannot come too late.
            Event::Abort => {
                run.chosen("running");
                run.scheduler.signal(Signal::SIGTERM);
            }
            Event::LostBeforePlan => run.kill_chosen_before_plan(),
            Event::LostInLoad => {
                run.signal_agent(&run.chosen("running"), Signal::SIGKILL);
                run.target.end_load();
            }
        }
        let (ended, output) = (run.scheduler.code(), run.scheduler.output());
        assert_eq!(ended, code, "{event:?}: {output}");
        let (setups, loads, ends) = (run.times("setup"), run.times("load"), run.times("teardown"));
        assert_eq!((setups.len(), ends.len()), (1, teardowns), "{event:?}: {output}");
        assert!(setups[0] < loads[0], "{event:?}: setup() comes first");
        assert!(
            ends.first() > loads.last() || ends.is_empty(),
            "{event:?}: teardown() comes last"
        );
        assert_eq!(output.contains("teardown() did not run"), teardowns == 0, "{output}");
    }
}

#[test]
fn a_threshold_with_abort_on_fail_ends_the_test() {
    // With `--setup once`, it is the first runner that waits for the others to run teardown().
    for (options, started_by_all) in [
        (&[][..], false),
        (&["--setup", "once"], false),
        (&["--on-failure", "continue"], true),
    ] {
        let mut run =
            Run::start("answers/abort-on-fail-by-log.js", &[&["--lead", "1s"], options].concat());
        let output = run.scheduler.ends_with(99);
        let summary = summary(&output);
        let codes = summary["tminus"]["runners"].as_array().unwrap().iter();
        let codes: Vec<_> = codes.map(|runner| runner["exitCode"].as_u64()).collect();
        assert_eq!(codes[1] == Some(0), started_by_all, "{output}");
        assert!(output.contains("aborted by the threshold ok rate>0.5"), "{output}");
    }
}

#[test]
fn data_over_its_limit_is_refused_with_that_limit_and_is_torn_down() {
    let local = Local::default();
    let code = "import crypto from 'k6/crypto'; import encoding from 'k6/encoding'; import http from 'k6/http';
        export const setup = () => encoding.b64encode(crypto.randomBytes(12_000_000));
        export default () => { http.get(`${__ENV.TARGET}/load`); };
        export function teardown() { http.get(`${__ENV.TARGET}/teardown`); }";
    fs::write(local.directory.path().join("a.js"), code).unwrap();
    let output = local
        .start(&[], "a.js --runners 2 --setup once")
        .ends_with(64);
    let verdict = output.lines().last().unwrap();
    assert!(verdict.contains("what setup() returns takes up 17 MB"), "{output}");
    assert!(
        verdict.contains("the limit is 14 MB") && !output.contains("no access"),
        "{output}"
    );
    assert_eq!(local.target.requests("/load").len(), 0);
    assert_eq!(local.target.requests("/teardown").len(), 1);
}

#[test]
fn setup_runs_in_a_bundle_whose_modules_are_strings() {
    let mut run = Run::start("evaluated-bundle.js", &["--setup", "once"]);
    run.scheduler.ends_with(0);
    assert_eq!(run.target.requests("/login").len(), 1);
    assert_eq!(run.target.requests("/load/ok").len(), 3);
}
