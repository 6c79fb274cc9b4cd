//! Tests of a baked image that need the CPUs to themselves.

use std::env;
use std::time::{Duration, Instant};

use tminus_tests::Target;

use super::{Reader, without_warm_up};

/// The highest rate over 10 s.
fn peak(arrivals: &[Instant]) -> f64 {
    let counts = arrivals.iter().enumerate().map(|(first, begin)| {
        arrivals[first..].partition_point(|at| *at < *begin + Duration::from_secs(10))
    });
    counts.max().unwrap() as f64 / 10.0
}

/// `PACK="SHORT=47s LONG=250s"` makes it as long as a real pack.
#[test]
fn the_peak_of_a_pack_is_what_the_target_saw() {
    let reader = Reader::new("peak");
    let job = reader.first_job(4, &env::var("PACK").unwrap_or_default());
    reader.deploy(&job.replace("/tests/script.js", "/tests/pack.js"));
    let mut tminus = reader.start("--start-only --wait");
    tminus.wait_however_long_it_takes();
    let output = tminus.ends_with(0);

    let seen = peak(&reader.target.requests("/main"));
    let shown = reader.result()["tminus"]["peak"]["requestsPerSecond"]
        .as_f64()
        .unwrap();
    println!("{output}\nthe target saw {seen} requests/s, and the result has {shown}");
    assert!((shown / seen - 1.0).abs() < 0.03);
    assert!(output.contains("peak: about ") && output.contains("all 4 runners had responses"));
    assert!(!reader.target.requests("/warmup").is_empty());
}

#[test]
fn a_starved_runner_and_a_slow_target_get_different_words() {
    let mut reader = Reader::new("bottleneck");
    let slow: fn(&str) -> Duration = |_| Duration::from_millis(300);
    let fast: fn(&str) -> Duration = |_| Duration::ZERO;
    for (latency, cpus, is_starved) in [(fast, 0.3, true), (slow, 1.0, false)] {
        reader.target = Target::start("10.89.0.1:0", latency).unwrap();
        let job = without_warm_up(&reader.job(1, "K6_VUS=10 K6_DURATION=4s"))
            .replace("/tests/script.js", "/tests/busy.js")
            .replace("limits: {", &format!("limits: {{cpu: {cpus}, "))
            .replace("requests: {", "requests: {cpu: 0.3, ");
        reader.deploy(&job);
        let output = reader.start("--start-only --wait").ends_with(0);

        let result = reader.result();
        let runner = &result["tminus"]["runners"][0];
        assert_eq!(runner["cpu"]["cpus"], cpus, "{output}");
        assert_eq!(runner["cpu"]["share"].as_f64().unwrap() > 0.5, is_starved, "{output}");
        assert_eq!(runner["memory"]["limit"], 1 << 30, "{output}");
        assert_eq!(output.contains("Raise its CPU limit"), is_starved, "{output}");
        assert!(
            output.contains("busiest runner: ") && output.contains(" MiB of 1 GiB"),
            "{output}"
        );
    }
}
