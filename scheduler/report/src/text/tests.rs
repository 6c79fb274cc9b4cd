//! Whole results, as people see them.

use chrono::TimeDelta;
use model::{ClocksApart, Error, StageKind};
use results::{Context, CorrectedClock, Finding, fixtures};
use screen::plain_text;
use serde_json::json;

use super::*;
use crate::shop_fixture::Shop;

fn screen(summary: &Summary, window: Window) -> String {
    plain_text(&render(summary, &crate::TargetParts::default(), MetricForm::Table, window).lines())
}

fn last_lines(summary: &Summary) -> Vec<String> {
    let text = render(summary, &crate::TargetParts::default(), MetricForm::Table, Window::LOG);
    let outcome = [text.outcome, text.verdict].concat();
    plain_text(&outcome).lines().map(str::to_owned).collect()
}

/// The troubled shop, held against three runs of the healthy one.
fn regression() -> Summary {
    let mut healthy = crate::json::render(&fixtures::summary(&Shop::Healthy.finished()));
    healthy["tminus"]["startAt"] = "2020-01-01T00:00:00Z".into();
    let baselines = vec![compare::Baseline::from_history(fixtures::run(healthy)); 3].into();
    let compare = |now: &_, gate| compare::compare(now, &baselines, gate);
    let context = Context { allowed_change: Some(0.1), ..Context::default() };
    fixtures::compared_summary(&context, &Shop::Troubled.finished(), compare)
}

#[test]
fn a_result_on_terminals_of_three_widths() {
    let summary = fixtures::summary(&Shop::Troubled.finished());
    for columns in [60, 80, 120] {
        let text = screen(&summary, Window::terminal(columns, 24));
        insta::assert_snapshot!(format!("troubled_at_{columns}"), text);
    }
}

#[test]
fn a_healthy_result_in_a_log() {
    insta::assert_snapshot!(screen(&fixtures::summary(&Shop::Healthy.finished()), Window::LOG));
}

#[test]
fn a_comparison_begins_with_its_worst_regression() {
    insta::assert_snapshot!(screen(&regression(), Window::terminal(80, 24)));
}

#[test]
fn wrong_clocks_on_a_terminal() {
    let mut outcome = Shop::Healthy.finished();
    outcome.clocks_apart = Some(ClocksApart {
        ahead: outcome.runners[2].name.clone(),
        behind: outcome.runners[0].name.clone(),
        at_least: TimeDelta::milliseconds(1749),
    });
    let mut summary = fixtures::summary(&outcome);
    let corrected =
        [("worker-3", -450.21), ("worker-2", 349.87)].map(|(node, milliseconds_ahead)| {
            CorrectedClock { machine: node.to_owned(), milliseconds_ahead }
        });
    summary
        .findings
        .push(Finding::ClocksCorrected(corrected.into()));
    let window = Window::terminal(80, 24);
    let text = render(&summary, &crate::TargetParts::default(), MetricForm::Table, window);
    insta::assert_snapshot!(plain_text(&[text.outcome, text.verdict].concat()));
}

#[test]
fn a_warm_up_is_short_and_labelled() {
    let mut outcome = Shop::Healthy.finished();
    (outcome.kind, outcome.stage) = (StageKind::AddedWarmUp, "warm-up".into());
    insta::assert_snapshot!(screen(&fixtures::summary(&outcome), Window::terminal(80, 24)));
}

#[test]
fn at_any_width_each_line_fits_and_the_numbers_are_whole() {
    let summary = regression();
    for columns in 60..=200 {
        let lines = render(
            &summary,
            &crate::TargetParts::default(),
            MetricForm::Table,
            Window::terminal(columns, 24),
        )
        .lines();
        let text = plain_text(&lines);
        assert!(lines.iter().all(|line| line.width() <= columns), "{columns}:\n{text}");
        let row = text
            .lines()
            .find(|line| line.starts_with("✗ POST /checkout  "));
        let cells: Vec<_> = row.unwrap_or_default().split_whitespace().collect();
        assert!(cells.contains(&"255") && cells.contains(&"5.07s"), "{columns}:\n{text}");
    }
}

#[test]
fn the_verdict_says_why_a_test_was_aborted() {
    let orders = json!({"orders": {"count": 9, "rate": 3}});
    let mut outcome = fixtures::outcome(vec![fixtures::finished("a", 0, orders)]);
    outcome.error = Some(Error::Aborted("enough".to_owned()));
    let lines = last_lines(&fixtures::summary(&outcome));
    assert!(
        matches!(&lines[..], [verdict] if verdict.contains("aborted: enough")),
        "{lines:?}"
    );
}

#[test]
fn why_a_stage_did_not_start_is_said_once() {
    let failed = fixtures::not_started("a", 107, "no such file");
    for (runners, cause) in
        [(vec![failed], "no such file"), (vec![], "not enough runners are left")]
    {
        let mut outcome = fixtures::outcome(runners);
        outcome.plan = None;
        outcome.error = Some(Error::Impossible);
        let lines = last_lines(&fixtures::summary(&outcome));
        assert_eq!(lines.concat().matches(cause).count(), 1, "{lines:?}");
        assert!(lines.last().is_some_and(|verdict| verdict.contains(cause)), "{lines:?}");
    }
}

#[test]
fn lines_that_are_left_out_are_counted() {
    let mut summary = fixtures::summary(&fixtures::outcome(Vec::new()));
    for number in 0..13 {
        summary
            .findings
            .push(Finding::MixedTypes(format!("metric {number}")));
    }
    let lines = last_lines(&summary);
    assert!(
        lines.contains(&"! and 3 more (--output json shows all)".to_owned()),
        "{lines:?}"
    );
}
