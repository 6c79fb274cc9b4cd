//! Renders the page and the CSV from stored results, and reads their text.

use results::fixtures;
use serde_json::{Value, json};

use super::*;
use crate::history::{BuildRecord, PastRun};
use crate::output::history_csv;

const PAY: &str = "http_req_duration{scenario:pay}";

/// The run of a build with this number, in which the scenario `pay` took this long. It has these further fields.
fn night(number: u32, pay: u32, more: &Value) -> PastRun {
    let mut fields = json!({
        "subject": "Job load in shop", "stage": "main", "startAt": format!("2026-12-{:02}T02:00:00Z", number % 28 + 1),
        "exitCode": 0, "wanted": 2, "started": 2,
        "tested": {"pipeline": format!("https://ci/{number}/"), "commit": format!("c0ffee{number}")},
    });
    fields
        .as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    let metrics = json!({
        "http_reqs": {"count": 9000, "rate": 150},
        "http_req_failed": {"passes": 0, "fails": 9000, "value": 0},
        "http_req_duration": {"count": 9000, "med": 40, "p(95)": 80},
        PAY: {"count": 300, "med": pay, "p(95)": pay + 10, "thresholds": {"p(95)<900": pay >= 890}},
    });
    PastRun::read(fixtures::run(json!({"metrics": metrics, "tminus": fields}))).unwrap()
}

fn nights(times: &[u32]) -> Vec<PastRun> {
    times
        .iter()
        .zip(1..)
        .map(|(pay, number)| night(number, *pay, &json!({})))
        .collect()
}

fn stored(runs: Vec<PastRun>) -> StoredBuilds {
    StoredBuilds { runs, records: Vec::new() }
}

fn page_of(runs: Vec<PastRun>) -> String {
    render(&stored(runs))
}

fn csv_of(stored: &StoredBuilds) -> String {
    String::from_utf8(history_csv::render(stored).unwrap()).unwrap()
}

/// The text in the first element of this kind, with `|` after each cell, and a line for each row or item.
fn text_in(page: &str, element: &str) -> String {
    let (_, from_start) = page.split_once(&format!("<{element}")).unwrap();
    let (content, _) = from_start.split_once(&format!("</{element}>")).unwrap();
    let marked = content
        .replace("</td>", "|")
        .replace("</th>", "|")
        .replace("</tr>", "\n")
        .replace("</li>", "\n");
    marked
        .split('<')
        .filter_map(|tag| Some(tag.split_once('>')?.1))
        .collect()
}

/// Of a build that ended on this day.
fn record(day: u32, exit_code: u8, verdict: &str, runs: &[PastRun]) -> BuildRecord {
    BuildRecord {
        subject: "Job load in shop".to_owned(),
        ended_at: format!("2026-12-{day:02}T03:00:00Z").parse().unwrap(),
        exit_code,
        verdict: verdict.to_owned(),
        runs: runs
            .iter()
            .filter_map(|run| run.file.tminus.run_id())
            .collect(),
        ..BuildRecord::default()
    }
}

#[test]
fn the_page_says_which_scenario_slowed_down_and_since_which_build() {
    let mut runs = nights(&[110, 112, 108]);
    let worse = json!([{"metric": PAY, "method": "p(95)", "meaning": "worse"}]);
    runs.push(night(4, 800, &json!({"amber": true, "verdict": "passed, but slower", "change": "worse", "baseline": worse})));
    runs.extend([night(5, 400, &json!({})), night(6, 950, &json!({"exitCode": 99}))]);
    let records = vec![record(9, 75, "not enough runners were ready", &[])];
    let stored = StoredBuilds { runs, records };
    let page = render(&stored);
    let texts = [text_in(&page, "header"), text_in(&page, "table"), csv_of(&stored)];
    insta::assert_snapshot!(texts.join("\n"));
    assert!(page.contains(r#"<mark class="worse" title="worse">810ms</mark>"#), "{page}");
    assert!(page.find("<table").unwrap() < page.find("<svg").unwrap());
}

#[test]
fn only_a_value_that_changed_has_a_chart_with_its_threshold() {
    let page = page_of(nights(&[300, 310, 500]));
    assert_eq!(page.matches("<svg").count(), 1);
    assert!(
        text_in(&page, "figure")
            .starts_with("p(95) of http_req_duration{scenario:pay} p(95)&lt;900"),
        "{page}"
    );
    assert!(page.contains(r#"<g class="limit bad"><line x1="0.00%" x2="100.00%""#), "{page}");
    assert!(page.contains("<h2>requests</h2>: 150/s in 3 builds"), "{page}");
    assert!(!page_of(nights(&[300, 310, 305])).contains("<svg"));
}

#[test]
fn what_a_chart_cuts_off_shows_its_value() {
    let page = page_of(nights(&[9, 9, 9, 9, 3170, 1090, 9, 9]));
    for label in ["↑ 3.18s", "↑ 1.1s"] {
        assert!(page.contains(&format!(">{label}</text>")), "{label}: {page}");
    }
    assert!(page.contains("p(95)&lt;900, beyond the scale"), "{page}");
    assert!(page.contains(r#"<g class="limit bad"></g>"#), "{page}");
    assert!(page.contains("<title>build 5, 6 Dec 02:00: 3.18s</title>"), "{page}");
}

#[test]
fn a_heading_is_short_and_has_the_whole_name_as_its_title() {
    let page = page_of(nights(&[9]));
    let heading = format!(r#"<th title="p(95) of {PAY}"><span>pay p(95)</span></th>"#);
    assert!(page.contains(&heading), "{page}");
}

#[test]
fn a_remark_says_each_thing_once_and_a_long_one_is_folded() {
    let short_of_cpu = |subject: &str, script: &str| {
        night(
            1,
            90,
            &json!({"subject": subject, "tested": {"scripts": [script]}, "shortOfCpu": true}),
        )
    };
    let runs = vec![
        short_of_cpu("Job load in shop", "shop.js"),
        short_of_cpu("Job load, test 2, cart.js in shop", "cart.js"),
    ];
    let long = "a reason ".repeat(20);
    for (verdict, remarks) in [
        ("late", "<span>shop.js and cart.js: short of CPU · late</span>"),
        ("a runner was short of CPU", "<span>a runner was short of CPU</span>"),
        (&long, "<details><summary>shop.js and cart.js: short of CPU · a reason"),
    ] {
        let records = vec![record(2, 78, verdict, &runs)];
        let page = render(&StoredBuilds { runs: runs.clone(), records });
        assert!(page.contains(&format!(r#"<td class="remarks">{remarks}"#)), "{page}");
    }
}

#[test]
fn a_build_that_missed_a_threshold_has_not_only_failed_the_gate() {
    let page =
        page_of(vec![night(1, 950, &json!({"exitCode": 99, "baseline": [{"fails": true}]}))]);
    assert!(text_in(&page, "h1").ends_with("last build failed"), "{page}");
}

#[test]
fn a_row_says_what_the_build_said() {
    let lost = json!([{"lateness": 1, "exitCode": 0}, {"lateness": 1}]);
    let of_build = |link: &str| json!([{"startAt": "2026-12-01T03:00:00Z", "pipeline": link}]);
    for (fields, verdict, end) in [
        (json!({"verdict": "all is well"}), "passed", "2"),
        (
            json!({"amber": true, "verdict": "nothing finished"}),
            "passed with warnings",
            "2|nothing finished",
        ),
        (json!({"exitCode": 99}), "failed", "2"),
        (json!({"exitCode": 99, "baseline": [{"fails": true}]}), "failed the gate", "2"),
        (json!({"exitCode": 78, "runners": lost}), "failed (incomplete)", "2 (1 lost)"),
        (json!({"started": 1}), "passed", "1 of 2"),
        (json!({"stage": "warm-up"}), "only warmed up", "2"),
        (
            json!({"outOfPorts": true, "shortOfCpu": true}),
            "passed",
            "2|short of CPU and ports",
        ),
        (
            json!({"change": "better", "baselineRuns": of_build("https://ci/41/")}),
            "passed",
            "2|better than build 41",
        ),
        (
            json!({"change": "worse", "baselineRuns": of_build("https://ci/1/")}),
            "passed",
            "2|worse than the run of 1 Dec 03:00",
        ),
        (
            json!({"change": "mixed", "baselineRuns": [{}, {}]}),
            "passed",
            "2|better and worse than the median of 2 runs",
        ),
        (json!({"tested": {"historyName": "nightly"}}), "passed", "2|load"),
    ] {
        let page = page_of(vec![night(1, 90, &fields)]);
        let table = text_in(&page, "table");
        let numbers = if verdict == "only warmed up" { "" } else { "100ms|0%|150/s|80ms|" };
        assert!(table.ends_with(&format!("|{verdict}|{numbers}{end}|\n")), "{fields}: {table}");
        assert!(text_in(&page, "h1").ends_with(&format!("last build {verdict}")), "{fields}");
    }
}

#[test]
fn a_suite_is_one_row_with_its_own_verdict_and_columns_for_each_test() {
    let test = |subject: &str, script: &str| {
        night(1, 90, &json!({"subject": subject, "tested": {"scripts": [script]}}))
    };
    let warm_up = night(0, 90, &json!({"stage": "warm-up"}));
    let runs = vec![
        warm_up,
        test("Job load in shop", "shop.js"),
        test("Job load, test 2, cart.js in shop", "cart.js"),
    ];
    let records = vec![record(2, 78, "ran only 2 of 3 tests", &runs)];
    let page = render(&StoredBuilds { runs, records });
    let header = text_in(&page, "header");
    assert!(
        header.starts_with("Job load in shop last build failed (incomplete)ran only 2 of 3 tests"),
        "{header}"
    );
    let table = text_in(&page, "table");
    let failures: Vec<_> = table
        .split('|')
        .filter_map(|heading| heading.strip_suffix(" failed requests"))
        .collect();
    assert_eq!((table.lines().count(), failures), (2, vec!["shop.js", "cart.js"]), "{table}");
}

#[test]
fn a_change_names_a_lack_of_ports_in_both_its_runs() {
    let ports = json!({"outOfPorts": true, "shortOfCpu": true});
    for (before, after, expected) in [
        (&json!({}), &ports, "short of ports in this run,"),
        (&ports, &json!({}), "short of ports in the run before,"),
        (&ports, &ports, "short of ports in this run and the one before,"),
    ] {
        let page = page_of(vec![night(1, 9, &json!({})), night(2, 9, before), night(3, 90, after)]);
        assert!(text_in(&page, "ul").contains(&format!("A runner was {expected}")), "{page}");
    }
}

#[test]
fn a_lack_of_cpu_is_said_once_at_the_top_and_in_each_row() {
    for (first_starved, which) in [(8, "(build 8, build 9)"), (2, "(8 of 9 builds)")] {
        let times = [100, 100, 100, 200, 200, 200, 400, 400, 400].into_iter();
        let runs = times.zip(1..).map(|(pay, number)| {
            night(number, pay, &json!({"shortOfCpu": number >= first_starved}))
        });
        let page = page_of(runs.collect());
        let header = text_in(&page, "header");
        assert!(header.contains(&format!("short of CPU {which}")), "{header}");
        assert_eq!((header.matches("CPU").count(), header.matches("Since").count()), (1, 2));
        let rows = text_in(&page, "table").matches("short of CPU").count();
        assert_eq!(rows, 10 - first_starved as usize);
    }
}

#[test]
fn another_mode_is_another_plan() {
    let page = page_of(vec![
        night(1, 9, &json!({})),
        night(2, 9, &json!({})),
        night(3, 90, &json!({"startOnly": true})),
    ]);
    assert!(!text_in(&page, "header").contains("Since"), "{page}");
    assert!(
        text_in(&page, "table").contains("plan changed (default mode → --start-only)"),
        "{page}"
    );
}

#[test]
fn a_note_is_in_its_row_beside_its_change_and_at_the_end_of_the_csv() {
    let mut runs = nights(&[100, 100, 100]);
    runs.push(night(4, 300, &json!({"tested": {"note": "pool 50 → 5"}})));
    let refused = BuildRecord { note: Some("no pods".to_owned()), ..record(9, 75, "late", &[]) };
    let stored = StoredBuilds { runs, records: vec![refused] };
    let page = render(&stored);
    assert!(text_in(&page, "li").ends_with(". Note: pool 50 → 5."), "{page}");
    let table = text_in(&page, "table");
    assert!(table.contains("|pool 50 → 5|") && table.contains("|no pods"), "{table}");
    let csv = csv_of(&stored);
    let last_cells: Vec<_> = csv
        .lines()
        .filter_map(|line| line.rsplit(',').next())
        .collect();
    assert_eq!(last_cells, ["note", "", "", "", "pool 50 → 5", "no pods"]);
}

#[test]
fn a_loss_that_was_accepted_says_so() {
    for (times, accepting, metric, expected) in [
        (&[100, 100, 100, 200][..], 4, PAY, &[Some(".")][..]),
        (&[100, 100, 100, 200, 200, 200], 5, PAY, &[Some(" in build 5.")]),
        (&[100, 100, 100, 200, 200, 200], 5, "checks", &[None]),
        (&[100, 100, 100, 200, 200, 200, 400], 7, PAY, &[Some("."), None]),
    ] {
        let worse = json!([{"metric": metric, "method": "med", "meaning": "worse"}]);
        let mut runs = nights(times);
        let fields = json!({"acceptedChange": 0.1, "baseline": worse});
        runs[accepting - 1] = night(accepting as u32, times[accepting - 1], &fields);
        let page = page_of(runs);
        let changes = text_in(&page, "ul");
        let ends: Vec<_> = changes
            .lines()
            .map(|line| Some(line.split_once("The loss was accepted")?.1))
            .collect();
        assert_eq!(ends, expected, "{changes}");
        assert!(!page.contains("too early") && !page.contains("no lasting change"), "{page}");
    }
}

#[test]
fn a_loss_is_folded_only_after_it_was_undone() {
    for (levels, is_open) in [([100, 800, 550, 350, 200], true), ([100, 800, 400, 200, 100], false)]
    {
        let page = page_of(nights(levels.map(|pay| [pay; 3]).as_flattened()));
        let open = text_in(&page, "ul");
        assert_eq!(open.matches("fell").count(), 3, "{open}");
        assert_eq!(open.contains("Since build 4 "), is_open, "{open}");
        assert_eq!(page.contains("1 more change"), !is_open, "{page}");
    }
}

/// Each scenario has its median and its p(95), and a threshold on that.
fn pack(number: u32, script: &str, scenarios: &[(&str, u32, u32)]) -> PastRun {
    let mut metrics = json!({"http_req_duration": {"count": 9000, "med": 40, "p(95)": 80}});
    for (name, median, p95) in scenarios {
        metrics[format!("http_req_duration{{scenario:{name}}}")] =
            json!({"count": 300, "med": median, "p(95)": p95, "thresholds": {"p(95)<9000": false}});
    }
    let subject = match script {
        "shop.js" => "Job load in shop".to_owned(),
        _ => format!("Job load, test 2, {script} in shop"),
    };
    let fields = json!({
        "subject": subject, "stage": "main", "startAt": format!("2026-12-{number:02}T02:00:00Z"), "exitCode": 0,
        "tested": {"scripts": [script]},
    });
    PastRun::read(fixtures::run(json!({"metrics": metrics, "tminus": fields}))).unwrap()
}

#[test]
fn a_change_begins_with_the_test_that_moved_most() {
    let mut of_pack = Vec::new();
    let mut of_suite = Vec::new();
    for number in 1..=6 {
        let [browse, pay] = if number <= 3 {
            [("browse", 100, 110), ("pay", 100, 600)]
        } else {
            [("browse", 200, 220), ("pay", 500, 600)]
        };
        of_pack.push(pack(number, "shop.js", &[browse, pay]));
        of_suite.extend([pack(number, "shop.js", &[browse]), pack(number, "pay.js", &[pay])]);
    }
    for runs in [of_pack, of_suite] {
        let changes = text_in(&page_of(runs), "ul");
        let (_since, values) = changes.split_once(": ").unwrap();
        assert!(
            values.starts_with(&format!("median of {PAY} rose from 100ms to 500ms")),
            "{changes}"
        );
        assert!(values.contains("{scenario:browse} rose from 110ms to 220ms"), "{changes}");
    }
}

#[test]
fn the_page_has_the_last_60_builds_and_the_csv_has_all() {
    let stored = stored(nights(&[9; 70]));
    assert_eq!(text_in(&render(&stored), "table").lines().count(), 1 + 60);
    assert_eq!(csv_of(&stored).lines().count(), 1 + 70);
}

#[test]
fn only_web_addresses_are_links() {
    for (address, links) in [
        ("https://ci/\"><i>", 1),
        ("http://ci/7", 1),
        ("javascript:a()//https://", 0),
        ("//ci", 0),
    ] {
        let page = page_of(vec![night(1, 9, &json!({"tested": {"pipeline": address}}))]);
        assert_eq!(page.matches("<a ").count(), links, "{address}");
        assert!(!page.contains("<i>"), "{page}");
    }
}

#[test]
fn hostile_texts_stay_text() {
    // A formula, markup, an escape sequence and a change of direction, followed by a word that is far too long.
    let text = format!("=1+1</td>\"><script>\u{1b}[2J\u{202e}\n{}", "x".repeat(100_000));
    for fields in [
        json!({"verdict": text, "exitCode": 99}),
        json!({"subject": text}),
        json!({"subject": format!("Job {text} in shop"), "tested": {"historyName": "load"}}),
        json!({"stage": text}),
        json!({"tested": {"commit": text}}),
        json!({"tested": {"note": text}}),
    ] {
        let stored = stored(vec![night(1, 9, &fields)]);
        let page = render(&stored);
        assert!(page.contains("&lt;script&gt;") && !page.contains("<script"), "{page}");
        assert!(!page.contains(['\u{1b}', '\u{202e}']) && page.len() < 50_000, "{page}");
        let csv = csv_of(&stored);
        assert!(
            csv.contains("\"'=1+1") && !csv.contains("\"=1+1") && csv.lines().count() == 2,
            "{csv}"
        );
    }
}

#[test]
fn a_build_of_an_old_release_has_one_row_for_its_warm_up_and_its_tests() {
    let run = |number: u32, minute: u32, subject: &str, stage: &str| {
        let start = format!("2026-12-0{number}T02:0{minute}:00Z");
        night(
            number,
            90,
            &json!({"subject": subject, "stage": stage, "startAt": start, "tested": {}}),
        )
    };
    let mut runs = Vec::new();
    for number in 1..=2 {
        runs.push(run(number, 0, "Job load in shop", "warmup"));
        runs.push(run(number, 1, "Job load in shop", "main"));
        runs.push(run(number, 2, "Job load, test 2, cart.js in shop", "main"));
    }
    runs.push(run(3, 0, "Job load in shop", "main"));
    let csv = csv_of(&stored(runs));
    assert!(csv.lines().count() == 1 + 3 && !csv.contains("only warmed up"), "{csv}");
}

#[test]
fn a_loss_against_the_latest_run_names_that_build() {
    let mut runs = nights(&[400, 400, 400, 200]);
    let loss = json!([{"metric": PAY, "method": "med", "meaning": "worse", "latest": 200}]);
    runs.push(night(
        5,
        390,
        &json!({"change": "worse", "baseline": loss, "baselineRuns": [{}, {}, {}, {}]}),
    ));
    let table = text_in(&page_of(runs), "table");
    assert!(
        table.contains("worse than build 4") && !table.contains("median of 4"),
        "{table}"
    );
}

#[test]
fn only_its_row_says_that_a_plan_changed_and_a_loss_in_its_second_run_is_named() {
    let at_rate = |rate: u32| json!({"scenarios": [{"name": "a", "planned": 10 * rate, "plannedSeconds": 10}]});
    let light = |number| night(number, 90, &at_rate(38));
    let mut runs = vec![light(1), light(2), light(3), night(4, 300, &at_rate(57))];
    let page = page_of(runs.clone());
    let head = text_in(&page, "header");
    assert!(!head.contains("Since") && !head.contains("says nothing"), "{head}");
    assert!(
        head.contains("Between builds with the same plan, there is no lasting change"),
        "{head}"
    );
    assert!(page.contains("<span>plan changed (38 → 57 iterations/s)</span>"), "{page}");
    assert_eq!(page.matches(r#"<line class="change other""#).count(), 2, "{page}");

    runs.extend([light(5), night(6, 600, &at_rate(57))]);
    let changes = text_in(&page_of(runs), "ul");
    assert!(
        changes.starts_with("Since build 6 ") && changes.contains("310ms to 610ms"),
        "{changes}"
    );
}

#[test]
fn the_csv_keeps_its_columns_and_ends_with_capacity_and_with_what_thresholds_saw() {
    let runner = |share: f64, bytes: u64| json!({"cpu": {"share": share, "cpus": 1, "isLimit": true}, "memory": {"bytes": bytes}});
    let threshold = json!({
        "metric": "http_reqs", "expression": "rate>5", "missedIn": 0, "judgedIn": 2, "runners": 2,
        "values": {"lowest": 10.45, "highest": 10.55, "unit": "perSecond"},
    });
    let file = fixtures::run(json!({"tminus": {
        "subject": "a.js", "stage": "main", "startAt": "2026-12-01T02:00:00Z", "exitCode": 0, "startOnly": true,
        "totals": {"requests": 210, "requestsPerSecond": 21, "requestDuration": {}}, "runnerThresholds": [threshold],
        "peak": {"requestsPerSecond": 50, "failedShare": 0, "from": 0, "to": 10}, "load": {"planned": 200, "made": 190},
        "plan": [{"name": "a", "planned": 200, "plannedSeconds": 10}], "runners": [runner(0.2, 900), runner(0.4, 700)],
    }}));
    let stored = stored(vec![PastRun::read(file).unwrap()]);
    let csv = csv_of(&stored);
    let expected = [
        "runners,requests (per second),peak requests (per second),planned rate (per second),plan completed (%),\
         peak CPU (%),peak memory (bytes),judged rate of http_reqs (per second),note",
        ",21,50,20,95,40,900,10.45,",
    ];
    assert!(
        csv.lines()
            .zip(expected)
            .all(|(line, end)| line.ends_with(end)),
        "{csv}"
    );
    assert!(
        text_in(&render(&stored), "table").contains("passed|10.5/s|21/s|50/s|"),
        "{}",
        render(&stored)
    );
}

#[test]
fn a_median_that_failed_the_gate_lies_beside_its_p95_and_one_that_only_moved_has_no_column() {
    let failed = json!([{"metric": PAY, "method": "med", "meaning": "worse", "fails": true}]);
    for (fields, has_column) in
        [(json!({}), false), (json!({"exitCode": 99, "baseline": failed}), true)]
    {
        let mut runs = nights(&[100, 100, 100, 300, 300]);
        runs.push(night(6, 300, &fields));
        let stored = stored(runs);
        let table = text_in(&render(&stored), "table");
        assert_eq!(table.contains("|100ms|"), has_column);
        assert_eq!(table.contains("|pay p(95)|pay median|failed requests|"), has_column, "{table}");
        let end_of_csv = format!("p(95) of {PAY} (ms),median of {PAY} (ms),note");
        assert_eq!(csv_of(&stored).contains(&end_of_csv), has_column);
    }
}
