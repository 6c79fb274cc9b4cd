//! The table of requests by load shows what the target did to each request.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{fs, thread};

use serde_json::Value;
use tminus_tests::{Local, number, script};

/// So long that a busy machine does not double it.
const USUAL: Duration = Duration::from_millis(500);
const MAX_WAIT: Duration = Duration::from_millis(1500);

/// When the queue of each shop is empty.
static FREE_AT: Mutex<BTreeMap<&str, Instant>> = Mutex::new(BTreeMap::new());
static ANSWERS: Mutex<Vec<Answer>> = Mutex::new(Vec::new());

struct Answer {
    path: String,
    at: Instant,
    took: Duration,
}

/// Each queue takes the first plateau, but not the second.
fn latency(path: &str) -> Duration {
    let wait = match path {
        "/rare/order" => join_queue("rare", Duration::from_millis(250)),
        "/shared/order" | "/shared/cart" => join_queue("shared", Duration::from_millis(80)),
        _ => Duration::ZERO,
    };
    let took = USUAL + wait.min(MAX_WAIT);
    let answer = Answer { path: path.to_owned(), at: Instant::now() + took, took };
    ANSWERS.lock().unwrap().push(answer);
    took
}

/// Returns how long the request has to wait.
fn join_queue(shop: &'static str, work: Duration) -> Duration {
    let now = Instant::now();
    let mut queues = FREE_AT.lock().unwrap();
    let free_at = queues.entry(shop).or_insert(now);
    let wait = free_at.saturating_duration_since(now);
    *free_at = now + wait + work;
    wait
}

/// In ms, of the answers that the target gave during a step.
fn recorded_median(path: &str, start: Instant, step: &Value) -> f64 {
    let seconds = number(&step["from"])..number(&step["to"]);
    let mut times = Vec::new();
    for answer in ANSWERS.lock().unwrap().iter() {
        if answer.path == path && seconds.contains(&(answer.at - start).as_secs_f64()) {
            times.push(answer.took);
        }
    }
    times.sort();
    1e3 * times[times.len() / 2].as_secs_f64()
}

fn check_table(shop: &str, queued: &[&str]) {
    let local = Local::with_latency(latency);
    let options = format!("--runners 2 --split SHOP={shop} TMINUS_LATE_TOLERANCE=1s");
    let log = local
        .start(&[&script("journey-steps.js")], &options)
        .ends_with(0);
    let read = |file| fs::read_to_string(local.directory.path().join("out").join(file)).unwrap();
    for file in ["summary.md", "report.html"] {
        assert_eq!(read(file).contains("Median by request"), !queued.is_empty(), "{log}");
    }
    let mut sections = log.split("\n\n");
    let table = sections
        .find(|text| text.starts_with("MEDIAN BY REQUEST"))
        .unwrap_or_default();
    let summary: Value = serde_json::from_str(&read("summary.json")).unwrap();
    let steps = &summary["tminus"]["steps"];
    for name in ["order", "cart", "catalog"] {
        assert_eq!(table.contains(name), queued.contains(&name), "{name}: {log}");
        let path = format!("/{shop}/{name}");
        for step in [&steps[0], &steps[1]] {
            let recorded = recorded_median(&path, local.target.requests(&path)[0], step);
            let shown = number(&step["byRequest"][format!("GET {name}")]["med"]);
            assert!((0.5..2.0).contains(&(shown / recorded)), "{path} took {recorded}: {step}");
        }
    }
}

/// It judges latencies, which other tests would raise.
mod alone {
    use super::*;

    #[test]
    fn the_table_has_the_requests_that_queued_and_no_others() {
        thread::scope(|scope| {
            scope.spawn(|| check_table("rare", &["order"]));
            scope.spawn(|| check_table("shared", &["order", "cart"]));
            scope.spawn(|| check_table("healthy", &[]));
        });
    }
}
