//! A team raises its load from build to build, and the history says how far it has come.

use std::fs;

use tminus_tests::{Local, Mode, test_in_both_modes};

use crate::browser::inspect;

test_in_both_modes!(the_page_begins_with_the_highest_load_that_held);

/// The script records its own times, so that a busy machine cannot move them.
const PACK: &str = "import http from 'k6/http';
    import { Trend } from 'k6/metrics';
    const wait = new Trend('wait', true);
    const test = (env) => ({ executor: 'constant-arrival-rate', rate: Number(__ENV.RATE), duration: '2s', preAllocatedVUs: 20, env });
    export const options = {
        scenarios: { browse: test({ TIME: '40' }), pay: test({ TIME: __ENV.PAY }) },
        thresholds: { 'wait{scenario:browse}': ['p(95)<200'], 'wait{scenario:pay}': ['p(95)<500'] },
    };
    export default () => {
        http.get(`${__ENV.TARGET}/${__ENV.ANSWER}/`);
        for (let sample = 0; sample < 50; sample++) wait.add(Number(__ENV.TIME));
    };";

fn the_page_begins_with_the_highest_load_that_held(mode: Mode) {
    let local = Local::default();
    fs::write(local.directory.path().join("pack.js"), PACK).unwrap();
    let build = |number: u32, options: &str, code: i32| {
        let url = format!("BUILD_URL=https://ci.example.com/job/load/{number}/");
        let options = format!("pack.js ANSWER=ok {url} --runners 2 --history history {options}");
        local.start(&[], &mode.with(&options)).ends_with(code)
    };
    let log = build(1, "RATE=1 PAY=1", 0);
    assert!(!log.contains("/s held"), "{log}");
    let log = build(2, "RATE=2 PAY=1", 0);
    assert!(
        log.contains("\n  From 4/s to 8/s, no test's time rose by more than 1ms.\n"),
        "{log}"
    );

    // A slowdown fails the gate, but the load has held. No busy machine makes another time 100 times as long.
    let log = build(3, "RATE=2 PAY=400 --baseline-fail 10000%", 99);
    let held = "8 iterations/s held, last in build 3, with 2 runners";
    assert!(log.contains(&format!("history.html\n  {held}.\n")), "{log}");

    // An outage passes, because no threshold is about failures.
    let log = build(4, "RATE=2 PAY=1 ANSWER=refused", 0);
    let outage = "but at that load, in build 4, many requests or checks failed";
    assert!(log.contains(&format!("{held}, {outage}")) && !log.contains("From 4/s"), "{log}");

    build(5, "RATE=2 PAY=1", 0);
    let log = build(6, "RATE=3 PAY=1540", 99);
    let rise = "From 8/s to 12/s, p(95) of wait{scenario:pay} rose from 1ms to 1.54s, and the other did not";
    assert!(log.contains(&format!("with 2 runners.\n  {rise}.\n")), "{log}");

    let page = local.directory.path().join("history/history.html");
    inspect(&page, 400);
    let found = inspect(&page, 1280);
    let text = found["text"].as_str().unwrap();
    let mut lines = text.lines().filter(|line| !line.trim().is_empty());
    let answer = lines.nth(1).unwrap();
    let expected = "8 iterations/s held, last in build 5, with 2 runners. \
        At 12/s, in build 6, wait{scenario:pay} missed p(95)<500 with 1.54s";
    assert!(answer.starts_with(expected), "{text}");
    let counts: Vec<_> = lines.filter(|line| line.starts_with("held in")).collect();
    assert_eq!(counts, ["held in 0 of 1", "held in 3 of 4", "held in 1 of 1"], "{text}");
    assert!(text.contains("Times by load") && !text.contains("says nothing"), "{text}");
    assert!(text.contains(rise), "{text}");

    let log = build(7, "RATE=1 PAY=1540", 99);
    assert!(log.contains("build 5, with 2 runners, but at 4/s, in build 7, wait{"), "{log}");
    let csv = fs::read_to_string(page.with_extension("csv")).unwrap();
    let outcomes: Vec<_> = csv
        .lines()
        .filter_map(|line| line.rsplit(',').nth(1))
        .collect();
    assert_eq!(outcomes, ["load held", "yes", "yes", "yes", "no", "yes", "no", "no"]);
}
