//! With `--store`, the directory may be a network share.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::process::Command;

use tempfile::TempDir;
use tminus_tests::{Local, Mode, Process, Run, program, script, test_in_both_modes};

test_in_both_modes!(k6_needs_no_temporary_file_of_the_agent_and_a_script_is_warned_of);
test_in_both_modes!(a_relative_store_works_in_a_directory_of_any_name);

fn k6_needs_no_temporary_file_of_the_agent_and_a_script_is_warned_of(mode: Mode) {
    for (words, warnings) in [(&["k6", "run"][..], 0), (&["sh", "-c", "k6 run \"$0\""], 1)] {
        let run = Run::default();
        let machine = Local::default();
        let k6_directory = machine.directory.path().join("bin");
        let temporary = tempfile::tempdir().unwrap();
        let mut command = run.join(Command::new(&run.agent));
        command
            .args(["--runner=a", "--ntp=none", "--"])
            .args(words)
            .arg(script("load.js"))
            .env("PATH", format!("{}:/usr/bin:/bin", k6_directory.display()))
            .env("TMPDIR", temporary.path())
            .env("TARGET", &run.target.url)
            .env("DURATION", "1s");
        let mut agent = Process::start(&mut command);
        let mut options = vec!["--runners", "1", "--lead", "1s", "--wait"];
        options.extend(mode.option());
        let mut scheduler = run.start(&options);

        run.wait_for("a", "ready");
        // A k6 in a snap or a sandbox would not see it.
        assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0, "{words:?}");
        agent.ends_with(0);
        let output = scheduler.ends_with(0);
        assert_eq!(output.matches("only its first test is judged").count(), warnings, "{output}");
        assert!(!output.contains("Ctrl-C"), "{output}");
    }
}

#[test]
fn a_relative_store_works_if_k6_runs_in_another_directory() {
    for words in [&["env", "-C", "/", "k6", "run"][..], &["sh", "-c", "cd / && k6 run \"$0\""]] {
        let run = Run::default();
        let machine = Local::default();
        let k6_directory = machine.directory.path().join("bin");
        let mut command = run.join(Command::new(&run.agent));
        command
            .current_dir(&run.directory)
            .args(["--store=dir:.", "--runner=a", "--ntp=none", "--"])
            .args(words)
            .arg(script("load.js"))
            .env("PATH", format!("{}:/usr/bin:/bin", k6_directory.display()))
            .env("TARGET", &run.target.url)
            .env("DURATION", "1s");
        let mut agent = Process::start(&mut command);
        let mut scheduler = run.start(&["--runners", "1", "--lead", "1s", "--wait"]);

        agent.ends_with(0);
        scheduler.ends_with(0);
        assert!(run.load_of("a") > 0, "{words:?}");
    }
}

fn a_relative_store_works_in_a_directory_of_any_name(mode: Mode) {
    let code = "export default function () {}
        export function handleSummary(data) { return { stdout: `${data.metrics.iterations.values.count} in all` }; }";
    let commands = [("a", &["k6", "run"][..]), ("b", &["sh", "-c", "k6 run \"$0\""])];
    for name in [&b"at 12:30"[..], b"Gr\xf6\xdfe"] {
        let directory = TempDir::with_prefix(OsStr::from_bytes(name)).unwrap();
        let machine = Local::default();
        let k6_directory = machine.directory.path().join("bin");
        let script = machine.directory.path().join("test.js");
        fs::write(&script, code).unwrap();
        let in_directory = |name_of_program| {
            let mut command = Command::new(program(name_of_program));
            command
                .current_dir(&directory)
                .envs([("TMINUS_STORE", "dir:."), ("TMINUS_RUN", "r")])
                .env("PATH", format!("{}:/usr/bin:/bin", k6_directory.display()));
            command
        };
        let agents = commands.map(|(runner, words)| {
            let mut agent = in_directory("tminus-agent");
            agent
                .args(["--runner", runner, "--ntp=none", "--"])
                .args(words);
            Process::start(agent.arg(&script))
        });
        let mut start = in_directory("tminus");
        start.args(["start", "--runners", "2", "--lead", "1s", "--wait"]);
        let mut scheduler = Process::start(start.args(mode.option()));

        let logs = agents.map(|mut agent| agent.ends_with(0)).concat();
        let output = scheduler.ends_with(0);
        // In a measured run, one more k6 calls handleSummary() with the numbers of both runners.
        let has_summary = mode.choose(output.contains("2 in all"), logs.contains("1 in all"));
        assert!(has_summary, "{logs}{output}");
    }
}
