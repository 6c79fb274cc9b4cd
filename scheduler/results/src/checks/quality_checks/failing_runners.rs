//! Finds the few runners that have nearly all failed requests, as when a firewall does not know one node's address.
//!
//! Runners take turns, and so does a balancer or a rate limit. So one runner can get all of a target's bad answers, and
//! is named only for failures that may depend on the sender.

use protocol::Attempts;
use record::{MeasuredByRunner, RunnerRow};

use crate::findings::finding::Finding;
use crate::findings::runner_finding::RunnerFinding;
use crate::summary::measured::MeasuredStage;

/// Fewer failures can be in one runner by chance.
const MIN_FAILURES: u64 = 10;
/// "Nearly all" are this many times as many as the rest, both as a number and as a share of the requests.
const MARGIN: f64 = 10.0;

/// Only runners of the same script are compared.
pub fn failing_runners(measured: &MeasuredStage, rows: &[RunnerRow]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (script, _merged) in measured.merged_by_script() {
        let (names, runners): (Vec<_>, Vec<_>) = rows
            .iter()
            .filter(|row| script.is_none() || row.script.as_deref() == script)
            .filter_map(|row| Some((&row.runner, row.measured.as_ref()?)))
            .filter(|(_name, measured)| measured.attempts.requests > 0)
            .unzip();
        if let Some(Outliers { positions, here, elsewhere }) = outliers(&runners) {
            for position in positions {
                let finding = RunnerFinding::HasMostFailures { here, elsewhere };
                findings.push(Finding::Runner(names[position].clone(), finding));
            }
        }
    }
    findings
}

#[derive(Default)]
struct Outliers {
    positions: Vec<usize>,
    here: Attempts,
    elsewhere: Attempts,
}

/// Finds the runners that were kept out. Over half of such a runner's failures must be of a kind that may depend on the
/// sender. These runners must be at most half of the `runners`, and must have nearly all failures.
fn outliers(runners: &[&MeasuredByRunner]) -> Option<Outliers> {
    let share = |attempts: &Attempts| attempts.failed_share().unwrap_or(0.0);
    let highest_share = runners
        .iter()
        .map(|runner| share(&runner.attempts))
        .reduce(f64::max)?;
    let mut outliers = Outliers::default();
    for (position, MeasuredByRunner { attempts, kept_out, .. }) in runners.iter().enumerate() {
        let is_kept_out = *kept_out >= MIN_FAILURES && *kept_out > attempts.failed / 2;
        if is_kept_out && MARGIN * share(attempts) > highest_share {
            outliers.positions.push(position);
            outliers.here.add(*attempts);
        } else {
            outliers.elsewhere.add(*attempts);
        }
    }
    let Outliers { here, elsewhere, .. } = outliers;
    let are_few = 2 * outliers.positions.len() <= runners.len();
    let expected_elsewhere = share(&here) * elsewhere.requests as f64;
    let far_more_than_elsewhere = MARGIN * elsewhere.failed.max(1) as f64;
    let have_nearly_all = expected_elsewhere.min(here.failed as f64) >= far_more_than_elsewhere;
    (are_few && have_nearly_all).then_some(outliers)
}

#[cfg(test)]
mod tests {
    use protocol::{LiveMetrics, RunnerResult};

    use super::*;
    use crate::merge::describe_runner::measured_by_runner;

    /// The positions of the runners that are named if all failures have this reason.
    fn named(runners: &[(u64, u64)], reason: &str) -> Vec<usize> {
        let mut measured = Vec::new();
        for (failed, requests) in runners.iter().copied() {
            let failures = [(format!("GET /: {reason}").into(), failed)].into();
            let live = Some(LiveMetrics { failures, ..LiveMetrics::default() });
            let of_result =
                measured_by_runner(&RunnerResult { live, ..RunnerResult::default() }, &[], 1);
            measured
                .push(MeasuredByRunner { attempts: Attempts { requests, failed }, ..of_result });
        }
        let borrowed: Vec<_> = measured.iter().collect();
        outliers(&borrowed).unwrap_or_default().positions
    }

    #[test]
    fn no_runner_is_named_for_what_the_target_answered() {
        for (status, is_named) in
            [(403, true), (500, false), (429, false), (404, false), (14, false)]
        {
            let named = named(&[(0, 30), (30, 30)], &format!("status {status}"));
            assert_eq!(!named.is_empty(), is_named, "{status}");
        }
    }

    #[test]
    fn a_few_runners_are_named_if_nearly_all_failures_are_theirs() {
        // Each runner's failed requests, and all its requests.
        for (runners, expected) in [
            (vec![(0, 30), (30, 30), (0, 30)], vec![1]),
            (vec![(9000, 9000), (2, 100)], vec![0]),
            (vec![(50, 100), (1, 100), (90, 100), (3, 100)], vec![0, 2]),
            (vec![(30, 30)], vec![]),
            (vec![(0, 100), (0, 100)], vec![]),
            (vec![(4, 100), (0, 100)], vec![]),
            (vec![(20, 100), (5, 100), (6, 100)], vec![]),
            (vec![(50, 100), (50, 100), (0, 100)], vec![]),
            (vec![(50, 1000), (0, 10)], vec![]),
        ] {
            assert_eq!(named(&runners, "dial: i/o timeout"), expected, "{runners:?}");
        }
    }
}
