//! Determines whether requests, checks and iterations fail because of the load. The latency does not show that, because
//! a target that rejects requests does so quickly.
//!
//! `--find-limit` runs *trials* of the test with different loads. The *usual* failures are those that occur under any
//! load, for example because the script requests a page that does not exist.

use protocol::RunnerName;
use results::RunnerFinding;

use crate::Trial;

/// How far the share of failures can rise above the usual share before the load counts as too high. If 10% fail under a
/// light load, a heavier load is too high only if more than 15% fail.
pub const SMALL_SHARE: f64 = 0.05;
/// A load is clearly larger than another if its rate is more than this many times higher.
const CLEARLY_LARGER: f64 = 1.5;
/// If a larger share than this fails, the target does not work at all, whatever the load.
const NEARLY_ALL: f64 = 0.9;
/// The result does not mention a usual share of failures that is below this.
const NEARLY_NOTHING: f64 = 0.005;

/// Why a load is too much for the target.
#[derive(Debug, Clone, PartialEq)]
pub enum TrialFailure {
    /// These thresholds failed, such as `http_req_duration p(95)<500`.
    Thresholds(Vec<String>),
    /// The thresholds pass overall, but a runner failed on its own: a threshold with abortOnFail stopped it, or its
    /// script marked the test as failed.
    Runners(Vec<(RunnerName, RunnerFinding)>),
    /// This share of the requests, checks or iterations failed.
    Share {
        of: Failing,
        share: f64,
        /// The share that fails under a light load, for comparison. `None` if that is almost nothing, or about as much
        /// as `share`.
        usual: Option<f64>,
    },
    /// k6 dropped this share of the iterations, because no VU was free.
    LeftOut(f64),
    /// k6 cut off this share of the iterations, because they did not finish in time.
    Interrupted(f64),
    /// Requests piled up, so that the trial took this many seconds longer than planned.
    Backlog(f64),
    /// Requests waited this many ms for a connection, which `http_req_duration` does not include.
    SlowConnections(f64),
    /// No iteration finished, because all VUs are still waiting for a response.
    Hangs,
}

/// What can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failing {
    Requests,
    Checks,
    Iterations,
}

/// The shares of requests, checks and iterations that failed, each from 0 to 1.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct FailedShares {
    /// Requests of any protocol, including those that got no connection.
    pub requests: f64,
    pub checks: f64,
    /// Iterations that threw an exception, for example because a gRPC client got no connection.
    pub iterations: f64,
}

impl FailedShares {
    /// Finds a share that is too high compared with the `usual` one. `None` if there is none.
    pub fn failure_due_to_load(&self, usual: &Self) -> Option<TrialFailure> {
        failure_of_kind(Failing::Requests, self.requests, usual.requests)
            .or(failure_of_kind(Failing::Checks, self.checks, usual.checks))
            .or(failure_of_kind(Failing::Iterations, self.iterations, usual.iterations))
    }
}

/// Returns a failure if clearly more fails than usual, or if nearly everything fails.
///
/// - `share`: what failed under this load.
/// - `usual_share`: what fails under any load.
fn failure_of_kind(kind: Failing, share: f64, usual_share: f64) -> Option<TrialFailure> {
    let has_risen = share > usual_share + SMALL_SHARE;
    let is_share_acceptable = !has_risen && share <= NEARLY_ALL;
    if is_share_acceptable {
        return None;
    }
    let is_usual_share_worth_showing = has_risen && usual_share >= NEARLY_NOTHING;
    let usual = is_usual_share_worth_showing.then_some(usual_share);
    Some(TrialFailure::Share { of: kind, share, usual })
}

/// What fails under any load.
pub fn usual_failures(trials: &[Trial]) -> FailedShares {
    FailedShares {
        requests: usual_share(trials, |failed| failed.requests),
        checks: usual_share(trials, |failed| failed.checks),
        iterations: usual_share(trials, |failed| failed.iterations),
    }
}

/// Whether nearly everything fails under any load, so that there is no need to try even lighter ones.
pub fn nothing_works(trials: &[Trial]) -> bool {
    let usual = usual_failures(trials);
    usual.requests > NEARLY_ALL || usual.checks > NEARLY_ALL || usual.iterations > NEARLY_ALL
}

/// The share that fails under any load, taken from the trial with the lightest load. Returns 0 if even that load may
/// have caused its failures.
///
/// `share_of`: selects the share of requests, checks or iterations.
fn usual_share(trials: &[Trial], share_of: fn(&FailedShares) -> f64) -> f64 {
    let Some(lightest) = lightest_trial(trials, share_of) else {
        return 0.0;
    };
    let light_share = share_of(&lightest.measured.failed);
    if light_share <= SMALL_SHARE {
        // These are too few failures to suggest an overload.
        return light_share;
    }
    for trial in trials {
        // Compare the measured request rates, not the planned loads. k6 always runs at least one VU, so 1/256 and 1/128
        // of the script's load may turn out the same.
        let has_larger_load = trial.measured.rate > CLEARLY_LARGER * lightest.measured.rate;
        let has_no_more_failures = share_of(&trial.measured.failed) <= light_share + SMALL_SHARE;
        if has_larger_load && has_no_more_failures {
            // A higher load did not cause more failures, so they have another cause.
            return light_share;
        }
    }
    // No trial shows that these failures are independent of the load, so none of them count as usual.
    0.0
}

/// The trial with the lightest load. If that load was tried several times, this is the trial with the fewest failures,
/// because the others may have failed by chance.
fn lightest_trial(trials: &[Trial], share_of: fn(&FailedShares) -> f64) -> Option<&Trial> {
    let trials_with_load = trials.iter().filter(|trial| trial.measured.rate > 0.0);
    trials_with_load.min_by(|a, b| {
        // `part` is the fraction of the script's load that a trial generates.
        let by_load = a.part.share().total_cmp(&b.part.share());
        let by_failures = share_of(&a.measured.failed).total_cmp(&share_of(&b.measured.failed));
        by_load.then(by_failures)
    })
}

#[cfg(test)]
mod tests {
    use protocol::LoadPart;

    use super::*;
    use crate::calculated_targets::{answers, trial};
    use crate::{Measurements, TrialVerdict};

    #[test]
    fn only_failures_that_a_light_load_does_not_have_are_due_to_the_load() {
        // Each trial: the denominator of its part of the load, and the share of the requests that failed.
        for (trials, usual, failure) in [
            (&[(16, 0.0), (8, 0.04)][..], 0.0, None),
            (&[(16, 0.0), (8, 0.06)], 0.0, Some((0.06, None))),
            (&[(16, 0.04), (8, 0.08)], 0.04, None),
            (&[(16, 0.04), (8, 0.5)], 0.04, Some((0.5, Some(0.04)))),
            // A lighter load shows whether the first one was too much.
            (&[(16, 0.3)], 0.0, Some((0.3, None))),
            (&[(16, 0.3), (64, 0.1)], 0.0, Some((0.1, None))),
            (&[(16, 0.3), (64, 0.1), (256, 0.01)], 0.01, None),
            (&[(16, 0.3), (64, 0.3)], 0.3, None),
            (&[(16, 0.3), (16, 0.0)], 0.0, None),
            // With either part, k6 generates the smallest load that it can.
            (&[(1600, 0.3), (6400, 0.3)], 0.0, Some((0.3, None))),
            // Nothing works.
            (&[(16, 1.0)], 0.0, Some((1.0, None))),
            (&[(16, 1.0), (64, 1.0)], 1.0, Some((1.0, None))),
        ] {
            let trials: Vec<Trial> = trials
                .iter()
                .map(|(denominator, requests)| {
                    let part = LoadPart { numerator: 1, denominator: *denominator };
                    let failed = FailedShares { requests: *requests, ..FailedShares::default() };
                    let rate = (800.0 * part.share()).max(1.0);
                    trial(
                        part,
                        Measurements { failed, ..answers(rate, 20.0) },
                        TrialVerdict::NoLoad,
                    )
                })
                .collect();
            let found = usual_failures(&trials);
            assert_eq!(found.requests, usual, "{failure:?}");
            let last = trials.last().unwrap();
            let of = Failing::Requests;
            let expected = failure.map(|(share, usual)| TrialFailure::Share { of, share, usual });
            assert_eq!(last.measured.failed.failure_due_to_load(&found), expected);
            assert_eq!(nothing_works(&trials), usual == 1.0);
        }
    }
}
