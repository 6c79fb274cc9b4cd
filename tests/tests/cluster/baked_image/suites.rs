//! Containers that run several tests, or that something follows. Their scripts tell the target what `k6` has returned.

mod mishaps;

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
        assert_eq!(self.target.rows(test), (0..6).collect::<Vec<_>>(), "{test}");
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
    let mut run = reader.tminus("run -f job.yaml --history history");
    // One wait is too short for a warm-up and four tests on a busy machine.
    reader.wait_for(2, "/first/returned/0");
    reader.wait_for(2, "/failing/returned/99");
    let output = run.ends_with(99);
    assert!(output.contains("2 of 4 tests failed"), "{output}");
    assert_eq!(reader.target.rows("warmup"), (0..40).collect::<Vec<_>>());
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
fn the_number_of_tests_outweighs_a_final_sleep_and_an_early_exit() {
    let reader = Reader::new("counted-tests");
    // Nothing in this line shows a second test, and the pause is longer than the wait before a final sleep.
    let output = reader
        .start_line("t one; sleep 12; t two b.js; exit 0; sleep 20", "--tests 3")
        .ends_with(78);
    assert!(output.contains("2 of 3 tests ran"), "{output}");
    assert!(output.contains("2 VUs"), "the list has each test's load: {output}");
    reader.assert_whole_load("two", 2);
}

#[test]
fn a_slow_step_before_a_final_sleep_can_fail_the_run() {
    let reader = Reader::new("slow-upload");
    let line = "t one && sh -c 'sleep 15; exit 28' && sleep 600";
    let output = reader.start_line(line, "").ends_with(28);
    assert!(output.contains("failed after k6 had finished"), "{output}");
}

#[test]
fn a_container_that_may_run_another_test_must_end() {
    let reader = Reader::new("never-ends");
    let killed = reader.start_line("t endless; sleep 600; t second", "");
    reader.wait_for(2, "/wait");
    killed.signal(Signal::SIGKILL);
    // This short limit must not apply to the pods' start.
    let mut second = reader.start("--wait --max-wait 15s");
    reader.target.end_load();
    // The commands after k6 still get two minutes.
    second.wait_however_long_it_takes();
    let output = second.ends_with(78);
    assert!(output.contains("a test may be missing"), "{output}");
}
