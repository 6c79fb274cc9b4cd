//! Evictions, restarts, cancelled builds, and tests that tminus refuses or adds.

use std::fs;

use nix::sys::signal::Signal;
use tminus_tests::job::kubectl;

use super::{Reader, without_warm_up};

#[test]
fn a_pod_that_is_evicted_between_two_tests_is_replaced_without_repeating_a_load() {
    let reader = Reader::new("suite-evicted");
    let mut tminus = reader.start_line("t first; [ -e /dev/shm/count.txt ] && pause; t second", "");
    reader.wait_for(2, "/first/returned/0");
    reader.evict_second_pod();
    reader.wait_for(1, "/first/returned/74");
    reader.target.end_load();
    tminus.ends_with(0);
    reader.assert_whole_load("first", 1);
    reader.assert_whole_load("second", 2);
}

#[test]
fn a_pod_that_is_evicted_after_its_only_test_is_a_warning() {
    let reader = Reader::new("evicted-after");
    let mut tminus =
        reader.start_line("t first && { [ $JOB_COMPLETION_INDEX = 0 ] || pause; }", "");
    reader.wait_for(2, "/first/returned/0");
    reader.evict_second_pod();
    let output = tminus.ends_with(0);
    assert!(output.contains("pod was removed after its test"), "{output}");
}

#[test]
fn a_job_that_is_deleted_after_its_test_fails_only_if_a_step_has() {
    let reader = Reader::new("deleted-after");
    let delete_job =
        || kubectl(&["-n", "deleted-after", "delete", "jobs", "--all", "--cascade=foreground"]);
    let line = "t first && pause && exit 3";
    let mut tminus = reader.start_line(line, "");
    reader.wait_for(2, "/first/returned/0");
    delete_job();
    let output = tminus.ends_with(0);
    assert!(output.contains("removed after"), "{output}");

    reader.target.forget();
    let mut tminus = reader.start_line(line, "");
    reader.wait_for(2, "/first/returned/0");
    // It then learns of the failure and of the deletion between two polls.
    tminus.signal(Signal::SIGSTOP);
    reader.target.end_load();
    kubectl(&[
        "-n",
        "deleted-after",
        "wait",
        "--for=condition=failed",
        "--timeout=2m",
        "job/deleted-after",
    ]);
    delete_job();
    tminus.signal(Signal::SIGCONT);
    let output = tminus.ends_with(3);
    assert!(output.contains("failed after k6 had finished"), "{output}");
}

#[test]
fn a_second_tminus_takes_over_in_the_second_test() {
    let reader = Reader::new("suite-taken-over");
    let killed = reader.start_line("t first; t endless; t last", "--history history");
    reader.wait_for(2, "/wait");
    killed.signal(Signal::SIGKILL);
    let unfinished_records = || {
        let files = fs::read_dir(reader.directory.path().join("history")).unwrap();
        let texts = files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap());
        texts
            .filter(|text| text.contains(r#""unfinished": true"#))
            .count()
    };
    assert_eq!(reader.result()["tminus"]["exitCode"], 78);
    assert_eq!(unfinished_records(), 1);
    let status = reader.tminus("status --job suite-taken-over").ends_with(0);
    assert!(status.starts_with("test 2: start time"), "{status}");
    let mut second = reader.start("--wait");
    reader.target.end_load();
    let output = second.ends_with(0);
    assert!(!output.contains("old result"), "{output}");
    let rows = fs::read_to_string(reader.directory.path().join("history/history.csv")).unwrap();
    assert!(rows.lines().count() == 2 && rows.contains(",passed"), "{rows}");
    assert_eq!(unfinished_records(), 1, "only that of the killed command");
    for (number, test) in [(1, "first"), (2, "endless"), (3, "last")] {
        reader.assert_whole_load(test, number);
    }
    reader.start("--wait").ends_with(78);
    let files = fs::read_dir(reader.directory.path().join("history")).unwrap();
    assert_eq!(
        files
            .flatten()
            .filter(|file| file.path().extension() == Some("json".as_ref()))
            .count(),
        3
    );
}

#[test]
fn a_build_that_is_cancelled_in_the_second_test_ends_the_suite() {
    let reader = Reader::new("suite-cancelled");
    for signal in [Signal::SIGTERM, Signal::SIGKILL] {
        reader.target.forget();
        let mut tminus = reader.start_line("t first; t endless; t last", "");
        reader.wait_for(2, "/wait");
        tminus.signal(signal);
        if signal == Signal::SIGKILL {
            reader.tminus("abort --job suite-cancelled").ends_with(0);
            tminus = reader.start("--wait");
        }
        tminus.ends_with(76);
        reader.wait_for(2, "/endless/returned/76");
        reader.wait_for(2, "/last/returned/76");
        reader.assert_whole_load("first", 1);
        assert!(reader.target.rows("last").is_empty());
    }
}

#[test]
fn a_test_that_cannot_start_in_all_pods_gets_no_load() {
    let reader = Reader::new("suite-refused");
    for (line, code, says) in [
        (
            "t first; [ $JOB_COMPLETION_INDEX = 0 ] || t second",
            75,
            "exited with 0 before this test",
        ),
        (
            "t first; [ $JOB_COMPLETION_INDEX = 0 ] && file=b.js; t second $file",
            75,
            "different scripts",
        ),
        ("t second & t second & wait", 78, "one after another"),
    ] {
        let output = reader.start_line(line, "").ends_with(code);
        assert!(output.contains(says), "{line}: {output}");
        assert!(reader.target.rows("second").is_empty(), "{line}");
    }
    reader.deploy(&without_warm_up(&reader.job_with_line("t endless; t second; sleep 600")));
    reader.start("").ends_with(0);
    reader.target.end_load();
    reader.wait_for(2, "/second/returned/77");
    let output = reader.start("--wait").ends_with(78);
    assert!(output.contains("a suite needs `tminus start --wait`"), "{output}");
}

#[test]
fn a_suite_that_runs_out_of_leases_does_not_pass() {
    let reader = Reader::new("suite-quota");
    // The first test needs one for each report, and one for its summary.
    kubectl(&[
        "-n",
        "suite-quota",
        "create",
        "quota",
        "few",
        "--hard=count/leases.coordination.k8s.io=3",
    ]);
    let output = reader
        .start_line("t first; t second; true", "")
        .ends_with(78);
    assert!(output.contains("their quota is used up"), "{output}");
    assert!(output.contains("kubectl get jobs"), "{output}");
}

#[test]
fn a_restarted_container_repeats_no_test() {
    let reader = Reader::new("suite-restarted");
    let mut job = without_warm_up(&reader.job_with_line("t first && t second && exit 3; exit 0"));
    let find = |text| job.find(text).unwrap();
    job.replace_range(find("  backoffLimitPerIndex")..find("  template:"), "");
    reader.deploy(&job.replace("Never", "OnFailure"));
    reader.start("--wait").ends_with(3);
    reader.wait_for(2, "/first/returned/77");
    reader.assert_whole_load("first", 1);
    reader.assert_whole_load("second", 2);
}

#[test]
fn a_run_that_tminus_adds_ends_after_k6_or_warns() {
    let reader = Reader::new("added-runs");
    let line = "command: [tminus-agent, --, sh, -c, 'k6 run /tests/script.js && wget -qO- $TARGET/promote']";
    reader.save(
        &reader
            .job_with_step(None)
            .replace("args: [run, --paused, /tests/script.js]", line),
    );
    reader
        .tminus("run -f job.yaml --find-limit --trials 2")
        .code();
    assert!(!reader.target.rows("main").is_empty());
    assert_eq!(reader.target.requests("/promote"), []);

    reader.save(&without_warm_up(
        &reader.job_with_line("for i in 1 2; do k6 run /tests/script.js | cat; done"),
    ));
    let output = reader.tminus("run -f job.yaml --find-limit").ends_with(78);
    assert!(
        output.contains("if TMINUS_LOAD is set") && output.contains("takes only one test"),
        "{output}"
    );

    // Only the image knows of this script.
    reader.save(&reader.job_with_step(Some("true")));
    let output = reader.tminus("run -f job.yaml --warm-up 50%").ends_with(0);
    assert!(output.contains("if TMINUS_STAGE is warm-up"), "{output}");
}
