//! Scripts in images that were built for a released version.

use std::os::unix::fs::symlink;
use std::process::Command;
use std::{env, fs};

use tminus_tests::{Process, Run, k6, project, script};

use crate::Version::{self, Today, V0_6, V0_12};
use crate::{tested_releases, words};

/// Starts a script as a pod of `run -f --agent none` does. Its test has twelve rows, and needs `enough` of them.
fn start_container(run: &Run, agent: Version, code: &str, enough: &str) -> Process {
    let directory = run.directory.path();
    symlink(k6(), directory.join("k6")).unwrap();
    symlink(agent.program("tminus-agent"), directory.join("tminus-agent")).unwrap();
    fs::copy(script("rows.js"), directory.join("rows.js")).unwrap();
    fs::write(directory.join("run.sh"), code).unwrap();
    fs::write(directory.join("inner.sh"), "tminus-agent -- k6 run rows.js").unwrap();
    let mut shell = run.join(Command::new("sh"));
    shell
        .arg(project().join("scheduler/kubernetes/src/job_objects/start_agent.sh"))
        .args(["sh", "run.sh"])
        .env("PATH", format!("{}:{}", directory.display(), env::var("PATH").unwrap()))
        .envs([
            ("TMINUS_RUNNER", "a"),
            ("TMINUS_NTP", "none"),
            ("ENOUGH", enough),
            ("TARGET", &run.target.url),
        ]);
    Process::start(shell.current_dir(directory))
}

#[test]
fn a_script_may_start_the_agent_itself_or_leave_that_to_tminus() {
    for agent in tested_releases() {
        let mut scripts =
            vec!["exec tminus-agent -- k6 run rows.js", "./tminus-agent \\\n -- ./k6 run rows.js"];
        // Older ones cannot start a script.
        if agent >= V0_6 {
            scripts.extend(["# needs tminus-agent\nk6 run rows.js", "sh inner.sh"]);
        }
        for code in scripts {
            let run = Run::default();
            let mut scheduler = run.start(&words("--runners 1 --lead 1s --wait"));
            let output = start_container(&run, agent, code, "12").ends_with(0);
            scheduler.ends_with(0);
            assert_eq!(run.target.rows("main").len(), 12, "{agent:?} {code}: {output}");
        }
    }
}

#[test]
fn a_script_waits_for_the_verdict_only_if_a_released_scheduler_sends_one() {
    for version in tested_releases() {
        let run = Run { scheduler: version.program("tminus-scheduler"), ..Run::default() };
        let mut scheduler = run.start(&words("--runners 1 --lead 1s --wait"));
        start_container(&run, Today, "k6 run rows.js", "13").ends_with(if version >= V0_12 {
            99
        } else {
            0
        });
        scheduler.ends_with(99);
    }
}
