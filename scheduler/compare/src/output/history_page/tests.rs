//! Renders the page and the CSV from stored results, and reads their text.

use crate::history::{BuildRecord, PastRun};
use results::{RunId, fixtures};
use serde_json::{Value, json};

use super::*;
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
    PastRun::read(fixtures::file(json!({"metrics": metrics, "tminus": fields}))).unwrap()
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
            .filter_map(|run| RunId::from_file(&run.file))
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
fn a_change_names_the_shortages_of_both_its_runs() {
    let cpu = json!({"shortOfCpu": true});
    for (before, after, expected) in [
        (&json!({}), &cpu, "short of CPU in this run,"),
        (&cpu, &json!({}), "short of CPU in the run before,"),
        (&cpu, &cpu, "short of CPU in this run and the one before,"),
    ] {
        let page = page_of(vec![night(1, 9, &json!({})), night(2, 9, before), night(3, 90, after)]);
        assert!(text_in(&page, "ul").contains(&format!("A runner was {expected}")), "{page}");
    }
}

#[test]
fn another_mode_is_another_plan() {
    let page = page_of(vec![
        night(1, 9, &json!({})),
        night(2, 9, &json!({})),
        night(3, 90, &json!({"startOnly": true})),
    ]);
    let changes = text_in(&page, "ul");
    assert!(changes.contains("the plan changed") && !changes.contains("rose"), "{changes}");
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
fn a_changed_plan_says_what_changed_and_excuses_no_loss_at_its_own_load() {
    let plan = |rate: u32| json!([{"name": "a", "planned": 10 * rate, "plannedSeconds": 10}]);
    let light = |number| night(number, 90, &json!({"scenarios": plan(38)}));
    let mut runs =
        vec![light(1), light(2), light(3), night(4, 90, &json!({"scenarios": plan(57)}))];
    let head = text_in(&page_of(runs.clone()), "header");
    assert!(head.contains("(38 → 57 iterations/s), so a jump says nothing"), "{head}");
    assert!(head.contains("Apart from the plan, nothing has changed for good"), "{head}");

    let earlier = json!([{"startAt": "2026-12-05T02:00:00Z", "pipeline": "https://ci/4/"}]);
    runs.extend([
        light(5),
        night(
            6,
            180,
            &json!({"scenarios": plan(57), "change": "worse", "baselineRuns": earlier}),
        ),
    ]);
    let head = text_in(&page_of(runs), "header");
    assert!(
        head.contains("the run was worse than build 4") && !head.contains("says nothing"),
        "{head}"
    );
}

#[test]
fn the_csv_keeps_its_columns_and_ends_with_capacity_and_with_what_thresholds_saw() {
    let runner = |share: f64, bytes: u64| json!({"cpu": {"share": share, "cpus": 1, "isLimit": true}, "memory": {"bytes": bytes}});
    let threshold = json!({
        "metric": "http_reqs", "expression": "rate>5", "missedIn": 0, "judgedIn": 2, "runners": 2,
        "values": {"lowest": 10.45, "highest": 10.55, "unit": "perSecond"},
    });
    let file = fixtures::file(json!({"tminus": {
        "subject": "a.js", "stage": "main", "startAt": "2026-12-01T02:00:00Z", "exitCode": 0, "startOnly": true,
        "totals": {"requests": 210, "requestsPerSecond": 21, "requestDuration": {}}, "runnerThresholds": [threshold],
        "peak": {"requestsPerSecond": 50, "failedShare": 0, "from": 0, "to": 10}, "load": {"planned": 200, "made": 190},
        "plan": [{"name": "a", "planned": 200, "plannedSeconds": 10}], "runners": [runner(0.2, 900), runner(0.4, 700)],
    }}));
    let stored = stored(vec![PastRun::read(file.for_comparison()).unwrap()]);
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
fn a_value_that_failed_the_gate_has_a_column_and_a_median_that_only_moved_has_none() {
    let failed = json!([{"metric": PAY, "method": "med", "meaning": "worse", "fails": true}]);
    for (fields, has_column) in
        [(json!({}), false), (json!({"exitCode": 99, "baseline": failed}), true)]
    {
        let mut runs = nights(&[100, 100, 100, 300, 300]);
        runs.push(night(6, 300, &fields));
        assert_eq!(text_in(&page_of(runs), "table").contains("|100ms|"), has_column);
    }
}
