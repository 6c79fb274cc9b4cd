//! How one test has changed over its last runs.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use results::summary_file::{LimitFields, SummaryFile};

use super::level::MIN_RUNS_PER_LEVEL;
use super::measure::readings;
use super::test_order::Rank;
use super::{Measure, PastRun, Reading, Series, Shift};
use crate::limits::has_limit;
use crate::margin::{MIN_FACTOR, Margin};
use crate::same_plan::may_have_same_load;

const MAX_RUNS_PER_TEST: usize = 60;

pub struct TestHistory<'a> {
    /// Oldest first, and not empty. Elsewhere, a run is its position in here.
    pub runs: Vec<&'a PastRun>,
    /// The most important first. A number that is always 0 has none.
    pub series: Vec<Series>,
    /// The runs of each plan.
    plans: Vec<Vec<usize>>,
}

#[derive(Debug)]
pub struct HistoryEvent {
    pub kind: HistoryEventKind,
    /// The first run that shows it.
    pub run: usize,
    /// The last one that did not.
    pub previous_run: usize,
    /// The most important first. Empty for a new plan.
    pub shifts: Vec<Shift>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistoryEventKind {
    LastingChange,
    /// The latest runs are unusual, but too few to tell whether that lasts.
    RecentChange,
    NewPlan,
}

impl<'a> TestHistory<'a> {
    /// The Job or command that ran last comes first, with its tests in their order. `runs`: oldest first.
    pub fn for_all_tests(runs: &'a [PastRun]) -> Vec<Self> {
        let mut tests: Vec<Vec<&PastRun>> = Vec::new();
        for run in runs.iter().rev() {
            let fitting = tests.iter_mut().filter(|test| is_same_test(test[0], run));
            match fitting.min_by_key(|test| !test[0].test.matches_by_name(&run.test)) {
                Some(test) => test.push(run),
                None => tests.push(vec![run]),
            }
        }
        let last_runs: Vec<_> = tests.iter().map(|test| test[0]).collect();
        let mut ranked = Vec::new();
        for (position, mut test) in tests.into_iter().enumerate() {
            let rank = Rank::new(test[0], &last_runs[..position], runs);
            test.truncate(MAX_RUNS_PER_TEST);
            test.reverse();
            ranked.push((rank, Self::new(test)));
        }
        ranked.sort_by_key(|(rank, _test)| *rank);
        ranked.into_iter().map(|(_rank, test)| test).collect()
    }

    fn new(runs: Vec<&'a PastRun>) -> Self {
        let plans = plans(&runs);
        let mut by_measure: BTreeMap<Measure, BTreeMap<usize, Reading>> = BTreeMap::new();
        for plan in &plans {
            let runs_of_plan: Vec<_> = plan.iter().map(|run| runs[*run]).collect();
            for (run, numbers) in plan.iter().zip(readings(&runs_of_plan)) {
                for (measure, reading) in numbers {
                    by_measure.entry(measure).or_default().insert(*run, reading);
                }
            }
        }
        let mut finished = plans.clone();
        for plan in &mut finished {
            plan.retain(|run| runs[*run].file.has_finished());
        }
        let series = by_measure
            .into_iter()
            .filter(|(_measure, readings)| {
                readings
                    .values()
                    .any(|reading| reading.value > f64::MIN_POSITIVE)
            })
            .map(|(measure, readings)| Series::new(measure, readings, &finished))
            .collect();
        Self { runs, series, plans }
    }

    pub fn last_run(&self) -> &'a PastRun {
        self.runs[self.runs.len() - 1]
    }

    /// Whether there are enough runs to tell what is usual.
    pub fn is_judged(&self) -> bool {
        self.series.iter().any(|series| !series.levels.is_empty())
    }

    pub fn is_unusual(&self, run: usize) -> bool {
        self.series.iter().any(|series| series.is_unusual(run))
    }

    /// Whether its plan differs from that of the run before it.
    pub fn has_other_plan(&self, run: usize) -> bool {
        run > 0 && !self.share_plan(run - 1, run)
    }

    /// Newest first.
    pub fn events(&self) -> Vec<HistoryEvent> {
        let mut events: Vec<_> = self.recent_change().into_iter().collect();
        for run in 0..self.runs.len() {
            let shifts = self
                .series
                .iter()
                .filter_map(|series| series.changes.get(&run));
            events.extend(change(HistoryEventKind::LastingChange, run, shifts));
        }
        events.extend(self.new_plans());
        events.sort_by_key(|event| Reverse(event.run));
        events
    }

    fn recent_change(&self) -> Option<HistoryEvent> {
        let newest_first = (0..self.runs.len()).rev();
        let leading = self
            .series
            .iter()
            .find(|series| series.is_unusual(self.runs.len() - 1))?;
        let first = newest_first
            .take_while(|run| leading.is_unusual(*run))
            .last()?;
        let shifts = self
            .series
            .iter()
            .filter_map(|series| series.outliers.get(&first));
        change(HistoryEventKind::RecentChange, first, shifts)
    }

    /// A plan that was only tried in between is no news.
    fn new_plans(&self) -> Vec<HistoryEvent> {
        let all: Vec<_> = (0..self.runs.len()).collect();
        let mut events = Vec::new();
        let mut previous_run = 0;
        for period in all.chunk_by(|one, next| self.share_plan(*one, *next)) {
            let run = period[0];
            let last = period[period.len() - 1];
            let has_lasted = period.len() >= MIN_RUNS_PER_LEVEL || last == all.len() - 1;
            if self.share_plan(previous_run, run) {
                previous_run = last;
            } else if has_lasted {
                events.push(HistoryEvent {
                    kind: HistoryEventKind::NewPlan,
                    run,
                    previous_run,
                    shifts: Vec::new(),
                });
                previous_run = last;
            }
        }
        events
    }

    fn share_plan(&self, one: usize, other: usize) -> bool {
        self.plans
            .iter()
            .any(|plan| plan.contains(&one) && plan.contains(&other))
    }
}

/// None unless one of the shifts is clear. The load that held moves by one step by chance, so that only adds to another.
fn change<'a>(
    kind: HistoryEventKind,
    run: usize,
    shifts: impl Iterator<Item = &'a Shift>,
) -> Option<HistoryEvent> {
    let mut shifts: Vec<_> = shifts.cloned().collect();
    let previous_run = shifts.iter().find(|shift| shift.is_clear)?.previous_run;
    shifts.retain(|shift| shift.is_clear || matches!(shift.measure, Measure::HeldLoad(_)));
    Some(HistoryEvent { kind, run, previous_run, shifts })
}

/// A warm-up is a test of its own. So are runs with bursts, another mode or another `--skip-first`, which
/// have other latencies.
fn is_same_test(one: &PastRun, other: &PastRun) -> bool {
    one.test.is_same(&other.test)
        && one.stage == other.stage
        && one.file.is_start_only() == other.file.is_start_only()
        && one.file.is_interleaved() == other.file.is_interleaved()
        && one.file.skipped() == other.file.skipped()
}

fn plans(runs: &[&PastRun]) -> Vec<Vec<usize>> {
    let mut plans: Vec<Vec<usize>> = Vec::new();
    for (position, run) in runs.iter().enumerate() {
        let fits = |earlier: &usize| have_same_plan(&runs[*earlier].file, &run.file);
        // A run that does not tell its plan fits any, and joins the one that was used last.
        let fitting = plans.iter_mut().filter(|plan| plan.iter().all(fits));
        match fitting.max_by_key(|plan| plan.last().copied()) {
            Some(plan) => plan.push(position),
            None => plans.push(vec![position]),
        }
    }
    plans
}

fn have_same_plan(before: &SummaryFile, now: &SummaryFile) -> bool {
    // Thresholds decide where a limit lies.
    let has_limit = |run: &SummaryFile| has_limit(run) || run.highest_load().is_some();
    if has_limit(before)
        && has_limit(now)
        && before.metrics.thresholds() != now.metrics.thresholds()
    {
        return false;
    }
    match (&before.tminus.limit, &now.tminus.limit) {
        (Some(one), Some(other)) => !is_capped_below(one, other) && !is_capped_below(other, one),
        _ => may_have_same_load(before, now),
    }
}

/// Whether a search held its script's full load, and the `other` script asks for more.
fn is_capped_below(search: &LimitFields, other: &LimitFields) -> bool {
    let (Some(full_load), None, Some(others)) = (search.whole_load, search.fails, other.whole_load)
    else {
        return false;
    };
    full_load < others && Margin::new(MIN_FACTOR).separates(full_load, others)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use results::fixtures;

    /// A stress test that served this many requests per second. `p` after the number is another plan, `t` another
    /// threshold, `a` an abort, and `h` lets one more step hold.
    fn night(word: &str) -> PastRun {
        let capacity: f64 = word.trim_end_matches(char::is_alphabetic).parse().unwrap();
        let mut steps = fixtures::steps("✓10 ✗20 ✗90");
        steps[0].holds = Some(capacity > 0.0);
        steps[1].holds = Some(word.ends_with('h'));
        steps[2].good_per_second = capacity;
        let threshold = if word.ends_with('t') { "med<9" } else { "med<50" };
        let file = fixtures::file(json!({
            "metrics": {"http_req_duration": {"med": capacity, "thresholds": {threshold: true}}},
            "tminus": {
                "subject": "a.js", "stage": "main", "startAt": "2026-12-22T19:00:00Z", "steps": steps,
                "exitCode": if word.ends_with('a') { 105 } else { 99 },
                "scenarios": [{"name": "a", "planned": if word.ends_with('p') { 200 } else { 100 }}],
            },
        }));
        PastRun::read(file).unwrap()
    }

    #[test]
    fn each_change_lies_between_the_right_two_runs() {
        for (after_five_nights, expected) in [
            ("41 39 40", ""),
            ("38 38 38 38 38 38", ""),
            ("40h 40h 40h 40h", ""),
            ("0 40", ""),
            ("20 20 40", ""),
            ("20 20 40 40 40", ""),
            ("9a 9a 9a", ""),
            ("32", "RecentChange 4-5"),
            ("20 20", "RecentChange 4-5"),
            ("32 32 32", "LastingChange 4-5"),
            ("0 0 0", "LastingChange 4-5"),
            ("9a 80p 32 32 32", "LastingChange 4-7"),
            ("32 32 32 50 50 50", "LastingChange 7-8, LastingChange 4-5"),
            ("80p 80p 80p 80p 80p", "NewPlan 4-5"),
            ("20t", "NewPlan 4-5"),
        ] {
            let nights = format!("40 40 40 40 40 {after_five_nights}");
            let runs: Vec<_> = nights.split(' ').map(night).collect();
            let history = &TestHistory::for_all_tests(&runs)[0];
            let mut events = Vec::new();
            for HistoryEvent { kind, run, previous_run, .. } in history.events() {
                events.push(format!("{kind:?} {previous_run}-{run}"));
            }
            assert_eq!(events.join(", "), expected, "{nights}");
            assert_eq!(history.series[0].measure, Measure::Capacity);
        }
    }
}
