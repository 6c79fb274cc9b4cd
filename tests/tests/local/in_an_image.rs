//! An agent that `tminus` has not started, as in an image whose entrypoint it is.

use std::io::{self, Write};
use std::path::Path;
use std::process::Command;

use tminus_tests::{Process, Run, k6, program, script};

#[test]
fn start_hands_its_settings_to_agents_that_were_there_first() {
    let run = Run::default();
    let _agents =
        ["0", "1"].map(|index| run.agent_with(&script("rows.js"), index, &["--index", index]));
    run.wait_for("1", "starting");
    let options = "--runners 2 --lead 1s --wait --split --setup once --threshold http_reqs{name:row}:count>11";
    run.start(&options.split(' ').collect::<Vec<_>>())
        .ends_with(0);
    assert_eq!(run.target.rows("main"), (0..12).collect::<Vec<_>>());
    assert_eq!(run.target.requests("/main/setup").len(), 1);
}

/// Whether these tests run in a pod. Unlike its variables, its files cannot be hidden from the agent.
fn has_files_of_pod() -> bool {
    let files = ["/var/run/secrets/kubernetes.io/serviceaccount/token", "/dev/termination-log"];
    files.iter().any(|file| Path::new(file).exists())
}

#[test]
fn without_a_run_the_agent_is_plain_k6_except_in_a_pod() {
    let is_in_pod = has_files_of_pod();
    if is_in_pod {
        // The test harness would hide `eprintln!`.
        let _ = writeln!(io::stderr(), "not tested, because this is a pod: the agent as plain k6");
    }
    for (variable, value, code_outside_pod, rows_outside_pod) in [
        ("ENOUGH", "12", 0, 12),
        ("ENOUGH", "13", 99, 12),
        ("KUBERNETES_SERVICE_HOST", "127.0.0.1", 64, 0),
        ("TMINUS_STORE", "dir:.", 64, 0),
    ] {
        let (code, rows) = if is_in_pod { (64, 0) } else { (code_outside_pod, rows_outside_pod) };
        let run = Run::default();
        let mut agent = Command::new(program("tminus-agent"));
        agent
            .arg("--")
            .arg(k6())
            .arg("run")
            .arg(script("rows.js"))
            .current_dir(&run.directory);
        agent
            .env("TARGET", &run.target.url)
            .env("TMINUS_STAGE", "main")
            .env("TMINUS_NTP", "none")
            // The agent must not find the API server of the cluster that runs these tests.
            .env_remove("KUBERNETES_SERVICE_HOST")
            .env_remove("KUBERNETES_SERVICE_PORT")
            .env(variable, value);
        let output = Process::start(&mut agent).ends_with(code);
        assert_eq!(run.target.rows("main").len(), rows, "{output}");
        assert_eq!(output.contains("running plain k6"), rows > 0, "{output}");
    }
}
