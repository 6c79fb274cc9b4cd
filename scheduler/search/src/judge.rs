//! Decides what a trial shows about the target. A *trial* is one of the tests that `--find-limit` runs, each with part
//! of the script's load. A load *holds* if the target sustains it.

use protocol::LoadPart;

use crate::bounds::lightest_that_holds;
use crate::failures::usual_failures;
use crate::{FailedShares, Measurements, Trial, TrialFailure, TrialVerdict, Weakness};

/// This share of the iterations may be dropped, or hang.
const MAX_DROPPED_SHARE: f64 = 0.001;
/// While k6 adds a VU, further iterations may find none. It may drop this share of all iterations for that.
const MAX_SHARE_LOST_TO_NEW_VUS: f64 = 0.1;
/// k6 also interrupts iterations that do not hang. Their share may rise by this much.
const MAX_RISE_OF_INTERRUPTIONS: f64 = 0.1;
/// Waiting counts as a backlog from this share of the trial's planned time on, and from one second on.
const LONG_WAIT_SHARE: f64 = 0.25;
/// Responses count as slow if they take this many times longer than under a light load.
const SLOW_FACTOR: f64 = 1.5;

/// Sets the verdicts of all trials. A new trial can change earlier verdicts, because it may reveal how fast the target
/// can be, and what fails under any load.
pub fn judge_all(trials: &mut [Trial]) {
    let usual_failures = usual_failures(trials);
    add_missed_minimums(trials);
    // First judge each trial without a light load to compare with, to find the lightest load that holds.
    for trial in &mut *trials {
        trial.verdict = judge(&trial.measured, None, &usual_failures);
    }
    let Some(lightest_trial) = lightest_that_holds(trials) else {
        return;
    };
    // Then judge each trial again, compared with that load.
    let light = lightest_trial.measured.clone();
    for trial in trials {
        trial.verdict = judge(&trial.measured, Some(&light), &usual_failures);
    }
}

/// The full load must reach all lower limits on Counters. If even that load counts nothing, the size of the load is not
/// the reason, so a lighter one that counts nothing fails too.
fn add_missed_minimums(trials: &mut [Trial]) {
    let never_counted: Vec<_> = trials
        .iter()
        .filter(|trial| trial.part == LoadPart::WHOLE)
        .flat_map(|trial| trial.measured.missed_minimums.clone())
        .filter(|minimum| minimum.has_counted_nothing)
        .collect();
    for Trial { part, measured, .. } in trials {
        let missed: Vec<_> = measured
            .missed_minimums
            .iter()
            .filter(|minimum| *part == LoadPart::WHOLE || never_counted.contains(minimum))
            .map(|minimum| minimum.threshold.clone())
            .collect();
        if measured.failed_test.is_none() && !missed.is_empty() {
            measured.failed_test = Some(TrialFailure::Thresholds(missed));
        }
    }
}

/// - `light`: the measurements under the lightest load that holds. `None` if none has held yet.
/// - `usual_failures`: what fails under any load.
fn judge(
    measured: &Measurements,
    light: Option<&Measurements>,
    usual_failures: &FailedShares,
) -> TrialVerdict {
    // Part of the load was missing, so the trial shows nothing about the target.
    if let Some(missing_runner) = &measured.missing_runner {
        return TrialVerdict::RunnersTooWeak(Weakness::Loss(missing_runner.clone()));
    }
    let has_used_all_vus = measured.left_out_share > MAX_DROPPED_SHARE;
    let has_dropped_iterations =
        has_used_all_vus || measured.share_lost_to_new_vus > MAX_SHARE_LOST_TO_NEW_VUS;
    let has_finished_no_iteration = measured.iterations == 0.0;
    if has_finished_no_iteration && !has_dropped_iterations {
        let light_load_had_iterations = light.is_some_and(|trial| trial.iterations > 0.0);
        let has_vus = measured.users > 0.0;
        let got_no_response = measured.interrupted_share > 0.0 && !measured.has_responses;
        if (light_load_had_iterations && has_vus) || got_no_response {
            return TrialVerdict::Fails(TrialFailure::Hangs);
        }
        // A script may fail the test before its first iteration ends, as with `exec.test.abort()`. That shows that it
        // ran, so it counts as load even without requests.
        let has_runner_failed_test = matches!(measured.failed_test, Some(TrialFailure::Runners(_)));
        let has_generated_load = measured.has_responses || has_runner_failed_test;
        if !has_generated_load {
            return TrialVerdict::NoLoad;
        }
        // The iterations are longer than the trial, so evaluate it by its requests.
    }
    // A failed threshold takes precedence over the share of failed requests, which may be the same problem.
    let failure = (measured.failed_test.clone())
        .or(measured.failed.failure_due_to_load(usual_failures))
        .or(unfinished_work(measured, light.unwrap_or(measured)));
    if failure.is_none() && !has_dropped_iterations {
        // The load holds even if the runners were short of resources, because that only makes the target look worse.
        return TrialVerdict::Holds;
    }
    // Check for a shortage before blaming the target, because it may be the cause of any failure.
    if let Some(shortage) = measured.shortage {
        return TrialVerdict::RunnersTooWeak(Weakness::Shortage(shortage));
    }
    if let Some(failure) = failure {
        return TrialVerdict::Fails(failure);
    }
    if !has_used_all_vus {
        return TrialVerdict::RunnersTooWeak(Weakness::PreAllocatedVus);
    }
    // The only problem left is that k6 dropped iterations, because no VU was free. If responses are as fast as under a
    // light load, the script has too few VUs. Otherwise, or if no load has held yet, the target counts as the cause.
    if let Some(light) = light
        && !is_slower(measured, light)
    {
        return TrialVerdict::RunnersTooWeak(Weakness::Vus);
    }
    TrialVerdict::Fails(TrialFailure::LeftOut(measured.left_out_share))
}

/// Finds waits that no threshold on `http_req_duration` notices, because they leave no sample, or are in another metric.
fn unfinished_work(measured: &Measurements, light: &Measurements) -> Option<TrialFailure> {
    let have_interruptions_risen =
        measured.interrupted_share > light.interrupted_share + MAX_RISE_OF_INTERRUPTIONS;
    if measured.stuck_share > MAX_DROPPED_SHARE || have_interruptions_risen {
        return Some(TrialFailure::Interrupted(measured.interrupted_share));
    }
    let long_wait = f64::max(LONG_WAIT_SHARE * measured.planned_seconds, 1.0);
    if measured.connection_wait > 1e3 * long_wait {
        return Some(TrialFailure::SlowConnections(measured.connection_wait));
    }
    // The last iterations always end late, and with random think times by more or less. A backlog slows most of them.
    let has_ended_late = measured.overrun > light.overrun + long_wait;
    let has_backlog =
        has_ended_late && has_latency_risen(measured.median_iteration, light.median_iteration);
    has_backlog.then_some(TrialFailure::Backlog(measured.overrun))
}

/// Whether responses took clearly longer than under a light load.
fn is_slower(measured: &Measurements, light: &Measurements) -> bool {
    has_latency_risen(measured.median, light.median) || has_latency_risen(measured.p95, light.p95)
}

/// Compares a trial's latency with the latency under a light load. Each is `None` if there were no responses.
fn has_latency_risen(in_trial: Option<f64>, under_light_load: Option<f64>) -> bool {
    match (in_trial, under_light_load) {
        (Some(latency), Some(light_latency)) => latency > SLOW_FACTOR * light_latency,
        // All VUs are still waiting for their first response.
        (None, _) => true,
        // The light load had no responses to compare with.
        (Some(_), None) => false,
    }
}

#[cfg(test)]
mod tests {
    use protocol::Shortage;

    use super::*;
    use crate::MissingRunner;
    use crate::calculated_targets::{answers, trial};
    use crate::failures::Failing;
    use crate::measured::Minimum;

    #[test]
    fn only_the_target_can_make_a_load_fail() {
        let fine = Measurements {
            iterations: 1000.0,
            median: Some(20.0),
            p95: Some(30.0),
            ..Measurements::default()
        };
        let threshold = TrialFailure::Thresholds(vec!["http_req_duration p(95)<200".to_owned()]);
        let too_slow = Measurements { failed_test: Some(threshold.clone()), ..fine.clone() };
        let left_out = Measurements { left_out_share: 0.25, ..fine.clone() };
        let shortage = Some(Shortage::NoCpuLeft);
        let loss = MissingRunner::NotStarted { started: 1, wanted: 2 };
        let too_weak = TrialVerdict::RunnersTooWeak(Weakness::Shortage(Shortage::NoCpuLeft));
        let no_free_vu = TrialFailure::LeftOut(0.25);
        let usual = FailedShares::default();
        let refused = FailedShares { requests: 0.5, ..usual };
        let half_refused = TrialFailure::Share { of: Failing::Requests, share: 0.5, usual: None };
        for (measured, expected) in [
            (fine.clone(), TrialVerdict::Holds),
            (
                Measurements { failed: refused, ..fine.clone() },
                TrialVerdict::Fails(half_refused),
            ),
            (
                Measurements { failed: refused, ..too_slow.clone() },
                TrialVerdict::Fails(threshold.clone()),
            ),
            (Measurements { shortage, ..fine.clone() }, TrialVerdict::Holds),
            (Measurements { left_out_share: 0.0005, ..fine.clone() }, TrialVerdict::Holds),
            (
                Measurements { share_lost_to_new_vus: 0.05, ..fine.clone() },
                TrialVerdict::Holds,
            ),
            (
                Measurements { share_lost_to_new_vus: 0.5, ..fine.clone() },
                TrialVerdict::RunnersTooWeak(Weakness::PreAllocatedVus),
            ),
            (too_slow.clone(), TrialVerdict::Fails(threshold.clone())),
            (Measurements { shortage, ..too_slow.clone() }, too_weak.clone()),
            // Other programs used the CPUs.
            (
                Measurements { had_busy_neighbours: true, ..too_slow.clone() },
                TrialVerdict::Fails(threshold),
            ),
            (
                Measurements { missing_runner: Some(loss.clone()), ..too_slow },
                TrialVerdict::RunnersTooWeak(Weakness::Loss(loss)),
            ),
            // All VUs are active, although responses are as fast as ever.
            (left_out.clone(), TrialVerdict::RunnersTooWeak(Weakness::Vus)),
            (
                Measurements { p95: Some(400.0), ..left_out.clone() },
                TrialVerdict::Fails(no_free_vu.clone()),
            ),
            (Measurements { shortage, ..left_out.clone() }, too_weak.clone()),
            (Measurements::default(), TrialVerdict::NoLoad),
            (
                Measurements { users: 8.0, ..Measurements::default() },
                TrialVerdict::Fails(TrialFailure::Hangs),
            ),
        ] {
            assert_eq!(judge(&measured, Some(&fine), &usual), expected, "{measured:?}");
        }
        assert_eq!(judge(&left_out, None, &usual), TrialVerdict::Fails(no_free_vu));
    }

    #[test]
    fn a_lower_limit_on_a_counter_is_judged_at_the_full_load() {
        // Each trial: the denominator of its part of the load, and whether it counted nothing.
        for (trials, expected) in [
            (&[(2, true)][..], &[true][..]),
            (&[(2, true), (1, false)], &[true, false]),
            (&[(2, true), (1, true)], &[false, false]),
            (&[(2, false), (1, true)], &[true, false]),
        ] {
            let mut judged = Vec::new();
            for (denominator, has_counted_nothing) in trials.iter().copied() {
                let missed_minimums =
                    vec![Minimum { threshold: "orders count>9".to_owned(), has_counted_nothing }];
                let measured = Measurements { missed_minimums, ..answers(50.0, 20.0) };
                judged.push(trial(
                    LoadPart { numerator: 1, denominator },
                    measured,
                    TrialVerdict::NoLoad,
                ));
            }
            judge_all(&mut judged);
            let holds: Vec<_> = judged
                .iter()
                .map(|trial| trial.verdict == TrialVerdict::Holds)
                .collect();
            assert_eq!(holds, expected, "{trials:?}");
        }
    }

    #[test]
    fn a_load_that_is_not_served_in_time_does_not_hold() {
        use TrialFailure::{Backlog, Interrupted, SlowConnections};
        let quick = Measurements {
            planned_seconds: 20.0,
            median_iteration: Some(100.0),
            ..Measurements::default()
        };
        let long = Measurements { interrupted_share: 0.3, ..quick.clone() };
        let cut = |interrupted_share| Measurements { interrupted_share, ..quick.clone() };
        let stuck = |stuck_share| Measurements { stuck_share, ..cut(stuck_share) };
        let late = |overrun, median| Measurements {
            overrun,
            median_iteration: Some(median),
            ..quick.clone()
        };
        let blocked = |connection_wait| Measurements { connection_wait, ..quick.clone() };
        for (measured, light, expected) in [
            (stuck(0.0005), &quick, None),
            (cut(0.01), &quick, None),
            (stuck(0.2), &stuck(0.2), Some(Interrupted(0.2))),
            (cut(0.35), &long, None),
            (cut(0.5), &long, Some(Interrupted(0.5))),
            (late(6.0, 3000.0), &quick, Some(Backlog(6.0))),
            (late(2.0, 1000.0), &quick, None),
            // One think time was long, or all are.
            (late(6.0, 100.0), &quick, None),
            (late(9.0, 9000.0), &late(8.0, 8000.0), None),
            (blocked(300.0), &quick, None),
            (blocked(6000.0), &blocked(6000.0), Some(SlowConnections(6000.0))),
        ] {
            assert_eq!(unfinished_work(&measured, light), expected, "{measured:?}");
        }
    }

    #[test]
    fn iterations_that_are_longer_than_a_trial_are_judged_by_their_requests() {
        let fine = Measurements { users: 8.0, has_responses: true, ..Measurements::default() };
        let threshold = TrialFailure::Thresholds(vec!["http_req_duration p(95)<200".to_owned()]);
        let too_slow = Measurements { failed_test: Some(threshold.clone()), ..fine.clone() };
        let usual = FailedShares::default();
        for light in [None, Some(&fine)] {
            assert_eq!(judge(&fine, light, &usual), TrialVerdict::Holds);
            assert_eq!(judge(&too_slow, light, &usual), TrialVerdict::Fails(threshold.clone()));
        }
    }
}
