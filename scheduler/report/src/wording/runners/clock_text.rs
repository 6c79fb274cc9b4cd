//! The words for clocks that were corrected, were not compared, or were far apart.

use model::{ClocksApart, name_with_node};
use program::units::{counted, duration_text, short_duration_text};
use protocol::{ClockReference, RunnerName, Uncompared};
use record::RunnerRow;
use results::{CorrectedClock, Finding, Summary};

use crate::wording::common::phrases::shown_count;

/// A line only counts the clocks beyond these.
const MAX_NAMED_CLOCKS: usize = 3;

/// What to do about clocks that were far apart.
pub fn advice_on_clocks(summary: &Summary) -> String {
    let advice =
        "the runners did not start together: give all of them the same NTP servers in TMINUS_NTP";
    let has_compared = |row: &RunnerRow| row.clock_reference == Some(ClockReference::ApiServer);
    let has_failed = |finding: &Finding| matches!(finding, Finding::ClocksUncompared { .. });
    if summary.runners.iter().any(has_compared) || summary.findings.iter().any(has_failed) {
        return advice.to_owned();
    }
    format!(
        "{advice}. In one cluster without --at, it is enough to leave that unset, with an agent of 0.24 or later"
    )
}

/// `the clocks of 6 runners were not compared, because GET /api got the status 403 from the API server`
pub fn uncompared_clocks_text(runners: usize, why: Uncompared) -> String {
    let reason = match why {
        Uncompared::NoAnswer => "the API server did not tell its time".to_owned(),
        Uncompared::Status(status) => {
            format!("GET /api got the status {status} from the API server")
        }
        Uncompared::OtherServers => {
            "only other API servers answered than the one that tminus reached".to_owned()
        }
        Uncompared::Contradictory => {
            "the API servers contradict each other about the time".to_owned()
        }
    };
    if runners == 1 {
        format!("the clock of 1 runner was not compared, because {reason}")
    } else {
        format!("the clocks of {runners} runners were not compared, because {reason}")
    }
}

/// `corrected for 2 wrong clocks: node3 is 450ms behind, node2 is 350ms ahead`
pub fn corrected_clocks_text(clocks: &[CorrectedClock]) -> String {
    let (named, others) = clocks.split_at(shown_count(clocks.len(), MAX_NAMED_CLOCKS));
    let mut texts: Vec<_> = named.iter().map(corrected_clock_text).collect();
    if !others.is_empty() {
        texts.push(format!("and {} more", others.len()));
    }
    format!("corrected for {}: {}", counted(clocks.len(), "wrong clock"), texts.join(", "))
}

fn corrected_clock_text(clock: &CorrectedClock) -> String {
    let amount = short_duration_text(clock.milliseconds_ahead.abs());
    let direction = if clock.milliseconds_ahead < 0.0 { "behind" } else { "ahead" };
    format!("{} is {amount} {direction}", clock.machine)
}

/// `the clock of load-2 on node2 was at least 1.7s ahead of load-0 on node1`
pub fn clocks_apart_text(apart: &ClocksApart, runners: &[RunnerRow]) -> String {
    // Round down, because it is a lower bound.
    let milliseconds = apart.at_least.num_milliseconds() / 10 * 10;
    format!(
        "the clock of {} was at least {} ahead of {}",
        placed_name(&apart.ahead, runners),
        duration_text(milliseconds as f64),
        placed_name(&apart.behind, runners)
    )
}

fn placed_name(name: &RunnerName, runners: &[RunnerRow]) -> String {
    let row = runners.iter().find(|row| row.runner == *name);
    name_with_node(name, row.and_then(|row| row.node.as_deref()))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use chrono::TimeDelta;
    use model::{RunnerState, StageOutcome};
    use protocol::Phase;
    use results::{Verdict, fixtures};
    use serde_json::json;

    use super::*;
    use crate::wording::judging::finding_lists::notes;
    use crate::wording::judging::verdict::verdict;
    use crate::wording::load::counted_text::counted_sentences;
    use crate::wording::runners::runners_line::runners_line;

    /// A runner on each node, with the API server's time. `corrections` are in milliseconds.
    fn outcome(start_only: bool, corrections: &[i64]) -> StageOutcome {
        let mut runners = Vec::new();
        for (index, correction) in corrections.iter().enumerate() {
            let name = format!("load-{index}");
            let mut runner = if start_only {
                fixtures::counting(&name, Phase::Finished, &[(index, 0), (10, 5)])
            } else {
                fixtures::finished(&name, 0, json!({}))
            };
            runner.node = Some(format!("node{index}"));
            let start = start_of(&mut runner);
            start.clock_error = Some(Duration::from_millis(2));
            start.clock_reference = ClockReference::ApiServer;
            start.clock_correction_microseconds = 1000 * correction;
            runners.push(runner);
        }
        let mut outcome = fixtures::outcome(runners);
        outcome.plan.as_mut().unwrap().is_start_only = start_only;
        outcome
    }

    fn start_of(runner: &mut RunnerState) -> &mut protocol::Start {
        let report = Arc::make_mut(runner.report.as_mut().unwrap());
        report.start.as_mut().unwrap()
    }

    /// The runners that count have only their counters, and a note says so.
    fn notes_beside_totals(summary: &Summary) -> Vec<String> {
        let mut all = notes(summary);
        all.retain(|note| summary.counted().is_none() || !note.starts_with("no totals from"));
        all
    }

    fn responses_sentence(summary: &Summary) -> String {
        counted_sentences(summary).pop().unwrap()
    }

    #[test]
    fn one_note_names_the_worst_corrected_clocks() {
        for (corrections, expected) in [
            (&[0, -350][..], "corrected for 1 wrong clock: node1 is 350ms ahead"),
            (
                &[100, -350, 450, 11_000, -7000, 3],
                "corrected for 5 wrong clocks: node3 is 11s behind, node4 is 7s ahead, node2 is 450ms behind, and 2 more",
            ),
        ] {
            for start_only in [false, true] {
                let summary = fixtures::summary(&outcome(start_only, corrections));
                assert!(notes(&summary).contains(&expected.to_owned()), "{:?}", notes(&summary));
                assert_eq!(summary.verdict(), Verdict::Passed);
            }
        }
    }

    #[test]
    fn clocks_that_were_apart_are_amber_and_leave_no_bound() {
        for start_only in [false, true] {
            let mut outcome = outcome(start_only, &[0, 0]);
            outcome.clocks_apart = Some(ClocksApart {
                ahead: "load-1".into(),
                behind: "load-0".into(),
                at_least: TimeDelta::milliseconds(1749),
            });
            let summary = fixtures::summary(&outcome);
            assert_eq!(summary.verdict(), Verdict::Doubtful);
            let warning =
                "the clock of load-1 on node1 was at least 1.74s ahead of load-0 on node0";
            assert!(verdict(&summary).ends_with(warning), "{}", verdict(&summary));
            // The user has left TMINUS_NTP unset already.
            let advice = "the runners did not start together: give all of them the same NTP servers in TMINUS_NTP";
            assert_eq!(notes_beside_totals(&summary), [advice]);
            assert!(runners_line(&summary).ends_with("of its start time by its own clock"));
        }
    }

    #[test]
    fn one_note_says_why_clocks_were_not_compared() {
        for start_only in [false, true] {
            let mut outcome = outcome(start_only, &[0, 0, 0]);
            let reasons = [Uncompared::NoAnswer, Uncompared::Status(403)];
            for (runner, why) in outcome.runners.iter_mut().zip(reasons) {
                start_of(runner).clock_error = None;
                Arc::make_mut(runner.report.as_mut().unwrap())
                    .clock
                    .uncompared = Some(why);
            }
            let summary = fixtures::summary(&outcome);
            let note = "the clocks of 2 runners were not compared, because GET /api got the status 403 from the API server";
            assert_eq!(notes_beside_totals(&summary), [note]);
            assert_eq!(summary.verdict(), Verdict::Passed);
        }
    }

    #[test]
    fn the_bound_includes_the_distance_between_servers_of_one_name() {
        let mut outcome = outcome(false, &[0, 0]);
        let error = |outcome: &StageOutcome| {
            fixtures::summary(outcome).runners[0]
                .clock_error
                .map(f64::round)
        };
        assert_eq!(error(&outcome), Some(2.0));
        outcome.plan.as_mut().unwrap().are_servers_apart = true;
        assert_eq!(error(&outcome), Some(52.0));
    }

    #[test]
    fn only_runners_with_one_clock_had_responses_within_a_time_of_the_start() {
        let start_only = true;
        let mut outcome = outcome(start_only, &[0, 0]);
        assert_eq!(
            responses_sentence(&fixtures::summary(&outcome)),
            "all 2 runners had responses within 2 s of the start, load-1 last"
        );

        start_of(&mut outcome.runners[0]).clock_reference = ClockReference::Utc;
        assert_eq!(
            responses_sentence(&fixtures::summary(&outcome)),
            "all 2 runners had responses, but load-1 took up to 2 s"
        );

        outcome.runners.remove(1);
        start_of(&mut outcome.runners[0]).clock_error = None;
        assert_eq!(
            responses_sentence(&fixtures::summary(&outcome)),
            "the runner had responses within 1 s of the start"
        );
    }
}
