//! A result shows each threshold's value, each metric and each failed check, in both modes.

use std::fs;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::{Local, Mode, test_in_both_modes};

test_in_both_modes!(each_threshold_shows_its_value_or_that_it_has_no_samples);
test_in_both_modes!(a_trend_has_the_count_of_all_runners_or_no_samples);
test_in_both_modes!(the_scripts_own_metrics_and_its_failed_checks_are_shown);
test_in_both_modes!(a_test_has_all_its_thresholds_in_the_result_or_is_refused_before_the_load);

/// Each runner adds its own number of milliseconds to `wait`: 103 in the first, and 105 in the second.
const SCRIPT: &str = "import http from 'k6/http'; import { Trend } from 'k6/metrics';
    const wait = new Trend('wait', true), items = new Trend('items');
    const scenario = { executor: 'per-vu-iterations', iterations: 3 };
    export const options = {
        scenarios: { browse: scenario, pay: scenario },
        thresholds: {
            'http_req_duration{scenario:browse}': ['p(95)>=0'], 'http_req_duration{scenario:pay}': ['p(95)>=0'],
            'wait{scenario:pay}': ['max<100'], items: ['avg<9'], 'http_req_failed{status:500}': ['rate==0'],
        },
    };
    export default () => { http.get(__ENV.TARGET); wait.add(103 + 2 * __ENV.TMINUS_INDEX); items.add(7); };
    export const handleSummary = (data) => ({ [`own-${__ENV.TMINUS_INDEX}.json`]: JSON.stringify(data) });";

fn run(mode: Mode) -> (Local, String) {
    let local = Local::with_latency(|_path| Duration::from_millis(20));
    fs::write(local.directory.path().join("a.js"), SCRIPT).unwrap();
    let options = mode.with("a.js --runners 2 --results out");
    let log = local.start(&[], &options).ends_with(99);
    (local, log)
}

fn read(local: &Local, path: &str) -> String {
    fs::read_to_string(local.directory.path().join(path)).unwrap()
}

fn each_threshold_shows_its_value_or_that_it_has_no_samples(mode: Mode) {
    let (local, log) = run(mode);
    let missed_by = mode.choose("105ms", "103–105ms");
    for (name, value) in [("✗ wait{scenario:pay} max<100", missed_by), ("✓ items avg<9", " 7")]
    {
        let row = log.lines().find_map(|line| line.strip_prefix(name));
        assert!(row.is_some_and(|cells| cells.contains(value)), "{name}: {log}");
    }
    assert!(
        log.contains("\n✓ http_req_failed{status:500} rate==0") && log.contains("no samples"),
        "{log}"
    );
    for path in ["out/summary.md", "out/report.html", "out/junit.xml"] {
        assert!(read(&local, path).contains(missed_by), "{path}");
    }
}

fn a_trend_has_the_count_of_all_runners_or_no_samples(mode: Mode) {
    let local = Local::default();
    let code = "import { Trend } from 'k6/metrics'; const order = new Trend('order');
        export const options = {
            iterations: 17, summaryTrendStats: ['max', 'count'],
            thresholds: { order: ['max<1'], 'order{scenario:renamed}': ['max<1'] },
        };
        export default () => { order.add(0); };";
    fs::write(local.directory.path().join("a.js"), code).unwrap();
    let log = local
        .start(&[], &mode.with("a.js --runners 3"))
        .ends_with(0);
    let row = log.lines().find(|line| line.starts_with("    order..."));
    assert!(row.is_some_and(|cells| cells.ends_with(" 51")), "{log}");
    let verdict = log.lines().last().unwrap();
    assert!(verdict.ends_with("but order{scenario:renamed} has no samples"), "{log}");
}

#[test]
fn with_start_only_the_values_are_those_of_each_k6() {
    let (local, log) = run(Mode::StartOnly);
    let json = |path: &str| serde_json::from_str::<Value>(&read(&local, path)).unwrap();
    let result = json("out/summary.json");
    let thresholds = result["tminus"]["runnerThresholds"].as_array().unwrap();
    for metric in ["http_req_duration{scenario:browse}", "http_req_duration{scenario:pay}"] {
        let mut of_runners = ["own-0.json", "own-1.json"].map(|path| {
            json(path)["metrics"][metric]["values"]["p(95)"]
                .as_f64()
                .unwrap()
        });
        of_runners.sort_by(f64::total_cmp);
        let threshold = thresholds
            .iter()
            .find(|threshold| threshold["metric"] == metric)
            .unwrap();
        let shown = ["lowest", "highest"].map(|key| threshold["values"][key].as_f64().unwrap());
        // JSON can change a number's last digit.
        let is_equal = |(own, shown): (&f64, f64)| (own - shown).abs() < 1e-6;
        assert!(of_runners.iter().zip(shown).all(is_equal), "{metric}: {of_runners:?}: {log}");
    }
}

#[test]
fn a_percentile_close_to_its_limit_is_judged_by_exact_counts() {
    // The skipped second has other values, and setup() adds one. Of the rest, the p(95) is 500.02 with or without it.
    let script = "import { sleep } from 'k6'; import { Trend } from 'k6/metrics';
        const page = new Trend('page');
        export const options = { thresholds: { page: ['p(95)<500.01', 'p(95)<500.03'] } };
        export const setup = () => { page.add(1); };
        export default () => {
            if (__ENV.SKIPS) { for (let i = 0; i < 5000; i++) page.add(1); sleep(4); }
            for (let i = 0; i < 10000; i++) page.add(Math.abs(i - 9500) < 3 ? 500.02 : i / 19);
        };";
    for options in ["", "SKIPS=1 --skip-first 3s"] {
        let local = Local::default();
        fs::write(local.directory.path().join("a.js"), script).unwrap();
        let log = local
            .start(&[], &format!("a.js --runners 2 {options}"))
            .ends_with(99);
        assert!(
            log.contains("✗ page p(95)<500.01") && log.contains("✓ page p(95)<500.03"),
            "{log}"
        );
        let result: Value = serde_json::from_str(&read(&local, "out/summary.json")).unwrap();
        let shown = result["metrics"]["page"]["p(95)"].as_f64().unwrap();
        assert!((500.01..500.03).contains(&shown), "{shown}");
    }
}

fn a_test_has_all_its_thresholds_in_the_result_or_is_refused_before_the_load(mode: Mode) {
    let script = "import http from 'k6/http'; import { Trend } from 'k6/metrics';
        const took = new Trend('took'), thresholds = {};
        const page = (number) => `GET /api/v2/customers/orders/by-region/${number % 50}`;
        for (let i = 0; i < __ENV.COUNT; i++) thresholds[`took{page:${page(i)}}`] = [...thresholds[`took{page:${page(i)}}`] || [], `max<${500 + i}`];
        export const options = { thresholds };
        export default () => { http.get(__ENV.TARGET); for (let i = 0; i < 50; i++) took.add(7, { page: page(i) }); };";
    for (count, code, says) in [(1000, 0, "✓ took{page:"), (1001, 64, "at most 1000 thresholds")]
    {
        let local = Local::default();
        fs::write(local.directory.path().join("a.js"), script).unwrap();
        let options = mode.with(&format!("a.js --runners 2 COUNT={count}"));
        let log = local.start(&[], &options).ends_with(code);
        assert!(log.contains(says), "{log}");
        assert_eq!(local.target.all_requests().is_empty(), code == 64);
        if code == 0 {
            let result: Value = serde_json::from_str(&read(&local, "out/summary.json")).unwrap();
            let thresholds = &result["tminus"][mode.choose("thresholds", "runnerThresholds")];
            assert_eq!(thresholds.as_array().unwrap().len(), count);
        }
    }
}

/// Each runner places 5 orders, which take 613 ms in the first runner and 615 ms in the second.
const OWN_METRICS: &str = "import http from 'k6/http'; import { check, group } from 'k6';
    import { Counter, Gauge, Trend } from 'k6/metrics';
    const orders = new Counter('orders'), backlog = new Gauge('backlog');
    const pay = new Trend('pay', true), ship = new Trend('ship', true);
    export const options = {
        iterations: 5,
        thresholds: {
            orders: ['count>0'], backlog: ['value<9'], pay: ['p(50)<900', 'p(99)<900'],
            'http_req_duration{expected_response:true}': ['p(95)<60000'],
        },
    };
    export default () => {
        http.get(__ENV.TARGET);
        orders.add(1); backlog.add(5 * __ENV.TMINUS_INDEX); pay.add(613 + 2 * __ENV.TMINUS_INDEX); ship.add(777);
        group('cart', () => { check(__ITER, { 'order is paid': (number) => number > 0, 'is number': () => true }); });
    };";

fn run_own_metrics(mode: Mode, options: &str) -> (Local, String) {
    let local = Local::default();
    fs::write(local.directory.path().join("a.js"), OWN_METRICS).unwrap();
    let log = local
        .start(&[], &mode.with(&format!("a.js --runners 2 {options}")))
        .ends_with(0);
    (local, log)
}

/// Whether a line of the log begins with these words, apart from a name's dots.
fn has_row(log: &str, words: &str) -> bool {
    let plain = |line: &str| {
        line.replace("..", " ")
            .split_whitespace()
            .filter(|word| !matches!(*word, "." | ".:" | ":"))
            .collect::<Vec<_>>()
            .join(" ")
    };
    log.lines().any(|line| plain(line).starts_with(words))
}

fn the_scripts_own_metrics_and_its_failed_checks_are_shown(mode: Mode) {
    let (local, log) = run_own_metrics(mode, "--results out");
    for row in ["orders 10 ", "ship 777ms", "✗ cart › order is paid 80.00% 2 10"] {
        assert!(has_row(&log, row), "{row}: {log}");
    }
    assert!(log.contains("✓ http_req_duration{expected_response:true} "), "{log}");
    assert!(read(&local, "out/summary.md").contains("order is paid"));
    assert!(read(&local, "out/report.html").contains(">ship<"));
}

#[test]
fn with_start_only_a_row_has_the_range_of_the_runners_and_their_sum() {
    let (_local, log) = run_own_metrics(Mode::StartOnly, "");
    for row in [
        "THRESHOLDS each runner all runners",
        "✓ orders count>0 5 10",
        "✓ backlog value<9 0–5",
        "✓ pay p(50)<900 613–615ms",
    ] {
        assert!(has_row(&log, row), "{row}: {log}");
    }
    assert_eq!(log.matches("held in 2 of 2 runners").count(), 1, "{log}");
    assert_eq!(
        log.matches("add p(99) to the script's summaryTrendStats")
            .count(),
        1,
        "{log}"
    );
}

#[test]
fn with_start_only_a_result_that_is_kept_has_the_count_of_each_trend() {
    let script = "export const options = {
            iterations: 3, summaryTrendStats: ['max'], thresholds: { iteration_duration: ['p(75)<60000'] },
        };
        export default () => {};
        export const handleSummary = (data) => ({ stdout: `columns: ${data.options.summaryTrendStats}.\n` });";
    let added = "count,p(99),avg,min,med,p(90),p(95),p(75)";
    for (options, columns) in [
        ("", "max".to_owned()),
        ("--results out", format!("max,{added}")),
        ("--history all K6_SUMMARY_TREND_STATS=p(1),max", format!("p(1),max,{added}")),
    ] {
        let local = Local::default();
        fs::write(local.directory.path().join("a.js"), script).unwrap();
        let log = local
            .start(&[], &format!("a.js --start-only {options}"))
            .ends_with(0);
        assert!(log.contains(&format!("columns: {columns}.")), "{options}: {log}");
        let result: Value = serde_json::from_str(&read(&local, "out/summary.json")).unwrap();
        let ranges = &result["tminus"]["runnerMetrics"]["iteration_duration"]["ranges"];
        let count = columns.contains("count").then_some(3.0);
        assert_eq!(ranges["count"]["lowest"].as_f64(), count, "{options}");
    }
}
