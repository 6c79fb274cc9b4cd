//! Decides what `--find-limit` does next: try another load, try the same one again, or stop.
//!
//! Each *trial* runs the test with a *part* of the script's load, such as 3/16. Its *share* is the same as a decimal
//! number. A load *holds* if the target sustains it, and the *limit* is the highest such load.
//!
//! The load doubles until it is too much. Then the search narrows the gap between two *bounds*: `low`, the trial with
//! the largest load that holds, and `high`, the trial with the smallest load that fails.

use protocol::LoadPart;

use crate::bounds::{Bounds, is_last_above_limit, is_within_limit};
use crate::failures::nothing_works;
use crate::{LoadUnit, Search, Trial, TrialVerdict};

/// The part of the load that a search begins with.
const FIRST_SHARE: f64 = 1.0 / 16.0;
/// The search gives up if no load holds down to this part.
const MIN_SHARE: f64 = 1.0 / 10_000.0;
/// While no load holds, each one is this many times smaller than the last.
const STEP_DOWN: f64 = 4.0;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum SearchStep {
    Try(LoadPart),
    /// Wait until the target has recovered from the last trial, and try the same load again.
    TryAgain(LoadPart),
    /// Both bounds are known, or the full load holds, or no load does.
    Stop,
}

/// `precision`: the maximum gap between both bounds, as a share of the higher one.
pub fn next_step(search: &Search, precision: f64) -> SearchStep {
    let trials = &search.trials;
    let Some(last) = trials.last() else {
        return SearchStep::Try(part_near(search, FIRST_SHARE, precision));
    };
    if nothing_works(trials) {
        // Nearly all requests fail, and a lower load did not help.
        return SearchStep::Stop;
    }
    // A failure is certain only if the same load failed twice, or if the target answered far too few requests.
    let may_have_failed_by_chance = !is_within_limit(last) && !is_last_above_limit(trials);
    if may_have_failed_by_chance {
        return SearchStep::TryAgain(last.part);
    }

    let Bounds { low, high, .. } = Bounds::from_trials(trials);
    let Some(low) = low else {
        return step_down(search, last, precision);
    };
    let Some(high) = high else {
        return step_up(search, low, precision);
    };
    let step = smallest_step(search);
    let next_share = share_between(search.unit, low, high, precision)
        .max(low.part.share() + step)
        .min(high.part.share() - step);
    let between = part_near(search, next_share, precision);
    // The bounds may be so close that there is no simple fraction between them.
    let is_new = between != low.part && between != high.part;
    let gap = high.part.share() - low.part.share();
    // The margin covers rounding errors.
    let are_bounds_close = gap <= precision * high.part.share() || gap < 1.5 * step;
    if is_new && !are_bounds_close {
        SearchStep::Try(between)
    } else {
        confirm_bounds(trials, low, high)
    }
}

/// The next step if no load has held yet. `last` is then the smallest load so far.
fn step_down(search: &Search, last: &Trial, precision: f64) -> SearchStep {
    let share = last.part.share() / STEP_DOWN;
    // k6 always runs at least one iteration, so there is no smaller load than that.
    let planned = last.measured.planned_iterations;
    let was_one_iteration = planned.is_some_and(|planned| planned <= 1.0);
    let part = part_near(search, share, precision);
    if share < MIN_SHARE || was_one_iteration || part.share() >= last.part.share() {
        SearchStep::Stop
    } else {
        SearchStep::Try(part)
    }
}

/// The next step if no load has failed yet: doubles the load, up to the script's full load.
fn step_up(search: &Search, low: &Trial, precision: f64) -> SearchStep {
    if low.part == LoadPart::WHOLE {
        return SearchStep::Stop;
    }
    let share = f64::min(2.0 * low.part.share(), 1.0);
    SearchStep::Try(part_near(search, share, precision))
}

/// The share of the load that one VU stands for. 0 if that is unknown.
fn smallest_step(search: &Search) -> f64 {
    search.most_vus.map_or_default(|vus| 1.0 / vus as f64)
}

/// Rounds a share to a whole number of VUs. If that number is unknown, rounds it to a simple fraction, such as 3/16,
/// because a large denominator costs k6 much time and memory.
fn part_near(search: &Search, share: f64, precision: f64) -> LoadPart {
    match search.most_vus {
        Some(vus) => LoadPart::from_vus((share * vus as f64).round(), vus),
        None => LoadPart::near(share, precision / 10.0),
    }
}

/// Ends the search if both bounds are certain. The load that fails must have failed twice. The load that holds must be
/// the last one tried, because the target may have become slower since an earlier trial.
fn confirm_bounds(trials: &[Trial], low: &Trial, high: &Trial) -> SearchStep {
    let mut failures_of_high = 0;
    for trial in trials {
        if trial.part == high.part && !is_within_limit(trial) {
            failures_of_high += 1;
        }
    }
    if failures_of_high < 2 {
        // `TryAgain` first waits for the target to recover, which is only needed right after a failure.
        let has_just_failed = trials.last().is_some_and(|last| !is_within_limit(last));
        return if has_just_failed {
            SearchStep::TryAgain(high.part)
        } else {
            SearchStep::Try(high.part)
        };
    }
    let was_low_tried_last = trials.last().is_some_and(|last| last.part == low.part);
    // If the load was too small to give any VU something to do, there is nothing to confirm.
    let was_too_small = low.verdict == TrialVerdict::NoLoad;
    if was_low_tried_last || was_too_small {
        SearchStep::Stop
    } else {
        SearchStep::Try(low.part)
    }
}

/// The next load between both bounds.
fn share_between(unit: LoadUnit, low: &Trial, high: &Trial, precision: f64) -> f64 {
    // Estimating the limit from the response rate works only for arrival rates. A fixed number of VUs just sends fewer
    // requests when the target is slow.
    if unit != LoadUnit::Users
        && let Some(share) = share_near_limit(low, high, precision)
    {
        return share;
    }
    // Use the geometric mean, because the bounds may be far apart: between 1/16 and 1, it is 1/4.
    f64::sqrt(low.part.share() * high.part.share())
}

/// Estimates the limit from the responses to the load that failed, because an overloaded target answers about as many
/// requests as it can. Returns a load near it, or `None` if the estimate is useless.
fn share_near_limit(low: &Trial, high: &Trial, precision: f64) -> Option<f64> {
    let low_share = low.part.share();
    let high_share = high.part.share();
    // Successful requests per second.
    let low_rate = low.measured.good_rate();
    let high_rate = high.measured.good_rate();
    if low_rate == 0.0 {
        // The load was too small to show anything.
        return None;
    }
    // If the smaller load got 100 responses a second, and the larger one 150, the limit is 1.5 times the smaller.
    let limit = low_share * (high_rate / low_rate);
    let is_low_above_limit = low_share > limit * (1.0 + precision);
    if is_low_above_limit {
        // The estimate is wrong, because a load above it holds. Something other than the load delayed the responses.
        return None;
    }
    let is_low_far_below_limit = low_share < limit * (1.0 - precision);
    let share = if is_low_far_below_limit {
        // Aim just below the limit, where the load should still hold.
        limit * (1.0 - precision / 2.0)
    } else {
        // `low` is at the limit, so aim just above it, where the load should fail. Add only 0.9 of the precision, so
        // that the bounds are still close enough if `part_near` rounds up by the other tenth.
        low_share * (1.0 + 0.9 * precision)
    };
    // A load this close to one that fails would show little.
    let is_close_to_high = share > high_share * (1.0 - precision);
    if is_close_to_high { None } else { Some(share) }
}

#[cfg(test)]
mod tests {
    use protocol::Shortage;

    use super::*;
    use crate::calculated_targets::{PRECISION, Target, answers, search_on, trial};
    use crate::{Measurements, TrialFailure, Weakness};

    /// Answers this many requests per second. With more, a queue grows for 10 s.
    fn queue(load: f64, capacity: f64) -> Measurements {
        let is_overloaded = load > capacity;
        answers(load.min(capacity), if is_overloaded { 200.0 * load / capacity } else { 22.0 })
    }

    fn steep(load: f64, _second: f64) -> Measurements {
        queue(load, 190.0)
    }

    /// Answers everything, but gets slower as the load grows: 200 ms at 190 requests per second.
    fn soft(load: f64, _second: f64) -> Measurements {
        answers(load, 20.0 + 180.0 * (load / 190.0).powi(2))
    }

    /// Answers this many requests per second, and rejects all others at once. No threshold notices it.
    fn refuse(load: f64, capacity: f64) -> Measurements {
        let mut measured = answers(load, 20.0);
        measured.failed.requests = (1.0 - capacity / load).max(0.0);
        measured
    }

    fn refuses(load: f64, _second: f64) -> Measurements {
        refuse(load, 190.0)
    }

    /// Rejects most of even the first load, which is 50 requests per second.
    fn refuses_from_the_start(load: f64, _second: f64) -> Measurements {
        refuse(load, 19.0)
    }

    fn refuses_everything(load: f64, _second: f64) -> Measurements {
        refuse(load, 0.0)
    }

    /// A tenth of the requests are for pages that do not exist.
    fn misses_pages(load: f64, second: f64) -> Measurements {
        let mut measured = steep(load, second);
        measured.failed.requests = 0.1;
        measured
    }

    /// Stalls for a moment every minute, which makes any trial fail.
    fn stops_each_minute(load: f64, second: f64) -> Measurements {
        let stops = second % 60.0 < 12.0;
        if stops { answers(load, 1500.0) } else { steep(load, second) }
    }

    /// Restarts after half a minute, and answers little in the meantime.
    fn starts_again(load: f64, second: f64) -> Measurements {
        let is_away = (24.0..36.0).contains(&second);
        if is_away {
            answers(0.1 * load, 9000.0)
        } else {
            steep(load, second)
        }
    }

    /// Handles 190 requests per second for a minute, and then only 120.
    fn becomes_slower(load: f64, second: f64) -> Measurements {
        queue(load, if second < 60.0 { 190.0 } else { 120.0 })
    }

    /// The runners cannot send more than 190 requests per second.
    fn weak_runners(load: f64, second: f64) -> Measurements {
        let shortage = if load > 190.0 { Some(Shortage::NoCpuLeft) } else { None };
        Measurements { shortage, ..steep(load, second) }
    }

    fn takes_everything(load: f64, _second: f64) -> Measurements {
        answers(load, 20.0)
    }

    fn takes_nothing(load: f64, _second: f64) -> Measurements {
        answers(load, 900.0)
    }

    #[test]
    fn the_limit_is_found_whatever_the_target_does_above_it() {
        let cases: [(&str, Target, f64, usize); 9] = [
            ("steep", steep, 190.0, 9),
            ("soft", soft, 190.0, 14),
            // A load of which a twentieth is rejected still holds.
            ("refuses", refuses, 190.0 / 0.95, 9),
            ("refuses from the start", refuses_from_the_start, 19.0 / 0.95, 12),
            ("misses pages", misses_pages, 190.0, 12),
            ("stops each minute", stops_each_minute, 190.0, 12),
            ("starts again", starts_again, 190.0, 12),
            ("becomes slower", becomes_slower, 120.0, 18),
            ("weak runners", weak_runners, 190.0, 9),
        ];
        for (name, target, limit, most_trials) in cases {
            let search = search_on(target);
            let mut table = String::new();
            for trial in &search.trials {
                table += &format!("{} {:.0} {:?}\n", trial.part, search.load(trial), trial.verdict);
            }
            let answer = search.answer();
            let holds = answer.holds.expect("a light load holds").load;
            let fails = answer.fails.expect("a high load fails").load;
            assert!(holds <= limit && limit <= fails, "{name}: {holds} to {fails}\n{table}");
            assert!(fails - holds <= PRECISION * fails, "{name}: {holds} to {fails}\n{table}");
            assert!(search.trials.len() <= most_trials, "{name}\n{table}");
        }
    }

    #[test]
    fn the_smallest_load_is_not_made_again_and_again() {
        let too_slow = takes_nothing(50.0, 0.0);
        let one_iteration = Measurements { planned_iterations: Some(0.5), ..too_slow.clone() };
        for (most_vus, measured) in [(Some(4), too_slow), (None, one_iteration)] {
            let mut search = Search { most_vus, trials: Vec::new(), ..search_on(takes_nothing) };
            while let SearchStep::Try(part) | SearchStep::TryAgain(part) =
                next_step(&search, PRECISION)
            {
                let verdict = TrialVerdict::Fails(TrialFailure::Hangs);
                search.trials.push(trial(part, measured.clone(), verdict));
            }
            assert_eq!(search.trials.len(), 2, "{most_vus:?}");
            assert!(search.answer().fails.is_some());
        }
    }

    #[test]
    fn there_is_no_load_between_two_numbers_of_vus() {
        for unit in [LoadUnit::Users, LoadUnit::RequestsPerSecond] {
            for most_that_hold in 1..12 {
                let mut search = search_on(takes_everything);
                search = Search { unit, most_vus: Some(12), trials: Vec::new(), ..search };
                while let SearchStep::Try(part) | SearchStep::TryAgain(part) =
                    next_step(&search, PRECISION)
                {
                    let users = (12 * part.numerator / part.denominator) as f64;
                    let holds = users <= f64::from(most_that_hold);
                    let verdict = if holds {
                        TrialVerdict::Holds
                    } else {
                        TrialVerdict::Fails(TrialFailure::Hangs)
                    };
                    let measured = Measurements { users, ..answers(users, 20.0) };
                    search.trials.push(trial(part, measured, verdict));
                }
                let answer = search.answer();
                let bounds =
                    [answer.holds, answer.fails].map(|bound| bound.map(|it| it.load as u32));
                assert_eq!(bounds, [Some(most_that_hold), Some(most_that_hold + 1)]);
                assert!(search.trials.len() <= 12, "{most_that_hold}: {}", search.trials.len());
            }
        }
    }

    #[test]
    fn a_load_that_does_not_hold_any_more_is_named() {
        let answer = search_on(becomes_slower).answer();
        let before = answer.held_before.unwrap().load;
        assert!((170.0..190.0).contains(&before), "{before}");
        assert_eq!(search_on(stops_each_minute).answer().held_before, None);
    }

    #[test]
    fn weak_runners_say_nothing_about_the_target() {
        let answer = search_on(weak_runners).answer();
        let fails = answer.fails.unwrap();
        let weakness = Weakness::Shortage(Shortage::NoCpuLeft);
        assert_eq!(fails.verdict, TrialVerdict::RunnersTooWeak(weakness));
        // Two of them send about 185 of 800 requests per second.
        assert_eq!(answer.runners_needed, Some(9));
    }

    #[test]
    fn a_search_ends_where_there_is_no_limit() {
        let search = search_on(takes_everything);
        let answer = search.answer();
        assert_eq!(answer.fails, None);
        assert_eq!(answer.holds.map(|holds| holds.load), Some(800.0));

        for (target, most_trials) in [(takes_nothing as Target, 10), (refuses_everything, 3)] {
            let search = search_on(target);
            let answer = search.answer();
            assert_eq!(answer.holds, None);
            assert!(answer.fails.is_some());
            assert!(search.trials.len() <= most_trials, "{}", search.trials.len());
        }
    }
}
