//! `--warm-up` and `--skip-first` keep a cold target's first seconds out of the verdict, and nothing else.

use std::fs;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::{Local, number, script};

fn cold_target() -> Local {
    Local::with_latency(|path| match path.rsplit('/').next() {
        Some("slow") => Duration::from_secs(2),
        Some("hangs") => Duration::from_secs(50),
        _ => Duration::ZERO,
    })
}

fn metrics(local: &Local, file: &str) -> Value {
    let json = fs::read(local.directory.path().join(file)).expect("it is there");
    let mut result: Value = serde_json::from_slice(&json).expect("it is JSON");
    result["metrics"].take()
}

#[test]
fn only_a_target_that_stays_slow_fails() {
    let cases = [
        ("COLD_ITERATIONS=4 --runners 2", 99, "p(95) of http_req_duration"),
        (
            "COLD_ITERATIONS=4 --runners 2 --skip-first 3s",
            0,
            "judged without the first 3s",
        ),
        ("COLD_ITERATIONS=4 --skip-first 3s", 0, "1 of 1 threshold holds"),
        ("COLD_ITERATIONS=99 --skip-first 3s", 99, "p(95) of http_req_duration"),
        ("COLD_ITERATIONS=99 ABORTS=1 DURATION=2m --skip-first 1m", 99, "ended early"),
        ("DURATION=1s --skip-first 1m", 99, "--skip-first left out all its samples"),
        ("COLD_ITERATIONS=99 --warm-up 25%,3s", 99, "p(95) of http_req_duration"),
        ("ABORTS=1 DURATION=2m --warm-up 25%", 99, "so the main test did not run"),
        (
            "COLD_ITERATIONS=4 COLD=hangs --skip-first 3s --min-load 80%",
            0,
            "1 of 1 threshold holds",
        ),
        (
            "TEARDOWN=throws --runners 2 --warm-up 25%,1s",
            107,
            "so the main test did not run",
        ),
    ];
    for some in cases.chunks(5) {
        let started = some.iter().map(|(options, ..)| {
            let local = cold_target();
            let options = format!("{options} --late-tolerance 1m");
            (local.start(&[&script("cold-target.js")], &options), local)
        });
        for ((mut process, local), (options, code, text)) in
            Vec::from_iter(started).into_iter().zip(some)
        {
            let output = process.ends_with(*code);
            assert!(output.contains(text), "{options}: {output}");
            // The numbers of a failed warm-up must not pass for those of the test.
            let has_test_run = !output.contains("so the main test did not run");
            assert_eq!(has_test_run, *text != "so the main test did not run", "{output}");
            assert_eq!(metrics(&local, "out/summary.json")["vus_max"].is_object(), has_test_run);
        }
    }
}

#[test]
fn the_summary_of_a_single_runner_covers_only_the_judged_part() {
    let local = cold_target();
    let options = "COLD_ITERATIONS=4 --skip-first 3s -- --summary-export own.json";
    local
        .start(&[&script("cold-target.js")], options)
        .ends_with(0);
    let [own, merged] = ["own.json", "out/summary.json"].map(|file| metrics(&local, file));
    assert_eq!(own["http_reqs"]["count"], merged["http_reqs"]["count"]);
    assert_eq!(own["http_req_duration"]["thresholds"]["p(95)<1500"], false);
}

#[test]
fn a_rate_counts_both_the_requests_and_the_time_of_teardown() {
    // Each runner sends 8 requests a second, in the test and in its teardown() alike.
    for (runners, rate) in [(1, 8.0), (2, 16.0)] {
        let local = cold_target();
        let options =
            format!("CLEAN_UPS=16 --runners {runners} --skip-first 3s --late-tolerance 1m");
        local
            .start(&[&script("cold-target.js")], &options)
            .ends_with(0);
        let requests = &metrics(&local, "out/summary.json")["http_reqs"];
        assert!(number(&requests["count"]) > 2.0 * rate, "{requests}");
        assert!(number(&requests["rate"]) < 1.5 * rate, "{requests}");
    }
}

#[test]
fn a_warm_up_sends_its_share_first_and_has_its_own_result() {
    let local = cold_target();
    let options = "--runners 2 --warm-up 25% --late-tolerance 1m";
    local
        .start(&[&script("cold-target.js")], options)
        .ends_with(0);
    let warm_up = local.target.requests("/warm-up/slow");
    let main = local.target.requests("/main/quick");
    assert!((14..=18).contains(&warm_up.len()), "{}", warm_up.len());
    assert!(warm_up.iter().max() < main.iter().min());
    for (file, requests) in
        [("out/warm-up/summary.json", warm_up.len()), ("out/summary.json", main.len())]
    {
        assert_eq!(metrics(&local, file)["http_reqs"]["count"], requests, "{file}");
    }
}

#[test]
fn a_search_warms_up_once_and_the_warm_up_ends_on_time() {
    let local = cold_target();
    let options = "DURATION=3s --warm-up 50%,1s --find-limit --trials 2";
    local
        .start(&[&script("cold-target.js")], options)
        .ends_with(78);
    let warm_up = local.target.requests("/warm-up/slow");
    let main = local.target.requests("/main/quick");
    assert!((1..12).contains(&warm_up.len()), "{}", warm_up.len());
    assert!(warm_up.iter().max() < main.iter().min());
}
