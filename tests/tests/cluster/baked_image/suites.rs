//! Containers that run several tests, or that something follows. Their scripts tell the target what `k6` has returned.

use std::fs;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::json;
use tminus_tests::job::{evict, kubectl};
use tminus_tests::{Process, until};

use super::{IMAGE, IMAGE_WITH_SCRIPT, Reader, without_warm_up};

/// `t NAME [FILE]` runs a test. `pause` lasts until the target has had enough.
const FUNCTIONS: &str = r#"
t() { k6 run -q -e TEST=$1 /tests/${2:-a.js}; code=$?; wget -qO- $TARGET/$1/returned/$code; return $code; }
pause() { until wget -qO- $TARGET/pause | grep -q enough; do sleep 1; done; }
"#;

impl Reader {
    /// The page's Job with two pods, whose main container runs this shell line.
    fn job_with_line(&self, line: &str) -> String {
        let command = json!(["tminus-agent", "--", "sh", "-c", format!("{FUNCTIONS}{line}")]);
        self.job(2, "")
            .replace(IMAGE, IMAGE_WITH_SCRIPT)
            .replace("args: [run, --paused, /tests/script.js]", &format!("command: {command}"))
            .replace("restartPolicy:", "terminationGracePeriodSeconds: 2\n      restartPolicy:")
    }

    fn start_line(&self, line: &str, options: &str) -> Process {
        self.deploy(&without_warm_up(&self.job_with_line(line)));
        self.start(&format!("--wait {options}"))
    }

    #[track_caller]
    fn wait_for(&self, count: usize, path: &str) {
        until(path, || (self.target.requests(path).len() >= count).then_some(()));
    }

    #[track_caller]
    fn assert_whole_load(&self, test: &str, number: usize) {
        assert_eq!(self.target.rows(test), Vec::from_iter(0..6), "{test}");
        let result = self.json(&format!("test-{number}/summary.json"));
        assert_eq!(result["metrics"]["iterations"]["count"], 6, "{test}");
        assert_eq!(
            self.json(&format!("test-{number}/handleSummary/dev/shm/count.txt")),
            6,
            "{test}"
        );
    }

    fn evict_second_pod(&self) {
        let selector = "--selector=batch.kubernetes.io/job-completion-index=1";
        let pod = kubectl(&[
            "-n",
            &self.name,
            "get",
            "pods",
            selector,
            "-o",
            "jsonpath={.items[0].metadata.name}",
        ]);
        evict(&self.name, &pod).expect("nothing protects it");
    }
}

#[test]
fn each_test_after_a_warm_up_has_its_start_its_result_and_its_verdict() {
    let reader = Reader::new("suite");
    let line =
        "t first; t failing; t broken; [ $JOB_COMPLETION_INDEX = 0 ] || sleep 10; t last b.js";
    reader.save(&reader.job_with_line(line));
    let output = reader
        .tminus("run -f job.yaml --history history")
        .ends_with(107);
    assert!(output.contains("2 of 4 tests failed"), "{output}");
    assert_eq!(reader.target.rows("warmup"), Vec::from_iter(0..40));
    reader.assert_whole_load("first", 1);
    reader.assert_whole_load("last", 4);
    for path in ["/first/returned/0", "/failing/returned/99", "/last/returned/0"] {
        assert_eq!(reader.target.requests(path).len(), 2, "{path}: {output}");
    }
    let [early, late] = ["/last/row/0", "/last/row/1"].map(|path| reader.target.requests(path)[0]);
    assert!(
        late - early < Duration::from_secs(5),
        "the first pod did not wait for the second"
    );
    assert_eq!(
        reader.json("test-4/summary.json")["tminus"]["subject"],
        "Job suite, test 4, b.js in suite"
    );
    assert_eq!(reader.result()["tminus"]["tests"][1]["k6ExitCode"], 99);
    let stored = kubectl(&["-n", "suite", "get", "configmaps", "-o", "jsonpath={.items[*].data}"]);
    assert_eq!(stored.matches(".figures").count(), 1, "{stored}");
}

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
fn a_second_tminus_takes_over_in_the_second_test() {
    let reader = Reader::new("suite-taken-over");
    let killed = reader.start_line("t first; t endless; t last", "--history history");
    reader.wait_for(2, "/wait");
    killed.signal(Signal::SIGKILL);
    let status = reader.tminus("status --job suite-taken-over").ends_with(0);
    assert!(status.starts_with("test 2: start time"), "{status}");
    let mut second = reader.start("--wait");
    reader.target.end_load();
    let output = second.ends_with(0);
    assert!(!output.contains("old result"), "{output}");
    for (number, test) in [(1, "first"), (2, "endless"), (3, "last")] {
        reader.assert_whole_load(test, number);
    }
    let files = fs::read_dir(reader.directory.path().join("history")).expect("it is written");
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
    reader.deploy(&without_warm_up(&reader.job_with_line("t first; t second; sleep 600")));
    reader.start("").ends_with(0);
    reader.wait_for(2, "/first/returned/99");
    let output = reader.start("--wait").ends_with(78);
    assert!(output.contains("a suite needs `tminus start --wait`"), "{output}");
}

#[test]
fn a_restarted_container_repeats_no_test() {
    let reader = Reader::new("suite-restarted");
    let mut job = without_warm_up(&reader.job_with_line("t first && t second && exit 3; exit 0"));
    let find = |text| job.find(text).expect("the Job has both");
    job.replace_range(find("  backoffLimitPerIndex")..find("  template:"), "");
    reader.deploy(&job.replace("Never", "OnFailure"));
    reader.start("--wait").ends_with(3);
    reader.wait_for(2, "/first/returned/77");
    reader.assert_whole_load("first", 1);
    reader.assert_whole_load("second", 2);
}

#[test]
fn no_container_follows_a_main_test_that_has_failed() {
    let reader = Reader::new("init-test");
    for (enough, code, promotions) in [(25, 99, 0), (24, 0, 2)] {
        let job = without_warm_up(&reader.job(2, &format!("ENOUGH={enough}")))
            .replace(" containers:", " initContainers:");
        let promote = json!({"name": "promote", "image": "busybox:1", "command": ["wget", "-qO-", format!("{}/promote", reader.target.url)]});
        reader.deploy(&format!("{job}      containers: [{promote}]\n"));
        reader.start("--wait").ends_with(code);
        let end = if code == 0 {
            "--for=condition=Complete"
        } else {
            "--for=condition=Failed"
        };
        kubectl(&["-n", "init-test", "wait", "job/init-test", end, "--timeout=3m"]);
        assert_eq!(reader.target.requests("/promote").len(), promotions);
    }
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

    // Only the image knows of this script.
    reader.save(&reader.job_with_step(Some("true")));
    let output = reader.tminus("run -f job.yaml --warm-up 50%").ends_with(0);
    assert!(output.contains("if TMINUS_STAGE is warm-up"), "{output}");
}
