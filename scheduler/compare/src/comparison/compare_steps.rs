//! Compares runs with the same plan load by load. Totals hide a gain at one load behind the overload at the next.

use record::{ComparedSteps, RunRecord, Step, StepPair};
use results::{LoadMeasure, median};

use crate::limits::{is_judged, load_limit};

/// Pairs the new run's steps with the earlier runs' steps. None unless both sides have steps.
pub fn compare_steps(now: &RunRecord, before: &[&RunRecord]) -> Option<ComparedSteps> {
    let steps_now = steps_of(now);
    let mut runs = before.to_vec();
    runs.retain(|run| !steps_of(run).is_empty());
    if steps_now.is_empty() || runs.is_empty() {
        return None;
    }
    // The run with the median last good load gives the earlier rows and their marks.
    runs.sort_by(|one, other| held_load(one).total_cmp(&held_load(other)));
    let typical = runs[runs.len() / 2];
    let mut unpaired: Vec<_> = on_shared_grid(typical, now)
        .into_iter()
        .map(|step| with_medians(step, &runs))
        .collect();

    let mut steps = Vec::new();
    for step in on_shared_grid(now, typical) {
        let position = unpaired
            .iter()
            .position(|earlier| is_same_step(earlier, step));
        let before = position.map(|position| unpaired.remove(position));
        steps.push(StepPair { before, now: Some(step.clone()) });
    }
    steps.extend(
        unpaired
            .into_iter()
            .map(|step| StepPair { before: Some(step), now: None }),
    );
    steps.sort_by_key(|pair| pair.either().map(|step| (step.from, step.to)));

    let held = StepPair { before: last_held(typical).cloned(), now: last_held(now).cloned() };
    Some(ComparedSteps {
        steps,
        last_held: (is_judged(typical) && is_judged(now)).then_some(held),
        has_other_thresholds: typical.metrics.thresholds() != now.metrics.thresholds(),
    })
}

fn steps_of(run: &RunRecord) -> &[Step] {
    &run.tminus.run.steps
}

/// A run's steps. Where the `other` run got further on a ramp and has longer steps, equally long steps replace this
/// run's finer ones.
fn on_shared_grid<'a>(run: &'a RunRecord, other: &RunRecord) -> Vec<&'a Step> {
    let mut steps: Vec<_> = steps_of(run).iter().collect();
    for coarse in &run.tminus.run.coarser_steps {
        let is_step_of_other = steps_of(other)
            .iter()
            .any(|step| has_same_time(step, coarse));
        // The last step of an aborted ramp may reach a little beyond a cut.
        let ends_with_fine_step = steps.iter().any(|fine| fine.to == coarse.to);
        if is_step_of_other && ends_with_fine_step {
            steps.retain(|fine| fine.from < coarse.from || coarse.to < fine.to);
            steps.push(coarse);
        }
    }
    steps
}

fn has_same_time(one: &Step, other: &Step) -> bool {
    (one.from, one.to) == (other.from, other.to)
}

fn last_held(run: &RunRecord) -> Option<&Step> {
    load_limit(run)?.held()
}

fn held_load(run: &RunRecord) -> f64 {
    last_held(run).map_or_default(|step| LoadMeasure::for_steps(steps_of(run)).top(step))
}

/// Whether both steps have the same load for most of their time. An abort or a recovery may have cut one step short.
fn is_same_step(one: &Step, other: &Step) -> bool {
    let seconds = |step: &Step| step.to.saturating_sub(step.from);
    let shared = one
        .to
        .min(other.to)
        .saturating_sub(one.from.max(other.from));
    let is_same_time = shared > seconds(one).max(seconds(other)) / 2;
    let is_same_load = one.vus == other.vus && one.rate == other.rate;
    has_same_time(one, other) || (is_same_time && is_same_load)
}

/// This step, with the median of each number over the runs that have the step.
fn with_medians(step: &Step, runs: &[&RunRecord]) -> Step {
    let same: Vec<_> = runs
        .iter()
        .filter_map(|run| {
            let mut all = steps_of(run).iter().chain(&run.tminus.run.coarser_steps);
            all.find(|other| is_same_step(step, other))
        })
        .collect();
    let median_of = |number: fn(&Step) -> Option<f64>| {
        let values: Vec<_> = same.iter().copied().filter_map(number).collect();
        (!values.is_empty()).then(|| median(&values))
    };
    let count_of = |number| median_of(number).unwrap_or(0.0).round() as u64;
    Step {
        requests: count_of(|step| Some(step.requests as f64)),
        failed: count_of(|step| Some(step.failed as f64)),
        dropped: count_of(|step| Some(step.dropped as f64)),
        good_per_second: median_of(|step| Some(step.good_per_second)).unwrap_or(0.0),
        median: median_of(|step| step.median),
        p95: median_of(|step| step.p95),
        ..step.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each step has its end, its rate and its p(95), which holds below 500.
    fn run(steps: &[(i64, u32, u32)]) -> RunRecord {
        let mut file = RunRecord::default();
        let mut from = 0;
        for &(to, rate, p95) in steps {
            let rate = Some([rate.into(); 2]);
            let holds = Some(p95 < 500);
            let step = Step { from, to, rate, p95: Some(p95.into()), holds, ..Step::default() };
            file.tminus.run.steps.push(step);
            from = to;
        }
        file
    }

    #[test]
    fn steps_are_paired_by_their_load_and_their_time() {
        use std::cmp::Ordering::{Equal, Greater, Less};
        let stairs = |second: u32| run(&[(10, 15, 100), (20, 30, second), (30, 45, 3000)]);
        let aborted = || run(&[(10, 15, 700)]);
        let backlog = run(&[(10, 15, 100), (20, 90, 3000), (25, 15, 2000), (50, 15, 110)]);
        let spike = run(&[(10, 15, 90), (20, 90, 900), (50, 15, 95)]);
        for (before, now, expected, order) in [
            (vec![stairs(2000)], stairs(200), "100>100 2000>200 3000>3000", Greater),
            (
                vec![stairs(300), stairs(900), stairs(200)],
                stairs(600),
                "100>100 300>600 3000>3000",
                Less,
            ),
            (vec![stairs(200), run(&[])], aborted(), "100>700 200> 3000>", Less),
            (vec![aborted()], stairs(200), "700>100 >200 >3000", Greater),
            (vec![backlog], spike, "100>90 3000>900 2000> 110>95", Equal),
        ] {
            let compared = compare_steps(&now, &before.iter().collect::<Vec<_>>()).unwrap();
            let p95 = |step: &Option<Step>| {
                step.iter()
                    .flat_map(|step| step.p95)
                    .map(|p95| p95.to_string())
                    .collect::<String>()
            };
            let pairs = compared
                .steps
                .iter()
                .map(|pair| format!("{}>{}", p95(&pair.before), p95(&pair.now)));
            assert_eq!(pairs.collect::<Vec<_>>().join(" "), expected);
            let held = compared.last_held.unwrap();
            let [now, before] = [held.now, held.before].map(|step| step.and_then(|step| step.rate));
            assert_eq!(now.partial_cmp(&before), Some(order), "{expected}");
        }
        assert!(compare_steps(&stairs(200), &[&run(&[])]).is_none());
    }

    #[test]
    fn an_aborted_ramp_is_compared_on_the_grid_of_the_run_that_got_further() {
        let longer = run(&[(4, 1, 10), (8, 2, 20), (12, 3, 30), (16, 4, 40)]);
        for (last_end, expected) in [(8, "0-4 4-8 8-12 12-16"), (9, "0-4 4-6 4-8 6-9 8-12 12-16")] {
            let mut shorter = run(&[(2, 1, 1), (4, 1, 1), (6, 7, 1), (last_end, 8, 900)]);
            shorter.tminus.run.coarser_steps = run(&[(4, 1, 1), (8, 2, 700)]).tminus.run.steps;
            for (now, before) in [(&longer, &shorter), (&shorter, &longer)] {
                let mut pairs = compare_steps(now, &[before]).unwrap().steps;
                assert!(pairs[0].before.is_some() && pairs[0].now.is_some());
                let steps = pairs
                    .iter_mut()
                    .filter_map(|pair| pair.now.take().or(pair.before.take()));
                let times: Vec<_> = steps
                    .map(|step| format!("{}-{}", step.from, step.to))
                    .collect();
                assert_eq!(times.join(" "), expected);
            }
        }
    }
}
