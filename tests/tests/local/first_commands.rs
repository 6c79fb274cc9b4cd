//! A newcomer's mistakes get the command that works.

use std::process::Command;

use tminus_tests::{Process, program, script};

#[test]
fn the_last_lines_say_what_to_type() {
    for (line, code, advice) in [
        ("load.js", 64, "tminus local load.js"),
        ("run load.js", 69, "tminus local load.js"),
        ("run load.js --parallelism=4", 64, "--runners 4"),
        ("local load.js -r 4", 64, "--runners 4"),
        ("local -u 4 load.js", 64, "script.js -- --vus"),
    ] {
        let mut command = Command::new(program("tminus"));
        command
            .args(line.split(' '))
            .env("KUBECONFIG", "missing")
            .current_dir(script(""));
        let output = Process::start(&mut command).ends_with(code);
        assert!(output.contains(advice) && !output.contains("use '--"), "{line}: {output}");
    }
}
