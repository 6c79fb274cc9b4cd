//! Shows runners in each format, and checks that nothing in their reports gives orders to whoever shows it.

use chrono::TimeDelta;
use coordinator::progress;
use model::{RunnerState, StageOutcome};
use program::terminal::harmless;
use report::live::{self, LiveTest, ToldNews};
use report::run_document;
use report::text::MetricForm;
use results::{Verdict, fixtures, summarize_so_far};
use screen::{Window, plain_text};

/// No result of a few runners needs more characters, however long their names are.
const MAX_OUTPUT_LEN: usize = 1_000_000;

/// Shows a stage with these runners in each format, also while it goes on. None may panic or contain what would do harm.
pub fn show(runners: Vec<RunnerState>, plan: protocol::StartPlan) {
    let wanted = 3;
    check_lines(&progress::line_before_plan(&runners, wanted, &Default::default()), 1);
    check_lines(&progress::status_of_all(&runners), 1);
    let outcome = StageOutcome { plan: Some(plan), wanted, ..fixtures::outcome(runners) };
    let since_start = TimeDelta::seconds(9);
    show_live(&outcome, since_start);
    let summary = fixtures::summary(&outcome);
    let document = run_document::document(&summary, &report::TargetParts::default());
    check_page(&report::html::render(&document));
    let verdicts = usize::from(summary.verdict() == Verdict::Passed);
    let text = plain_text(
        &report::text::render(
            &summary,
            &report::TargetParts::default(),
            MetricForm::Table,
            Window::LOG,
        )
        .lines(),
    );
    check_lines(&text, usize::MAX);
    let looks_like_verdict = |line: &&str| line.starts_with("✓ passed");
    assert_eq!(text.lines().filter(looks_like_verdict).count(), verdicts, "{text}");

    let markdown = report::markdown::render(&document);
    check_lines(&markdown, 100);
    assert!(!markdown.contains("<script"), "{markdown}");

    let junit = report::junit::render(&summary).unwrap();
    assert!(!junit.contains("<script") && !junit.contains(is_forbidden), "{junit}");
    assert!(junit.len() < MAX_OUTPUT_LEN);

    let json = report::json::render(&summary);
    for (name, metric) in json["metrics"].as_object().unwrap() {
        for (field, value) in metric.as_object().unwrap() {
            // JSON has no infinite numbers, and would say `null`.
            assert!(!value.is_null(), "{field} of {name}: {metric}");
        }
    }
    let json = json.to_string();
    // JSON writes a control character as `\u001b`, and a printable backslash as two.
    let has_escaped_control = json.replace(r"\\", "").contains(r"\u");
    assert!(!has_escaped_control && !json.contains(is_forbidden), "{json}");
    assert!(json.len() < MAX_OUTPUT_LEN);

    let results: Vec<_> = outcome
        .reported
        .results
        .values()
        .flatten()
        .cloned()
        .collect();
    let unfinished = summarize_so_far(&outcome, &results);
    check_page(&report::html::render(&run_document::document(
        &unfinished,
        &report::TargetParts::default(),
    )));
}

fn show_live(outcome: &StageOutcome, since_start: TimeDelta) {
    let mut test = LiveTest::default();
    let view = test.update(outcome, None, since_start, true);
    check_lines(&live::log_line(&view), 1);
    let room = Window::terminal(79, 22);
    let block = live::block_lines(&view, None, room);
    assert!(block.iter().all(|line| line.width() <= room.columns), "{}", plain_text(&block));
    check_lines(&plain_text(&block), room.rows);
    let mut told = ToldNews::default();
    for news in told
        .new_problems(outcome)
        .into_iter()
        .chain(told.new_losses(&view))
    {
        check_lines(&plain_text(&news.lines(Window::LOG)), 1);
    }
}

fn check_page(page: &str) {
    assert!(!page.contains("<script") && !page.contains(is_forbidden), "{page}");
    assert!(page.len() < MAX_OUTPUT_LEN);
}

/// Checks a text for a terminal, and for the log of a build server.
fn check_lines(text: &str, most_lines: usize) {
    assert!(!text.contains(is_forbidden), "{text}");
    assert!(text.lines().count() <= most_lines, "{text}");
    assert!(text.len() < MAX_OUTPUT_LEN);
    let printed = harmless(text);
    assert!(!printed.contains("##vso["), "{printed}");
    for line in printed.lines() {
        assert!(!line.trim_start().starts_with("::"), "{printed}");
    }
}

/// Whether XML forbids a character, or a terminal obeys it.
fn is_forbidden(char: char) -> bool {
    char.is_control() && char != '\n' || matches!(char, '\u{fffe}' | '\u{ffff}')
}
