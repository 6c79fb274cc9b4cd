//! Says in words how far a running test is, and what needs the user's attention.

use std::time::Duration;

use model::{CountedRunners, Coverage, GroupedRunners, RunnerState, reporting_runners};
use program::units::{clock_text, counted, short_duration_text};
use protocol::{Interval, K6_IS_SILENT_AFTER, MessageCounts, StartPlan, Work};
use results::unanswered_times;

use super::LiveView;
use super::live_numbers::{LiveNumbers, Source};
use crate::wording::common::phrases::share_text;
use crate::wording::load::counted_text::{partial_suffix, rough_rate_text};
use crate::wording::load::totals_text::count_text;

/// Numbers that are older than this show their age.
const CURRENT_FOR: Duration = Duration::from_secs(2);
/// Without a report each second, numbers get about this old. Beyond that, a runner is behind.
const USUAL_AGE: Duration = Duration::from_secs(15);
/// A silence is measured against this many seconds before it, all of which must have had responses.
const SECONDS_BEFORE_SILENCE: u32 = 3;
/// A silence is worth a line once this many responses are missing.
const MISSING_RESPONSES: u64 = 5;
/// A script that waits for each reply sends its last messages within this many seconds of a silence.
const MAX_SECONDS_TO_LAST_MESSAGE: usize = 2;
/// A test in which nothing has finished gets a line after this many seconds.
const MAX_SECONDS_TO_FIRST_RESPONSE: u32 = 5;

/// `shop.js`, `warm-up of shop.js at 10.0% of the load`, or `trial 3 of shop.js at 25.0% of the load`
pub(super) fn title(view: &LiveView) -> String {
    let name = view.outcome.name_of_test();
    let mut title = match part_name(view) {
        Some(part) => format!("{part} of {name}"),
        None => name,
    };
    if let Some(share) = view.share_of_load() {
        title += &format!(" at {} of the load", share_text(share));
    }
    title
}

/// The stage or the trial. None for the main test of an ordinary run.
fn part_name(view: &LiveView) -> Option<String> {
    if view.outcome.is_main_test() {
        view.trial.map(str::to_owned)
    } else {
        Some(view.outcome.stage.label())
    }
}

/// How far the test is, from 0 to 1. None if it has no planned end.
pub(super) fn share_done(view: &LiveView) -> Option<f64> {
    match view.planned_duration() {
        Some(planned) if !planned.is_zero() => {
            Some(view.elapsed.div_duration_f64(planned).min(1.0))
        }
        _ => view.share_of_iterations(),
    }
}

/// `0:23 of 0:45`, or `0:23, 45% done`
pub(super) fn time_text(view: &LiveView) -> String {
    let elapsed = clock_text(view.elapsed.as_secs() as i64);
    if let Some(planned) = view.planned_duration() {
        let end = planned.as_secs_f64().ceil() as u64;
        if view.elapsed.as_secs() > end {
            // k6 waits for the last iterations, and runs teardown().
            return format!("{elapsed}, finishing");
        }
        return format!("{elapsed} of {}", clock_text(end as i64));
    }
    match view.share_of_iterations() {
        Some(share) => format!("{elapsed}, {:.0}% done", (100.0 * share).floor()),
        None => elapsed,
    }
}

/// `3 runners`, or `2 of 3 runners`
pub(super) fn runners_text(view: &LiveView) -> String {
    let wanted = counted(view.outcome.wanted, "runner");
    match view.count_running() {
        running if running == view.outcome.wanted => wanted,
        running => format!("{running} of {wanted}"),
    }
}

/// `589 so far, 1 failed`
pub(super) fn requests_text(view: &LiveView, noun: &str) -> String {
    let so_far = view.numbers.so_far;
    format!("{} {noun}, {} failed", so_far.requests, so_far.failed)
}

/// The age of the newest second in whole seconds. None if it is current.
pub(super) fn shown_age(view: &LiveView) -> Option<u64> {
    let age = view.age()?;
    (age > CURRENT_FOR).then(|| age.as_secs_f64().ceil() as u64)
}

/// The parts of a line about the test, the most important first.
pub(super) fn short_parts(view: &LiveView) -> Vec<String> {
    let mut parts = vec![time_text(view)];
    let when = shown_age(view).map_or("now".to_owned(), |age| format!("{age} s ago"));
    match view.numbers.source {
        Source::Samples => parts.extend(measured_parts(view, &when)),
        Source::Counters(coverage) => {
            if let Some(rate) = counted_rate_text(view.numbers, coverage) {
                parts.extend([format!("{when} {rate}"), counted_so_far_text(view.numbers)]);
            }
        }
    }
    parts.push(runners_text(view));
    parts
}

/// `when`: `now`, or the age of the newest second.
fn measured_parts(view: &LiveView, when: &str) -> Vec<String> {
    let mut parts = Vec::new();
    if let Some((_second, newest)) = view.numbers.newest() {
        parts.push(match newest.percentile(95.0) {
            Some(p95) => {
                let p95 = short_duration_text(p95);
                format!("{when} {}/s with p(95) {p95}", newest.requests)
            }
            None if newest.messages.received > 0 => {
                format!("{when} {}/s", counted(newest.messages.received as usize, "message"))
            }
            None if view.numbers.so_far.requests > 0 => format!("{when} no response"),
            None => format!("{when} {}/s", counted(newest.iterations as usize, "iteration")),
        });
        parts.push(counted(newest.vus as usize, "VU"));
    }
    if view.numbers.so_far.requests > 0 {
        parts.push(requests_text(view, "requests"));
    }
    parts
}

/// `72,000 requests/s`
fn counted_rate_text(numbers: &LiveNumbers, coverage: Coverage) -> Option<String> {
    let (newest_second, _) = numbers.newest()?;
    let rate = rough_rate_text(numbers.rate(newest_second)?);
    Some(format!("{rate} {}/s{}", counted_noun(numbers), partial_suffix(coverage)))
}

fn counted_noun(numbers: &LiveNumbers) -> &'static str {
    if numbers.is_about_iterations() { "iterations" } else { "requests" }
}

/// `1,656,000 so far, 3 failed, 40 dropped`
pub(super) fn counted_so_far_text(numbers: &LiveNumbers) -> String {
    let Work { requests, failed, iterations, dropped } = numbers.so_far;
    let mut text = if numbers.is_about_iterations() {
        format!("{} so far", count_text(iterations))
    } else {
        format!("{} so far, {} failed", count_text(requests), count_text(failed))
    };
    if dropped > 0 {
        text += &format!(", {} dropped", count_text(dropped));
    }
    text
}

/// `at 0:23, 72,000 requests/s, 1,656,000 so far, 3 failed`. None unless runners are counting their load.
pub fn counted_status(runners: &[RunnerState], plan: Option<&StartPlan>) -> Option<String> {
    let counted = CountedRunners::new(runners, plan);
    let is_any_in_load = counted
        .runners
        .iter()
        .any(|(runner, _work)| runner.is_in_load());
    if !is_any_in_load || counted.complete_seconds() == 0 {
        return None;
    }
    let mut numbers = LiveNumbers::default();
    let unknown_elapsed = Duration::MAX;
    numbers.add_counters(runners, &counted, unknown_elapsed);
    let so_far = counted_so_far_text(&numbers);
    Some(match counted_rate_text(&numbers, counted.coverage) {
        Some(rate) => format!("at {}, {rate}, {so_far}", clock_text(numbers.seconds.end().into())),
        // A runner is so far behind that the reports have no second in common.
        None => format!("{}{}: {so_far}", counted_noun(&numbers), partial_suffix(counted.coverage)),
    })
}

/// `0:30 of 0:45, now 30/s with p(95) 118ms, 7 VUs, 916 requests, 1 failed, 3 runners`
pub fn log_line(view: &LiveView) -> String {
    let line = short_parts(view).join(", ");
    match part_name(view) {
        Some(part) => format!("{part}: {line}"),
        None => view.outcome.with_stage(&line),
    }
}

/// What is wrong at the moment.
pub fn alerts(view: &LiveView) -> Vec<String> {
    // Neither is ever found in counters, which have no messages and no VUs.
    let stall = unanswered_messages(view).or_else(|| silence(view));
    [delay(view).or_else(|| silent_k6(view)), stall]
        .into_iter()
        .flatten()
        .collect()
}

fn silent_k6(view: &LiveView) -> Option<String> {
    let seconds = K6_IS_SILENT_AFTER.as_secs();
    let mut silent = GroupedRunners::default();
    for runner in &view.outcome.runners {
        if runner.status.is_ready_or_running()
            && runner
                .report
                .as_ref()
                .is_some_and(|report| report.process.is_k6_silent)
        {
            silent.add(runner, format!("k6 has not answered for over {seconds} s."));
        }
    }
    silent.lines().pop()
}

/// Whether any arrived in the last minutes.
pub(super) fn has_received_messages(view: &LiveView) -> bool {
    view.seconds
        .values()
        .any(|second| second.messages.received > 0)
}

/// `No reply to 40 messages, since 0:21.`
fn unanswered_messages(view: &LiveView) -> Option<String> {
    let (newest_second, _) = view.numbers.newest()?;
    let known = (0..=newest_second)
        .rev()
        .map_while(|second| view.seconds.get(&second));
    let mut counts: Vec<_> = known.map(|second| second.messages).collect();
    counts.reverse();
    let seconds_per_count = 1;
    let last = unanswered_times(&counts, seconds_per_count)
        .pop()
        .filter(|time| !time.has_ended)?;
    let since = newest_second + 1 - (counts.len() - last.intervals.start) as u32;
    Some(format!(
        "No reply to {} messages, since {}.",
        last.sent,
        clock_text(since.into())
    ))
}

/// Why the numbers are older than they should be.
fn delay(view: &LiveView) -> Option<String> {
    let runners = view.outcome.runners.iter();
    let overloaded = runners.filter(|runner| runner.is_overloaded()).count();
    if view.outcome.is_login_rejected {
        return Some("The login has expired: log in again. The runners go on.".to_owned());
    }
    if !view.are_reports_current {
        return Some("The API server does not answer. The runners go on without it.".to_owned());
    }
    if overloaded > 0 {
        return Some(format!(
            "{} overloaded, so the numbers are late.",
            counted(overloaded, "runner")
        ));
    }
    let mut behind = GroupedRunners::default();
    for (runner, metrics) in reporting_runners(&view.outcome.runners, &view.outcome.reported) {
        if Duration::from_secs(metrics.seconds.into()) + USUAL_AGE < view.elapsed {
            behind.add(runner, format!("no numbers for over {} s.", USUAL_AGE.as_secs()));
        }
    }
    behind.lines().pop()
}

/// `No response for 2 s, since 0:21. Active VUs rose from 7 to 22.` None if that may be the script's own pause.
fn silence(view: &LiveView) -> Option<String> {
    let (newest_second, newest) = view.numbers.newest()?;
    let end = newest_second + 1;
    if newest.vus == 0 {
        return None;
    }
    let has_had_response = view.numbers.so_far.requests > 0 || has_received_messages(view);
    if !has_had_response && view.numbers.so_far.iterations == 0 {
        let is_overdue = end >= MAX_SECONDS_TO_FIRST_RESPONSE;
        return is_overdue.then(|| "No response and no finished iteration yet.".to_owned());
    }
    let is_silent = |second: &u32| {
        view.seconds
            .get(second)
            .is_some_and(|it| it.responses() == 0)
    };
    let since = (0..end).rev().take_while(is_silent).last()?;
    let seconds = end - since;
    let before = steady_seconds_before(since, view)?;
    let during: Vec<_> = view
        .seconds
        .range(since..end)
        .map(|(_second, it)| it)
        .collect();
    if were_sessions_only_opened(&before) || is_pause_of_chat(&before, &during) {
        return None;
    }
    // The silence began within the last of these seconds, so that one does not show the usual rate.
    let (_cut_short, whole_seconds) = before.split_last()?;
    let fewest_responses = whole_seconds.iter().map(|it| it.responses()).min()?;
    let vus_before = before.iter().map(|interval| interval.vus).min()?;

    let is_load_over = view
        .planned_duration()
        .is_some_and(|planned| planned.as_secs() <= since.into())
        || view.outcome.is_load_over(Duration::from_secs(since.into()));
    let are_many_missing = fewest_responses.saturating_mul(seconds.into()) >= MISSING_RESPONSES;
    let have_vus_risen = newest.vus >= vus_before.saturating_add(2.max(vus_before / 2));
    // With an arrival rate, each new iteration needs another VU. Looping VUs may all sleep for the same second, also
    // while a ramp adds more.
    let have_arrivals_piled_up = (have_vus_risen && !has_looping_vus(view)) || newest.dropped > 0;
    let is_long = seconds >= 2 || have_arrivals_piled_up;
    if is_load_over || !are_many_missing || !is_long {
        return None;
    }
    let mut text = format!("No response for {seconds} s, since {}.", clock_text(since.into()));
    if have_vus_risen {
        text += &format!(" Active VUs rose from {vus_before} to {}.", newest.vus);
    }
    Some(text)
}

fn has_looping_vus(view: &LiveView) -> bool {
    let mut reports = view
        .outcome
        .runners
        .iter()
        .flat_map(|runner| &runner.report);
    reports.any(|report| report.script.planned_iterations.is_none())
}

/// A test that holds idle sessions gets no more responses once all are open.
fn were_sessions_only_opened(seconds: &[&Interval]) -> bool {
    let messages = MessageCounts::sum(seconds.iter().map(|second| &second.messages));
    let has_any_ended = seconds.iter().any(|second| second.iterations > 0);
    messages.sessions > 0 && !messages.has_more_than_greetings() && !has_any_ended
}

/// A script that stops sending rightly gets no more replies, unless it stopped to wait for one. If it goes on sending,
/// [`unanswered_messages`] decides.
fn is_pause_of_chat(before: &[&Interval], during: &[&Interval]) -> bool {
    let has_sent = |second: &&Interval| second.messages.sent > 0;
    let has_only_handshakes = |second: &&Interval| second.requests <= second.messages.sessions;
    let is_chat = before.iter().any(has_sent) && before.iter().all(has_only_handshakes);

    let (onset, later) = during.split_at(during.len().min(MAX_SECONDS_TO_LAST_MESSAGE));
    let messages = MessageCounts::sum(before.iter().chain(onset).map(|second| &second.messages));
    let has_stopped_sending = !later.is_empty() && !later.iter().any(has_sent);
    let awaits_reply = has_stopped_sending && messages.sent > messages.received;
    is_chat && !awaits_reply
}

/// None if the test is too young, or if one of these seconds is unknown.
fn steady_seconds_before<'a>(second: u32, view: &LiveView<'a>) -> Option<Vec<&'a Interval>> {
    let seconds = second.checked_sub(SECONDS_BEFORE_SILENCE)?..second;
    seconds.map(|second| view.seconds.get(&second)).collect()
}
