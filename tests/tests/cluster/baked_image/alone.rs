//! Tests of a baked image that need the CPUs to themselves.

use std::env;
use std::time::{Duration, Instant};

use super::Reader;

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
