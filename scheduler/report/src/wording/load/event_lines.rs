//! Says what happened during a test. A sentence says what was measured, and never blames the target, because a paused
//! runner or the network between them looks the same.

use std::slice;

use program::units::{clock_text, counted, short_duration_text};
use protocol::{Attempts, Timeline};
use results::{MeasuredStage, Medians, Summary, TestEvent, Trouble};

use crate::wording::common::phrases::first_and_count;
use crate::wording::common::request_names::{shared_origin, without_origin};
use crate::wording::common::stretches::stretches_text;

/// `No response from 0:20 to 0:25.`
pub fn event_sentence(measured: &MeasuredStage, event: &TestEvent) -> String {
    let mut text = event_text(measured, event);
    // A request's name keeps its spelling.
    if event.request.is_none() || event.is_stall() {
        text[..1].make_ascii_uppercase();
    }
    format!("{text}.")
}

/// For the verdict: the first event that makes it amber, such as `there was no response from 0:20 to 0:25`.
pub fn event_warning(summary: &Summary) -> Option<String> {
    let measured = summary.measured()?;
    let texts: Vec<_> = summary
        .events()
        .filter(|event| event.is_warning())
        .map(|event| {
            let beginning = if event.is_stall() { "there was " } else { "" };
            format!("{beginning}{}", event_text(measured, event))
        })
        .collect();
    first_and_count(&texts, "more event")
}

fn event_text(measured: &MeasuredStage, event: &TestEvent) -> String {
    let live = &measured.merged.live_metrics;
    let origin = shared_origin(live.requests.keys().map(String::as_str));
    let name = event
        .request
        .as_ref()
        .map(|name| without_origin(name, origin.as_deref()));
    let when = stretches_text(slice::from_ref(&event.time), &live.timeline).unwrap_or_default();
    match (event.trouble, name) {
        (Trouble::Stall { has_successes, has_failures, script }, name) => {
            let almost = if has_successes { "almost " } else { "" };
            let successful = if has_failures { "successful " } else { "" };
            let script_name = script.map(|position| measured.scripts[position].name.clone());
            let to_part = name
                .or(script_name)
                .map_or_default(|part| format!(" to {part}"));
            format!("{almost}no {successful}response{to_part} {when}")
        }
        (Trouble::Unanswered { sent, script }, _) => {
            let of_script =
                script.map(|position| format!(" of {}", measured.scripts[position].name));
            format!("no reply to {sent} messages{} {when}", of_script.unwrap_or_default())
        }
        (Trouble::Failures { attempts, counts_all_names: false, .. }, Some(name)) => {
            let Attempts { requests, failed } = attempts;
            format!("{name} failed {failed} of {} {when}", counted(requests as usize, "time"))
        }
        (Trouble::Failures { attempts: Attempts { requests, failed }, .. }, name) => {
            let mostly = name.map_or_default(|name| format!(", mostly {name}"));
            format!("{failed} of {requests} requests failed {when}{mostly}")
        }
        (Trouble::Slow(medians), Some(name)) => {
            format!("{name} was slow {when}: its {}", slow_text(medians))
        }
        (Trouble::Slow(medians), None) => {
            format!("requests were slow {when}: their {}", slow_text(medians))
        }
        (Trouble::Slowing(medians), Some(name)) => {
            format!(
                "{name} grew slower: its {}{}",
                rise_text(medians),
                end_text(event, &live.timeline)
            )
        }
        (Trouble::Slowing(medians), None) => {
            format!(
                "requests grew slower: their {}{}",
                rise_text(medians),
                end_text(event, &live.timeline)
            )
        }
    }
}

/// ` by 1:20` for a rise that was followed only until the load changed. Empty if it reaches the test's last tenth.
fn end_text(rise: &TestEvent, timeline: &Timeline) -> String {
    let test_seconds = (timeline.intervals.len() * timeline.step) as i64;
    if rise.time.end >= test_seconds * 9 / 10 {
        String::new()
    } else {
        format!(" by {}", clock_text(rise.time.end))
    }
}

fn slow_text(Medians { usual, raised }: Medians) -> String {
    format!(
        "median was {} instead of {}",
        short_duration_text(raised),
        short_duration_text(usual)
    )
}

fn rise_text(Medians { usual, raised }: Medians) -> String {
    format!(
        "median rose from {} to {}",
        short_duration_text(usual),
        short_duration_text(raised)
    )
}

#[cfg(test)]
mod tests {
    use protocol::Interval;
    use results::{Finding, fixtures};
    use serde_json::json;

    use super::*;
    use crate::document::events::event_lines;
    use crate::wording::judging::verdict::verdict;

    const SEARCH: &str = "GET http://shop/search";
    const STALL: Trouble =
        Trouble::Stall { has_successes: false, has_failures: false, script: None };
    const MEDIANS: Medians = Medians { usual: 131.2, raised: 315.4 };

    /// A test of a minute. Each event lasts 5 s from this second on.
    fn summary(events: &[(Trouble, i64, Option<&str>)]) -> Summary {
        let mut summary =
            fixtures::summary(&fixtures::outcome(vec![fixtures::finished("a", 0, json!({}))]));
        let live = &mut fixtures::measured_mut(&mut summary).merged.live_metrics;
        live.timeline.intervals = vec![Interval { requests: 1, ..Interval::default() }; 60];
        live.requests.insert(SEARCH.to_owned(), Interval::default());
        for (trouble, second, request) in events.iter().copied() {
            let event = TestEvent {
                trouble,
                time: second..second + 5,
                request: request.map(str::to_owned),
            };
            summary.findings.push(Finding::Event(event));
        }
        summary
    }

    #[test]
    fn each_event_has_a_sentence() {
        let timeouts = Trouble::Stall { has_successes: true, has_failures: true, script: None };
        let attempts = Attempts { requests: 50, failed: 48 };
        let failures = Trouble::Failures { attempts, counts_all_names: false, is_expected: false };
        for (event, expected) in [
            (
                (
                    Trouble::Failures { attempts, counts_all_names: true, is_expected: true },
                    0,
                    Some(SEARCH),
                ),
                "48 of 50 requests failed from 0:00 to 0:05, mostly GET /search.",
            ),
            (
                (Trouble::Slowing(MEDIANS), 15, None),
                "Requests grew slower: their median rose from 131ms to 315ms by 0:20.",
            ),
            (
                (Trouble::Unanswered { sent: 40, script: None }, 20, None),
                "!No reply to 40 messages from 0:20 to 0:25.",
            ),
            ((STALL, 20, None), "!No response from 0:20 to 0:25."),
            ((timeouts, 55, None), "!Almost no successful response from 0:55 to the end."),
            ((failures, 0, None), "!48 of 50 requests failed from 0:00 to 0:05."),
            (
                (failures, 0, Some(SEARCH)),
                "!GET /search failed 48 of 50 times from 0:00 to 0:05.",
            ),
            (
                (Trouble::Slow(MEDIANS), 0, None),
                "Requests were slow from 0:00 to 0:05: their median was 315ms instead of 131ms.",
            ),
            (
                (Trouble::Slowing(MEDIANS), 55, Some(SEARCH)),
                "GET /search grew slower: its median rose from 131ms to 315ms.",
            ),
        ] {
            let lines = event_lines(&summary(&[event]), &[]);
            assert_eq!(format!("{}{}", lines[0].mark, lines[0].text), expected);
        }
    }

    #[test]
    fn of_many_events_the_warnings_stay_and_the_verdict_names_the_first() {
        let mut events: Vec<_> = (0..5)
            .map(|number| (Trouble::Slow(MEDIANS), 6 * number, None))
            .collect();
        events.extend([(STALL, 40, None), (STALL, 50, None)]);
        let summary = summary(&events);
        let lines = event_lines(&summary, &[]);
        let marks: Vec<_> = lines.iter().map(|line| line.mark).collect();
        assert_eq!(marks, ["", "", "", "!", "!"]);
        assert_eq!(lines[4].text, "No response from 0:50 to 0:55. (2 more in summary.json)");
        assert_eq!(
            verdict(&summary),
            "passed, but there was no response from 0:40 to 0:45 (1 more event)"
        );
    }
}
