//! Renders the page and the CSV from stored results, and reads their text.

use results::fixtures;
use serde_json::{Value, json};

use super::*;
use crate::history::{BuildRecord, PastRun, load_tests};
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
        text_in(&page, "figure").starts_with("pay's p(95) p(95)&lt;900 median"),
        "{page}"
    );
    assert!(page.contains(r#"<g class="limit bad"><line x1="0.00%" x2="100.00%""#), "{page}");
    assert_eq!(["<circle", "<rect"].map(|point| page.matches(point).count()), [3, 3]);
    assert!(page.contains("<h2>requests</h2>: 150/s in 3 builds"), "{page}");
    let legend =
        r#"<p class="legend"><small><i class="change worse"></i>a loss began</small> </p>"#;
    assert!(page.contains(legend), "{page}");

    let steady = page_of(nights(&[300, 310, 305]));
    assert!(!steady.contains("<svg") && !steady.contains("a loss began"));
    assert!(
        steady.contains(": 310ms to 320ms in 3 builds; median: 300ms to 310ms<"),
        "{steady}"
    );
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
        let numbers = if verdict == "only warmed up" {
            ""
        } else {
            "100ms|90ms|0%|150/s|80ms|"
        };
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
        assert!(values.starts_with("pay's median rose from 100ms to 500ms"), "{changes}");
        assert!(values.contains("browse's p(95) rose from 110ms to 220ms"), "{changes}");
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
    let rise = "<span>From 38/s to 57/s, pay's p(95) rose from 100ms to 310ms</span>";
    assert!(page.contains(rise) && page.contains("</i>the plan changed<"), "{page}");
    assert_eq!(page.matches(r#"<line class="change other""#).count(), 2, "{page}");

    runs.extend([light(5), night(6, 600, &at_rate(57))]);
    let page = page_of(runs);
    assert!(page.contains("<span>plan changed (57 → 38 iterations/s)</span>"), "{page}");
    let changes = text_in(&page, "ul");
    assert!(
        changes.starts_with("Since build 6 ")
            && changes.contains("310ms to 610ms (+97% against build 4)"),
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
         peak CPU (%),peak memory (bytes),judged rate of http_reqs (per second),load held,note",
        ",21,50,20,95,40,900,10.45,only sent,",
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

/// A test with these metrics, whose comparison called these medians better or worse, the largest move first.
fn compared(number: u32, metrics: &Value, moved: &[(&str, &str)], more: &Value) -> PastRun {
    let rows = moved.iter().map(|(metric, meaning)| {
        json!({"metric": metric, "method": "med", "meaning": meaning, "before": [80, 80, 80], "fails": *meaning == "worse"})
    });
    let start = chrono::DateTime::from_timestamp(86_400 * i64::from(number), 0);
    let mut fields = json!({
        "subject": "shop.js", "stage": "main", "startAt": start, "exitCode": 0, "baseline": rows.collect::<Vec<_>>(),
    });
    fields
        .as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    PastRun::read(fixtures::run(json!({"metrics": metrics, "tminus": fields}))).unwrap()
}

fn limited(expression: &str) -> Value {
    json!({"count": 300, "med": 40, "p(95)": 90, "p(99)": 99, "thresholds": {expression: false}})
}

/// Those of the table of builds, after the verdict.
fn headings(page: &str) -> String {
    let (_loads, builds) = page.split_once(r#"aria-label="Builds""#).unwrap();
    text_in(builds, "thead")
        .trim_end()
        .replace("build, UTC|verdict|", "")
}

#[test]
fn each_test_has_its_median_beside_its_thresholds_value() {
    let named = "http_req_duration{name:pay}";
    for (metrics, expected) in [
        (json!({PAY: limited("p(95)>=0")}), "pay p(95)|pay median|".to_owned()),
        (json!({PAY: limited("med<500")}), "pay median|".to_owned()),
        (
            json!({"http_req_duration{group:::log in}": limited("p(95)<500")}),
            "log in p(95)|log in median|".to_owned(),
        ),
        (
            json!({"http_req_duration": limited("p(99)<500")}),
            "p(99)|median|p(95)|".to_owned(),
        ),
        (
            json!({PAY: limited("p(95)<500"), named: limited("p(99)<500")}),
            format!("p(99) of {named}|median of {named}|p(95) of {PAY}|median of {PAY}|"),
        ),
    ] {
        assert_eq!(headings(&page_of(vec![compared(1, &metrics, &[], &json!({}))])), expected);
    }
}

#[test]
fn of_over_20_tests_only_those_that_moved_have_a_median() {
    for (tests, medians) in [(20, 20), (21, 5)] {
        let names: Vec<_> = (0..tests)
            .map(|number| format!("http_req_duration{{scenario:s{number}}}"))
            .collect();
        let metrics = names
            .iter()
            .map(|name| (name, limited("p(95)<500")))
            .collect();
        let moved: Vec<_> = names[..5]
            .iter()
            .map(|name| (name.as_str(), "better"))
            .collect();
        let stored = stored(vec![compared(1, &metrics, &moved, &json!({}))]);
        assert_eq!(headings(&render(&stored)).matches(" median|").count(), medians);
        assert_eq!(csv_of(&stored).matches("median of ").count(), medians);
    }
}

#[test]
fn a_further_value_has_a_column_while_a_shown_build_moved_most_in_it() {
    let times = json!({"count": 300, "requests": 300, "med": 40, "p(95)": 90});
    let metrics = json!({"http_req_duration": times, "iteration_duration": times});
    let requests = ["GET d", "GET c", "GET b", "GET a"];
    let by_request: Value = requests
        .into_iter()
        .map(|name| (name, times.clone()))
        .collect();
    let of_requests = requests.map(|name| format!("http_req_duration{{name:{name}}}"));
    let [d, c, b, a] = of_requests.each_ref().map(String::as_str);
    let (total, iterations) = ("http_req_duration", "iteration_duration");
    for (moved, later_builds, expected) in [
        (vec![], 0, ""),
        (vec![(total, "better"), (iterations, "better")], 0, "median|"),
        (
            vec![(total, "worse"), (iterations, "worse"), (a, "worse"), (b, "better")],
            59,
            "GET a median|GET b median|",
        ),
        (vec![(a, "worse")], 60, ""),
        (
            vec![(d, "worse"), (c, "worse"), (b, "worse"), (a, "worse")],
            0,
            "GET b median|GET c median|GET d median|",
        ),
    ] {
        let run =
            |number, moved| compared(number, &metrics, moved, &json!({"byRequest": by_request}));
        let mut runs = vec![run(0, &moved)];
        runs.extend((1..=later_builds).map(|number| run(number, &[])));
        assert_eq!(headings(&page_of(runs)), format!("p(95)|{expected}"), "{moved:?}");
    }
}

#[test]
fn a_row_that_is_better_marks_and_names_its_gain() {
    let metrics =
        json!({PAY: limited("p(95)<500"), "http_req_duration": {"count": 900, "med": 30}});
    let moved = [("http_req_duration", "better"), (PAY, "better")];
    let page = page_of(vec![compared(1, &metrics, &moved, &json!({"change": "better"}))]);
    assert!(page.contains(r#"<mark class="better" title="better">40ms</mark>"#), "{page}");
    assert!(
        page.contains("better than earlier runs (pay's median fell from 80ms to 40ms)"),
        "{page}"
    );
}

#[test]
fn a_change_names_the_builds_whose_numbers_it_has() {
    for (times, expected) in [
        ([180, 184, 178, 320, 294, 288], "188ms to 330ms (+76% against build 3);"),
        ([90, 90, 90, 800, 190, 180], "100ms to 200ms (+100% from build 3 to build 5);"),
    ] {
        let changes = text_in(&page_of(nights(&times)), "ul");
        assert!(changes.starts_with("Since build 4 ") && changes.contains(expected), "{changes}");
    }
}

#[test]
fn a_rate_that_is_not_the_reports_says_so_only_on_the_page() {
    let scenarios =
        json!([{"name": "a", "planned": 9000, "completed": 9000, "plannedSeconds": 50, "end": 60}]);
    let stored = stored(vec![night(1, 90, &json!({"scenarios": scenarios}))]);
    let page = render(&stored);
    assert!(headings(&page).contains("|requests while sending|"), "{page}");
    assert!(page.contains("<h2>requests while sending</h2>: 180/s"), "{page}");
    assert!(csv_of(&stored).contains(",requests (per second),"));
}

#[test]
fn the_load_that_the_answer_names_shows_the_last_build_in_which_it_held() {
    let page = render(&load_tests::builds("32 32m 48 48m"));
    let table = text_in(&page, "tbody");
    assert!(
        table.starts_with("48/s  build 3|held in 1 of 2|148ms|2|\n32/s  build 2|"),
        "{table}"
    );
    assert!(page.contains(r#"<td class="verdict passed">held in 1 of 2<"#), "{page}");
    assert!(page.contains("<title>pay p(95) at 48/s: 148ms</title>"), "{page}");
    assert!(text_in(&page, "header").contains("in build 4, pay missed p(95)&lt;500 with 1.54s"));
}

#[test]
fn the_medians_and_the_outcome_follow_all_other_columns_of_the_csv() {
    let browse = "http_req_duration{scenario:browse}";
    let metrics = json!({PAY: limited("p(95)<500"), browse: limited("p(95)<500")});
    let other_metrics = json!({"http_req_duration": limited("p(95)>=0")});
    let csv = csv_of(&stored(vec![
        compared(
            1,
            &other_metrics,
            &[("http_req_duration", "worse")],
            &json!({"subject": "cart.js"}),
        ),
        compared(2, &metrics, &[(PAY, "worse")], &json!({})),
        compared(3, &metrics, &[], &json!({"shortfalls": ["hang"]})),
    ]));
    let last_headings = format!(
        ",median of {PAY} (ms),median of http_req_duration (ms),median of {browse} (ms),load held,note"
    );
    let ends = [last_headings.as_str(), ",,40,,only sent,", ",40,,40,yes,", ",40,,40,no,"];
    assert!(
        csv.lines().count() == 4 && csv.lines().zip(ends).all(|(line, end)| line.ends_with(end)),
        "{csv}"
    );
}
