//! `--threshold` judges over all runners what the script does not, also metrics with tags, which k6 does not measure by
//! itself.

use tminus_tests::{Local, Process, script};

#[test]
fn a_threshold_of_the_user_decides_like_one_of_the_script() {
    // Each of the two runners makes 3 requests.
    for (threshold, code, expected) in [
        ("http_reqs: count>=6", 0, "2 of 2 thresholds hold"),
        ("http_reqs: count<6", 99, "count of http_reqs is 6, not <6"),
        ("http_reqs{name:shop}: count>=6", 0, "2 of 2 thresholds hold"),
        (
            "http_reqs{name:shop}: count<6",
            99,
            "count of http_reqs{name:shop} is 6, not <6",
        ),
        ("http_requests: count>1", 104, "http_requests"),
        ("http_reqs: cont>1", 64, "k6 does not support `cont`"),
    ] {
        let local = Local::default();
        let mut command = local.command(&[&script("three-requests.js")], "--runners 2");
        let output = Process::start(command.args(["--threshold", threshold])).ends_with(code);
        assert!(output.contains(expected), "{threshold}: {output}");
    }
}
