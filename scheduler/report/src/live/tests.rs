//! Whole screens of a running test.

use std::path::Path;

use model::ReportedMetrics;
use model::fixtures::{self, counting};
use protocol::{MessageCounts, Phase};
use screen::{Line, Window, plain_text};

use super::*;
use crate::shop_fixture::Shop;

/// Looks at the shop when the runners have reported this many seconds, the last of which ended `age_ms` ago.
fn look<T>(shop: Shop, seconds: u32, age_ms: i64, at: impl FnOnce(&LiveView) -> T) -> T {
    let outcome = shop.after(seconds);
    let since_start = TimeDelta::seconds(seconds.into()) + TimeDelta::milliseconds(age_ms);
    at(&LiveTest::default().update(&outcome, None, since_start, true))
}

fn block(shop: Shop, seconds: u32, age_ms: i64, columns: usize, rows: usize) -> Vec<Line> {
    let report = Some(Path::new("results/report.html"));
    look(shop, seconds, age_ms, |view| {
        block_lines(view, report, Window::terminal(columns, rows))
    })
}

#[test]
fn a_stall_on_terminals_of_three_widths() {
    for columns in [60, 80, 120] {
        let text = plain_text(&block(Shop::Troubled, 23, 500, columns, 24));
        insta::assert_snapshot!(format!("stall_at_{columns}"), text);
    }
}

#[test]
fn a_healthy_test_in_eight_rows() {
    insta::assert_snapshot!(plain_text(&block(Shop::Healthy, 23, 500, 80, 8)));
}

#[test]
fn the_block_fits_any_window() {
    for columns in 20..=200 {
        for rows in [1, 3, 4, 8, 24] {
            let lines = block(Shop::Troubled, 23, 500, columns, rows);
            let fits = lines.len() <= rows && lines.iter().all(|line| line.width() <= columns);
            assert!(fits, "{columns} by {rows}:\n{}", plain_text(&lines));
        }
    }
}

#[test]
fn only_current_numbers_are_called_now() {
    for (shop, age_ms, expected) in [
        (Shop::Healthy, 1900, "now 24/s with p(95) 70ms"),
        (Shop::Healthy, 7000, "7 s ago 24/s with p(95) 70ms"),
        (Shop::Troubled, 500, "now no response"),
    ] {
        let line = look(shop, 23, age_ms, log_line);
        assert!(line.contains(expected), "{line}");
    }
}

#[test]
fn a_stall_is_told_while_it_lasts() {
    let is_told = |shop, seconds| !look(shop, seconds, 500, alerts).is_empty();
    let told: Vec<_> = (1..45)
        .filter(|seconds| is_told(Shop::Troubled, *seconds))
        .collect();
    assert_eq!(told, [22, 23, 24, 25]);
    assert!(!(1..45).any(|seconds| is_told(Shop::Healthy, seconds)));
}

#[test]
fn think_time_is_no_silence() {
    for (requests, planned_iterations, is_told) in [
        ([6, 6, 7, 6, 0], None, false),
        ([6, 6, 7, 6, 0], Some(600), true),
        ([6, 6, 7, 1, 0], Some(600), true),
        ([2, 6, 3, 8, 0], Some(200), false),
        ([1, 6, 2, 0, 0], None, false),
        ([6, 7, 6, 0, 0], None, true),
    ] {
        let mut test = LiveTest::default();
        for (second, requests) in (0..).zip(requests) {
            let interval =
                Interval { requests, vus: 2 + 3 * u64::from(second), ..Interval::default() };
            test.numbers.seconds.by_second.insert(second, interval);
        }
        let mut outcome = Shop::Healthy.after(5);
        for report in outcome
            .runners
            .iter_mut()
            .flat_map(|runner| &mut runner.report)
        {
            std::sync::Arc::make_mut(report).script.planned_iterations = planned_iterations;
        }
        let view = test.update(&outcome, None, TimeDelta::seconds(5), true);
        assert_eq!(alerts(&view).concat().contains("No response"), is_told, "{requests:?}");
    }
}

#[test]
fn a_received_message_is_a_response() {
    let outcome = Shop::Healthy.after(16);
    // In each of 10 seconds, and then of 6 more: how many sessions are opened, and messages sent and received.
    for (first, then, now, expected) in [
        ([5, 0, 5], [0, 0, 40], "now 40 messages/s", ""),
        ([5, 0, 5], [0, 0, 0], "now no response", ""),
        ([0, 0, 40], [0, 0, 0], "now no response", "No response for 6 s, since 0:10."),
        ([0, 8, 8], [0, 0, 0], "now no response", ""),
        ([0, 9, 8], [0, 0, 0], "now no response", "No response for 6 s, since 0:10."),
        ([0, 8, 8], [0, 1, 0], "now no response", ""),
        ([1, 8, 8], [1, 8, 0], "now", "No reply to 48 messages, since 0:10."),
    ] {
        let mut test = LiveTest::default();
        for second in 0..16 {
            let [sessions, sent, received] = if second < 10 { first } else { then };
            let messages = MessageCounts { sessions, sent, received };
            let interval =
                Interval { requests: sessions, messages, vus: 50, ..Interval::default() };
            test.numbers.seconds.by_second.insert(second, interval);
        }
        let view = test.update(&outcome, None, TimeDelta::seconds(16), true);
        assert_eq!(alerts(&view).concat(), expected);
        assert!(log_line(&view).contains(now), "{}", log_line(&view));
    }
}

#[test]
fn a_kind_of_failure_is_news_once_for_all_runners() {
    let mut told_news = ToldNews::default();
    let mut told = Vec::new();
    for seconds in 1..45 {
        let news = told_news.new_problems(&Shop::Troubled.after(seconds));
        told.extend(news.iter().map(|news| (seconds, news.text())));
    }
    assert_eq!(told, [(13, "0:12 POST /checkout: status 500".to_owned())]);
}

#[test]
fn with_start_only_the_rate_is_that_of_the_last_seconds_that_all_have_reported() {
    let running = |load| counting("b", Phase::Running, load);
    let mut older_agent = running(&[]);
    std::sync::Arc::make_mut(older_agent.report.as_mut().unwrap()).numbers = Default::default();
    for (other, expected) in [
        (running(&[(22, 100), (1, 150)]), "now 1,110 requests/s, 25,350 so far, 0 failed"),
        (running(&[(18, 100)]), "5 s ago 1,100 requests/s, 24,800 so far"),
        (
            counting("b", Phase::Finished, &[(9, 100)]),
            "now 1,000 requests/s, 23,900 so far",
        ),
        (older_agent, "now 1,000 requests/s of only 1 of 2 runners"),
        (running(&[]), "0:23, 2 runners"),
    ] {
        let mut outcome =
            fixtures::outcome(vec![counting("a", Phase::Running, &[(23, 1000)]), other]);
        outcome.plan.as_mut().unwrap().is_start_only = true;
        outcome.reported = ReportedMetrics::default();
        let mut test = LiveTest::default();
        let view = test.update(&outcome, None, TimeDelta::seconds(23), true);
        assert!(log_line(&view).contains(expected), "{}", log_line(&view));
        assert_eq!(alerts(&view).concat(), "");
        for columns in 20..=130 {
            let lines = block_lines(&view, None, Window::terminal(columns, 24));
            assert!(lines.iter().all(|line| line.width() <= columns), "{}", plain_text(&lines));
        }
    }
}
