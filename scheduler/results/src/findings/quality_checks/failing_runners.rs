//! Finds the few runners that have nearly all failed requests, as when a firewall does not know one node's address.

use protocol::Attempts;

use crate::{Finding, RunnerFinding, Summary};

/// Fewer failures can be in one runner by chance.
const FEWEST_FAILURES: u64 = 10;
/// "Nearly all" are this many times as many as the rest, both as a number and as a share of the requests.
const MARGIN: f64 = 10.0;

/// Only runners of the same script are compared.
pub fn failing_runners(summary: &Summary) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (script, _merged) in summary.merged_by_script() {
        let mut names = Vec::new();
        let mut attempts = Vec::new();
        for row in &summary.runners {
            if let Some(measured) = &row.measured
                && measured.attempts.requests > 0
                && (script.is_none() || row.script.as_deref() == script)
            {
                names.push(&row.runner);
                attempts.push(measured.attempts);
            }
        }
        if let Some(Outliers { positions, here, elsewhere }) = outliers(&attempts) {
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

fn outliers(runners: &[Attempts]) -> Option<Outliers> {
    let share = |attempts: &Attempts| attempts.failed_share().unwrap_or(0.0);
    let highest_share = runners.iter().map(share).reduce(f64::max)?;
    let mut outliers = Outliers::default();
    for (position, attempts) in runners.iter().enumerate() {
        if attempts.failed >= FEWEST_FAILURES && MARGIN * share(attempts) > highest_share {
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
    use super::*;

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
            let attempts = Vec::from_iter(
                runners
                    .iter()
                    .map(|&(failed, requests)| Attempts { requests, failed }),
            );
            assert_eq!(outliers(&attempts).unwrap_or_default().positions, expected, "{runners:?}");
        }
    }
}
