//! What a result shows in place of measurements, with `--start-only`: how each runner started and ended, and what its
//! k6 has counted.

use std::collections::BTreeSet;

use program::units::{self, percent_text, short_duration_text};
use protocol::{Attempts, Condition, Emptiness, TotalCounts};
use record::{Peak, RunnerRow, RunnerThreshold, StageTotals};
use results::{Counted, LoadOverTime, Summary};
use screen::LongNames;
use screen::Need::{Essential, Spare, Usual};

use super::key_metrics::KeyMetric;
use super::table_builder::TableBuilder;
use super::{REMARK_COLUMN, Row, Table};
use crate::wording::common::marks::{FAILED, PASSED, UNDECIDED};
use crate::wording::common::request_names::public_metric;
use crate::wording::load::counted_text::{failed_share_text, rough_rate_text};
use crate::wording::load::totals_text::{
    count_text, duration_range_text, per_second_text, runner_values_text, value_text,
};

/// The HTML report shows all.
const RUNNERS_IN_LOG: usize = 10;

/// The key numbers that are known of all runners.
pub fn counted_metrics(counted: &Counted) -> Vec<KeyMetric> {
    let peak = counted.whole_load().and_then(LoadOverTime::peak);
    let sum = counted.whole_totals();
    let counts = sum.map_or_default(|sum| sum.counts);
    let numbers = [
        ("Peak requests/s", peak.map(peak_text)),
        ("Requests", counts.requests.map(count_text)),
        ("Failed requests", share_text(counts.failed_requests, counts.requests)),
        ("Failed checks", share_text(counts.failed_checks, counts.checks)),
        ("Iterations", counts.iterations.map(count_text)),
        ("p(95) of the runners", sum.map(p95_range_text).filter(|text| !text.is_empty())),
    ];
    numbers
        .into_iter()
        .filter_map(|(name, text)| {
            Some(KeyMetric { name, text: text?, has_failed: false, is_in_k6: false })
        })
        .collect()
}

/// `72,000`, or `180 (97.20% failed)`
fn peak_text(peak: Peak) -> String {
    let rate = rough_rate_text(peak.requests_per_second);
    match failed_share_text(peak) {
        Some(share) => format!("{rate} ({share} failed)"),
        None => rate,
    }
}

fn share_text(failed: Option<u64>, all: Option<u64>) -> Option<String> {
    Attempts { requests: all?, failed: failed? }
        .failed_share()
        .map(percent_text)
}

pub fn thresholds_table(counted: &Counted) -> Table {
    let rows = counted.thresholds.iter().map(threshold_row).collect();
    let table = Table::new("Thresholds", &["each runner", "all runners", REMARK_COLUMN], rows);
    Table {
        long_names: LongNames::KeepWords,
        caption: held_text(&counted.thresholds),
        conclusion: missing_statistics_text(&counted.thresholds),
        ..table
    }
    .with_rows_in_log(usize::MAX)
    .without_columns_of(&[""])
}

fn threshold_row(threshold: &RunnerThreshold) -> Row {
    let mark = if threshold.is_missed() {
        FAILED
    } else if threshold.doubt.is_some() {
        UNDECIDED
    } else {
        PASSED
    };
    let values = threshold.values.as_ref();
    let total = values.and_then(|values| Some(value_text(values.total?, values.unit)));
    let remark = (!has_simply_held(threshold)).then(|| threshold_text(threshold));
    let cells = [Some(threshold.name()), values.map(runner_values_text), total, remark];
    Row {
        public_name: Some(public_metric(&threshold.name())),
        ..Row::new(mark, cells.map(Option::unwrap_or_default).into())
    }
}

/// Whether it had samples, and held in all runners of its script.
fn has_simply_held(threshold: &RunnerThreshold) -> bool {
    !threshold.is_missed()
        && threshold.emptiness.is_none()
        && threshold.judged_in == threshold.runners
}

/// Says once what the rows without a remark have in common. None if there are no thresholds.
fn held_text(thresholds: &[RunnerThreshold]) -> Option<String> {
    let first = thresholds.first()?;
    let judging = "Each k6 judges its own value";
    let runners = if first.script.is_some() {
        "all runners of their scripts".to_owned()
    } else {
        format!("{} of {}", first.runners, units::counted(first.runners, "runner"))
    };
    let held = thresholds
        .iter()
        .filter(|threshold| has_simply_held(threshold))
        .count();
    Some(if held == 0 {
        format!("{judging}.")
    } else if held == thresholds.len() {
        format!("{judging}. All held in {runners}.")
    } else {
        format!("{judging}. Those without a remark held in {runners}.")
    })
}

/// None if k6 has exported the statistic of each threshold.
fn missing_statistics_text(thresholds: &[RunnerThreshold]) -> Option<String> {
    let statistics: BTreeSet<_> = thresholds
        .iter()
        .filter(|threshold| threshold.lacks_statistic)
        .filter_map(|threshold| Some(Condition::parse(&threshold.expression)?.statistic))
        .collect();
    let names: Vec<_> = statistics.into_iter().collect();
    (!names.is_empty()).then(|| {
        format!(
            "To see the missing values, add {} to the script's summaryTrendStats.",
            names.join(", ")
        )
    })
}

/// `missed in 1 of 4 runners`, or `held in 3 of 3 runners, 1 unknown`
pub fn threshold_text(threshold: &RunnerThreshold) -> String {
    let RunnerThreshold { missed_in, judged_in, .. } = *threshold;
    let runners = units::counted(judged_in, "runner");
    let known = if missed_in > 0 {
        format!("missed in {missed_in} of {runners}")
    } else if threshold.missed_by_sum {
        format!("missed by the sum of {runners}")
    } else {
        match (threshold.emptiness, threshold.doubt) {
            (Some(Emptiness::NoSamples), _) => format!("no samples in {runners}"),
            (Some(Emptiness::OnlyZeros), Some(_)) => format!("only zeros in {runners}"),
            (Some(Emptiness::OnlyZeros), None) => format!("no samples above 0 in {runners}"),
            (None, _) => format!("held in {judged_in} of {runners}"),
        }
    };
    match threshold.runners.saturating_sub(threshold.judged_in) {
        0 => known,
        unknown => format!("{known}, {unknown} unknown"),
    }
}

pub fn runners_table(summary: &Summary, counted: &Counted) -> Table {
    let mut runners: Vec<_> = summary.runners.iter().collect();
    if runners.len() > RUNNERS_IN_LOG {
        runners.sort_by(|a, b| a.compare_load(b));
    }
    runners.sort_by_key(|runner| !runner.has_problem);
    let mut table = TableBuilder::new("Runners", &runners, |runner| {
        Row::named(if runner.has_problem { FAILED } else { "" }, runner.runner.to_string())
    });
    let sum = counted.totals.as_ref();
    if let Some(sum) = sum {
        table.add_total(sum_name(sum, counted.runners_without_totals()));
    }
    table.column("resumed", Usual, |runner| runner.resumed.map(short_duration_text));
    table.column("clock error", Spare, |runner| runner.clock_error.map(short_duration_text));
    add_count_columns(&mut table, sum.map_or_default(|sum| sum.counts));
    table.column_with_total("p(95)", Essential, |runner| p95_text(runner), sum.map(p95_range_text));
    table.column("exit", Essential, |runner| exit_text(runner));
    Table {
        conclusion: (summary.started > 0).then(|| conclusion(counted)),
        command: counted.command_for_log.clone(),
        ..table.build()
    }
    .with_rows_in_log(RUNNERS_IN_LOG)
    .without_columns_of(&[""])
}

fn sum_name(sum: &StageTotals, lacking_runners: usize) -> String {
    match lacking_runners {
        0 => "all".to_owned(),
        lacking => format!("only {} of {}", sum.runners, sum.runners + lacking),
    }
}

fn add_count_columns(table: &mut TableBuilder<&RunnerRow>, all: TotalCounts) {
    let mut column = |heading: &str, cell: fn(TotalCounts) -> Option<String>| {
        let own_cell = |runner: &&RunnerRow| cell(runner.totals.as_ref()?.counts);
        table.column_with_total(heading, Essential, own_cell, cell(all));
    };
    if all.requests.is_some() {
        column("requests", |counts| counts.requests.map(count_text));
        column("avg/s", |counts| counts.requests_per_second.map(per_second_text));
    } else {
        column("iterations", |counts| counts.iterations.map(count_text));
        column("avg/s", |counts| counts.iterations_per_second.map(per_second_text));
    }
    column("failed", |counts| share_text(counts.failed_requests, counts.requests));
    // A test of WebSockets or gRPC may have no HTTP request but its login.
    if all
        .requests
        .zip(all.iterations)
        .is_some_and(|(requests, iterations)| iterations > requests)
    {
        column("iterations", |counts| counts.iterations.map(count_text));
    }
    if all.dropped_iterations != Some(0) {
        column("dropped", |counts| counts.dropped_iterations.map(count_text));
    }
}

fn p95_text(runner: &RunnerRow) -> Option<String> {
    let p95 = runner.totals.as_ref()?.request_duration.get("p(95)")?;
    Some(short_duration_text(*p95))
}

fn exit_text(runner: &RunnerRow) -> String {
    match runner.exit_code {
        Some(code) => code.to_string(),
        None if runner.has_started => runner.status.clone(),
        None if runner.may_have_bypassed_agent => "unknown".to_owned(),
        None => "did not start".to_owned(),
    }
}

/// Empty if k6's summary lacks that percentile.
pub fn p95_range_text(sum: &StageTotals) -> String {
    sum.request_duration
        .get("p(95)")
        .map_or_default(duration_range_text)
}

fn conclusion(counted: &Counted) -> String {
    let source = match &counted.totals {
        None if counted.load.is_some() => "Counted by each k6 (--start-only).",
        None => "Nothing is measured (--start-only).",
        Some(sum) if p95_range_text(sum).is_empty() => "Counted by each k6 (--start-only).",
        Some(_) => "Counted by each k6 (--start-only), so p(95) is the range of the runners.",
    };
    let logs = match counted.command_for_log {
        None => "",
        Some(_) if counted.is_log_in_cluster => {
            " Each k6's output is in its log, which needs the permission pods/log."
        }
        Some(_) => " Each k6's output is in its log.",
    };
    format!("{source}{logs}")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::fixtures::counting;
    use model::{RunnerEnd, RunnerState, Status};
    use protocol::Phase;
    use results::{Verdict, fixtures};
    use screen::{Window, plain_text};
    use serde_json::{Value, json};

    use super::*;
    use crate::html::charts::page_charts;
    use crate::text::{self, MetricForm};
    use crate::wording::judging::warnings::warnings_text;
    use crate::{json, junit};

    fn runner(index: usize, totals: Value) -> RunnerState {
        let mut runner = fixtures::finished(&format!("load-{index}"), 0, json!({}));
        let report = Arc::make_mut(runner.report.as_mut().unwrap());
        // Runners with equal counts have read the same export.
        let counted = fixtures::counted_in(report);
        counted.load_details =
            serde_json::from_value(json!({"k6Seconds": totals["requests"]})).unwrap();
        counted.totals = serde_json::from_value::<Option<_>>(totals).unwrap().map(Ok);
        runner
    }

    fn summary(totals: Vec<Value>) -> Summary {
        let runners = totals
            .into_iter()
            .enumerate()
            .map(|(index, totals)| runner(index, totals));
        summary_of(runners.collect())
    }

    fn http(requests: u64, dropped: u64, p95: f64) -> Value {
        json!({
            "requests": requests, "requestsPerSecond": requests as f64 / 47.0, "failedRequests": dropped / 5000,
            "iterations": requests, "droppedIterations": dropped, "requestDuration": {"p(95)": p95},
        })
    }

    #[test]
    fn the_table_has_the_totals() {
        let many = (0..30)
            .map(|index| http(9000 - index, u64::from(index == 4), 900.0 + 10.0 * index as f64));
        let tests = [
            ("starved", vec![http(846_012, 0, 41.2), http(571_340, 274_660, 212.0)]),
            ("partial", vec![http(10, 5, 1.0), Value::Null]),
            ("one shared file", vec![http(10, 0, 1.0), http(10, 0, 1.0)]),
            ("no HTTP", vec![json!({"iterations": 6, "iterationsPerSecond": 1.5}), json!({})]),
            ("one login", vec![json!({"requests": 1, "failedRequests": 0, "iterations": 37})]),
            ("equally weak", vec![http(50, 50, 1.0), http(48, 52, 1.0)]),
            ("many", many.collect()),
        ];
        let texts = tests.map(|(name, totals)| {
            let window = Window { columns: 80, ..Window::LOG };
            let result = text::render(
                &summary(totals),
                &crate::TargetParts::default(),
                MetricForm::Table,
                window,
            );
            format!("=== {name}{}", plain_text(&result.lines()))
        });
        insta::assert_snapshot!(texts.join("\n"));
    }

    fn summary_of(runners: Vec<RunnerState>) -> Summary {
        let mut outcome = fixtures::outcome(runners);
        outcome.plan.as_mut().unwrap().is_start_only = true;
        fixtures::summary(&outcome)
    }

    fn pack(name: &str) -> RunnerState {
        counting(name, Phase::Finished, &[(2, 9000), (45, 36_000), (203, 12_000)])
    }

    #[test]
    fn the_result_has_the_rate_over_time_and_says_what_it_lacks() {
        let mut killed = counting("b", Phase::Running, &[(23, 36_000)]);
        killed.status = Status::Ended(RunnerEnd::killed(None));
        let tests = [
            ("whole", pack("b")),
            ("late", counting("b", Phase::Finished, &[(3, 0), (9, 1000)])),
            ("unanswered", counting("b", Phase::Finished, &[(250, 0)])),
            ("killed", killed),
            ("no counters", runner(1, Value::Null)),
        ];
        let texts = tests.map(|(name, other)| {
            let summary = summary_of(vec![pack("a"), other]);
            let result = text::render(
                &summary,
                &crate::TargetParts::default(),
                MetricForm::Table,
                Window::terminal(80, 24),
            );
            let section = plain_text(&result.lines())
                .split("\n\n")
                .nth(1)
                .unwrap()
                .to_owned();
            let peak = &json::render(&summary)["tminus"]["peak"];
            format!("=== {name}\n{section}\n{peak}\n")
        });
        insta::assert_snapshot!(texts.join("\n"));
    }

    #[test]
    fn the_charts_have_an_outage_in_its_own_seconds_and_at_its_full_height() {
        // The counts are requests, failures, iterations and dropped iterations.
        let (healthy, failing, hanging) = ([40, 0, 40, 0], [40, 40, 40, 0], [0, 0, 0, 40]);
        let seconds = [healthy, healthy, failing, failing, healthy, healthy, hanging, healthy];
        let mut report = json!(counting("a", Phase::Finished, &[(8, 40)]).report.as_deref());
        report["counters"] = json!({"seconds": 8, "intervals": seconds});
        let runner = fixtures::from_report(serde_json::from_value(report).unwrap());
        let charts = page_charts(&summary_of(vec![runner]), &crate::TargetParts::default());

        let html = charts.first.into_string();
        let on_hover: Vec<_> = html
            .split("<title>")
            .filter_map(|rest| {
                let (title, _rest) = rest.split_once("</title>")?;
                let (time, _time_of_day) = title.split_once(" (from ")?;
                let (_time, values) = title.split_once('\n')?;
                Some(format!("{time} {}", values.replace('\n', ", ")))
            })
            .collect();
        assert_eq!(
            on_hover,
            [
                "0:00 to 0:02 failed: 0, all: 40",
                "0:02 to 0:04 failed: 40, all: 40",
                "0:04 to 0:06 failed: 0, all: 40",
                "0:06 to 0:07 failed: 0, all: 0",
                "0:07 to 0:08 failed: 0, all: 40",
                "0:00 to 0:06 dropped: 0, completed: 40",
                "0:06 to 0:07 dropped: 40, completed: 0",
                "0:07 to 0:08 dropped: 0, completed: 40",
            ]
        );
    }

    #[test]
    fn counters_are_no_measurements() {
        let stalled = counting("b", Phase::Finished, &[(30, 900), (20, 0), (30, 900)]);
        let summary = summary_of(vec![stalled]);
        let file = json::render(&summary);
        assert_eq!(summary.verdict(), Verdict::Passed);
        assert_eq!(file["metrics"], json!({}));
        for key in ["events", "steps", "overTime"] {
            assert_eq!(file["tminus"][key], json!([]), "{key}");
        }
        assert_eq!(file["tminus"]["series"]["requests"][29], 900);
    }

    #[test]
    fn dropping_one_percent_is_amber_and_fails_nothing() {
        for (dropped, verdict) in [
            (0, Verdict::Passed),
            (9, Verdict::Passed),
            (10, Verdict::Doubtful),
            (500, Verdict::Doubtful),
        ] {
            let summary = summary(vec![http(500, 0, 1.0), http(500 - dropped, dropped, 2.0)]);
            assert_eq!(summary.verdict(), verdict, "{dropped}");
            assert!(!junit::render(&summary).unwrap().contains("<failure"));
        }
    }

    /// The verdict's doubts about a runner that has counted 100 requests, and has these further fields in its report.
    fn doubts(fields: &Value) -> String {
        let mut report = json!(counting("a", Phase::Finished, &[(2, 50)]).report.as_deref());
        report
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        let runner = fixtures::from_report(serde_json::from_value(report).unwrap());
        warnings_text(&summary_of(vec![runner])).unwrap_or_default()
    }

    #[test]
    fn one_percent_of_failures_is_amber_unless_a_threshold_judges_them() {
        for (requests, checks, threshold, expected) in [
            (1, 1, ("", "", 0), ""),
            (2, 0, ("", "", 0), "2 of 200 requests failed"),
            (50, 2, ("http_req_failed", "rate<0.5", 0), "2 of 200 checks failed"),
            (2, 50, ("checks", "rate>=0", 0), "2 of 200 requests failed"),
            (50, 0, ("http_req_failed{name:a}", "rate<0.9", 50), ""),
            (50, 0, ("http_req_failed{name:a}", "rate<0.9", 40), "50 of 200 requests failed"),
            (50, 0, ("http_req_failed{name:a}", "rate>=0", 50), "50 of 200 requests failed"),
        ] {
            let (metric, expression, failed) = threshold;
            let fields = json!({
                "totals": {"requests": 200, "failedRequests": requests, "iterations": 200, "checks": 200, "failedChecks": checks},
                "failureThresholds": [{"metric": metric, "expression": expression, "failed": failed}],
            });
            assert_eq!(doubts(&fields), expected, "{fields}");
        }
    }

    #[test]
    fn without_the_export_a_tagged_threshold_may_allow_any_share_but_the_whole() {
        for (metric, expression, failed, expected) in [
            ("http_req_failed{name:a}", "rate<0.9", 8, ""),
            ("http_req_failed{name:a}", "rate<0.9", 9, "at least 9 of the requests failed"),
            ("http_req_failed{name:a}", "rate>=0", 8, "at least 8 of the requests failed"),
            ("http_req_failed", "rate>=0", 9, ""),
        ] {
            let fields = json!({
                "counters": {"seconds": 1, "intervals": [[9, failed, 9, 0]]},
                "totals": null,
                "failureThresholds": [{"metric": metric, "expression": expression}],
            });
            assert_eq!(doubts(&fields), expected, "{fields}");
        }
    }

    #[test]
    fn the_counters_tell_what_the_totals_lack() {
        let nothing = "no iteration and no request finished";
        // The counts are requests, failures, iterations and dropped iterations.
        for (case, counts, totals, expected) in [
            ("hung", [0, 0, 0, 0], json!({}), nothing),
            ("hung after setup()", [0, 0, 0, 0], json!({"requests": 1}), nothing),
            ("one long iteration", [0, 0, 0, 0], json!({"iterations": 1}), ""),
            ("the same without totals", [0, 0, 0, 0], Value::Null, ""),
            ("deleted iterations", [0, 0, 900, 1], json!({"droppedIterations": 1}), ""),
            (
                "deleted drops",
                [0, 0, 1, 9],
                json!({"iterations": 1, "droppedIterations": 0}),
                "k6 dropped at least 9 of its iterations",
            ),
            ("no export", [9, 9, 9, 0], Value::Null, "at least 9 of the requests failed"),
        ] {
            let fields =
                json!({"counters": {"seconds": 1, "intervals": [counts]}, "totals": totals});
            assert_eq!(doubts(&fields), expected, "{case}");
        }
    }

    #[test]
    fn json_has_only_a_whole_sum_and_no_metrics() {
        let whole = json::render(&summary(vec![http(3, 0, 1.0), http(4, 0, 2.0)]));
        assert_eq!(whole["tminus"]["totals"]["requests"], 7);
        assert_eq!(
            whole["tminus"]["totals"]["requestDuration"],
            json!({"p(95)": {"lowest": 1.0, "highest": 2.0}})
        );
        assert_eq!(whole["metrics"], json!({}));

        let partial = json::render(&summary(vec![http(3, 0, 1.0), Value::Null]));
        assert_eq!(partial["tminus"]["totals"], Value::Null);
        assert_eq!(partial["tminus"]["runners"][0]["totals"]["requests"], 3);
    }
}
