//! The agent learns the type of each metric from k6, and never guesses it.

use std::fs;
use std::process::Command;

use tempfile::TempDir;
use tminus_tests::{Process, k6, program, write_program};

/// It could take ten days, so k6 keeps no samples, and does not report the type of `errors` while it runs.
const SCRIPT: &str = "
import { Rate } from 'k6/metrics';
const errors = new Rate('errors');
export const options = {
  scenarios: { shop: { executor: 'shared-iterations', iterations: 2, maxDuration: '240h' } },
  thresholds: THRESHOLDS,
};
export default function () { errors.add(true); }
";

/// A k6 that refuses archives, with which the agent asks for the types of metrics.
fn k6_without_archives() -> String {
    format!(
        "#!/bin/sh\ncase \"$*\" in *.tar*) echo no archives here >&2; exit 1;; esac\nexec '{}' \"$@\"\n",
        k6().display()
    )
}

#[test]
fn thresholds_are_evaluated_by_the_type_of_their_metric_or_fail() {
    let unknown_type = "the thresholds on errors cannot be evaluated, because its type is unknown: an error in k6's log";
    for (reads_archives, thresholds, code, expected) in [
        (true, "{ errors: ['rate<0.1'] }", 99, "errors rate<0.1"),
        (false, "{ errors: ['rate<=1'] }", 99, unknown_type),
        (
            false,
            "{}",
            0,
            "lacks errors, because the type is unknown: an error in k6's log",
        ),
    ] {
        let directory = TempDir::new().unwrap();
        let script = SCRIPT.replace("THRESHOLDS", thresholds);
        fs::write(directory.path().join("shop.js"), script).unwrap();
        let mut chosen_k6 = k6();
        if !reads_archives {
            fs::create_dir(directory.path().join("shims")).unwrap();
            chosen_k6 = directory.path().join("shims/k6");
            write_program(&chosen_k6, k6_without_archives());
        }
        let mut command = Command::new(program("tminus"));
        command
            .args(["local", "--runners=2", "--lead=500ms", "--"])
            .arg(chosen_k6)
            .args(["run", "shop.js"])
            .env("TMINUS_NTP", "none")
            .current_dir(&directory);
        let output = Process::start(&mut command).ends_with(code);
        assert!(output.contains(expected), "{output}");
    }
}
