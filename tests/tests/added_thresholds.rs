//! `--threshold` judges over all runners what the script does not, also metrics with tags, which k6 does not measure by
//! itself.

use std::process::Command;
use std::time::Duration;

use tminus_tests::{Process, Target, k6, program, released, script};

#[test]
fn a_threshold_of_the_user_decides_like_one_of_the_script() {
    let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).expect("it listens");
    let folder = tempfile::tempdir().expect("there is room");
    let today = program("tminus-agent");
    let old = released("0.3.0", "tminus-agent");
    // Each of the two runners makes 3 requests.
    for (agent, threshold, code, expected) in [
        (&today, "http_reqs: count>=6", 0, "2 of 2 thresholds hold"),
        (&today, "http_reqs: count<6", 99, "count of http_reqs is 6, not <6"),
        (&today, "http_reqs{name:shop}: count>=6", 0, "2 of 2 thresholds hold"),
        (
            &today,
            "http_reqs{name:shop}: count<6",
            99,
            "count of http_reqs{name:shop} is 6, not <6",
        ),
        (&today, "http_requests: count>1", 104, "http_requests"),
        (&today, "http_reqs: cont>1", 64, "k6 does not support `cont`"),
        (&old, "http_reqs: count<6", 99, "count of http_reqs is 6, not <6"),
        (
            &old,
            "http_reqs{name:shop}: count>=6",
            99,
            "was not evaluated: the metric was not measured",
        ),
    ] {
        let mut command = Command::new(program("tminus-scheduler"));
        command
            .args(["local", "--runners", "2", "--threshold", threshold, "--agent"])
            .arg(agent)
            .arg("--")
            .arg(k6())
            .arg("run")
            .arg(script("three-requests.js"))
            .env("TARGET", &target.url)
            .current_dir(&folder);
        let output = Process::start(&mut command).ends_with(code);
        assert!(output.contains(expected), "{threshold}: {output}");
    }
}
