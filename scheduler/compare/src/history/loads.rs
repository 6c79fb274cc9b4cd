//! How far a test has come: the loads that it has run with, and which of them held.

use std::collections::BTreeMap;
use std::{iter, ptr};

use program::units::rounded;
use record::RunRecord;
use record::summary_file::Shortfall;

use super::build_table::runs_by_test;
use super::columns::{FurtherValues, columns};
use super::plans::{MAX_LOOK_BACK, Plan};
use super::time_thresholds::time_thresholds;
use super::{Build, Column, LoadRise, PastRun, PlannedLoad};
use crate::comparison::may_hide_failures;
use crate::limits::has_limit;
use crate::same_plan::may_have_same_load;

/// The runs of one test in all stored builds, by their load.
pub struct Loads<'a> {
    /// The highest first. Of those with one peak, the latest comes first.
    pub rows: Vec<LoadRow<'a>>,
    /// The values of each row's [shown run](Self::shown_run). A cell's key is the position of its row.
    pub columns: Vec<Column>,
    /// The row of the highest load that has ever held, or was sent.
    reached: Option<usize>,
    /// The test's last run, which may have had a load of another kind.
    last_run: &'a PastRun,
}

/// The runs with one plan and one mode.
pub struct LoadRow<'a> {
    pub peak: Peak,
    /// Oldest first, and not empty.
    pub runs: Vec<LoadRun<'a>>,
}

/// The most that a test plans at one time, rounded as it is shown. The rate says more than the VUs that loop beside it.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub struct Peak {
    /// Iterations per second.
    pub rate: f64,
    pub vus: f64,
}

pub struct LoadRun<'a> {
    pub build: &'a Build<'a>,
    pub run: &'a PastRun,
    pub outcome: LoadOutcome,
    /// That of its build.
    position: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoadOutcome {
    Held,
    /// Nothing went wrong that is known, but no threshold limits a time, or the test's failures are unknown.
    Sent,
    /// The first of its shortfalls.
    Missed(Shortfall),
    /// The totals are fine, because the lighter steps outweigh those at the peak.
    GaveWay,
    Unfinished,
}

/// Each number is the position of a row.
#[derive(Debug, PartialEq, Eq)]
pub struct HowFar {
    /// The highest load that has ever held, or was sent.
    pub reached: Option<usize>,
    /// The row of the last build with that peak, if that build has not reached it.
    pub lost_since: Option<usize>,
    /// The row of the last build that has missed a lower peak, unless a later build has reached as much.
    pub lighter: Option<usize>,
    /// The row of the last build with a higher peak.
    pub higher: Option<usize>,
}

impl<'a> Loads<'a> {
    /// Of the tests that have run with several loads of one kind. `builds`: those of one Job or command, oldest first.
    pub fn for_all_tests(builds: &'a [Build<'a>]) -> Vec<Self> {
        runs_by_test(builds)
            .iter()
            .filter_map(|runs| Self::new(builds, runs))
            .collect()
    }

    /// `runs`: those of one test, by the position of their build.
    fn new(builds: &'a [Build<'a>], runs: &BTreeMap<usize, &'a PastRun>) -> Option<Self> {
        let last_run = *runs.values().next_back()?;
        let mut planned = Vec::new();
        for (&position, &run) in runs {
            if let Some(peak) = Peak::new(run) {
                let outcome = LoadOutcome::new(&run.file);
                planned.push((peak, LoadRun { build: &builds[position], run, outcome, position }));
            }
        }
        let rows = rows(of_latest_kind_that_changed(planned)?);
        let mut loads =
            Self { reached: highest_reached(&rows), columns: Vec::new(), rows, last_run };
        let mut shown: Vec<_> = (0..loads.rows.len())
            .map(|row| (row, loads.shown_run(row)))
            .collect();
        shown.sort_by_key(|(_row, shown)| shown.position);
        let plans = Plan::for_all_runs(shown.into_iter().map(|(row, shown)| (row, shown.run)));
        loads.columns = columns(&plans, &FurtherValues::default());
        Some(loads)
    }

    pub fn ends_with(&self, run: &PastRun) -> bool {
        ptr::eq(self.last_run, run)
    }

    /// The latest run of the row at this position. But the highest load that was reached shows the last run that did so.
    pub fn shown_run(&self, row: usize) -> &LoadRun<'a> {
        let last_reached = self.rows[row].last_reached();
        last_reached
            .filter(|_| self.reached == Some(row))
            .unwrap_or(self.rows[row].latest())
    }

    pub fn how_far(&self) -> HowFar {
        let peak = self.reached.map(|row| self.rows[row].peak);
        let latest_miss_if = |is_wanted: &dyn Fn(&LoadRow) -> bool| {
            (0..self.rows.len())
                .filter(|row| is_wanted(&self.rows[*row]))
                .max_by_key(|row| self.rows[*row].latest().position)
                .filter(|row| !self.rows[*row].latest().outcome.has_reached_load())
        };
        HowFar {
            reached: self.reached,
            lost_since: latest_miss_if(&|row| Some(row.peak) == peak),
            lighter: latest_miss_if(&|row| Some(row.peak) < peak && !self.is_made_up_for(row)),
            higher: latest_miss_if(&|row| Some(row.peak) > peak),
        }
    }

    /// Whether its latest run, or a later one, has reached at least its load.
    fn is_made_up_for(&self, row: &LoadRow) -> bool {
        let heavy_enough = self.rows.iter().filter(|other| other.peak >= row.peak);
        heavy_enough
            .filter_map(LoadRow::last_reached)
            .any(|run| run.position >= row.latest().position)
    }

    /// None unless this run has a higher load than the one before. Runs that did not finish do not count.
    pub fn rise_in(&self, run: &PastRun) -> Option<LoadRise<'a>> {
        let mut finished: Vec<_> = self
            .rows
            .iter()
            .flat_map(|row| row.runs.iter().map(move |run| (row.peak, run)))
            .filter(|(_peak, other)| other.outcome != LoadOutcome::Unfinished)
            .collect();
        let &(peak, own) = finished
            .iter()
            .find(|(_peak, other)| ptr::eq(other.run, run))?;
        finished.retain(|(_peak, other)| other.position < own.position);
        let (last_peak, _run) = finished
            .iter()
            .max_by_key(|(_peak, other)| other.position)?;
        if *last_peak >= peak {
            return None;
        }
        // The other mode has other times, and those of an outage say how quickly everything failed.
        finished.retain(|(other_peak, LoadRun { run: other, .. })| {
            let has_same_mode = other.file.is_start_only() == run.file.is_start_only();
            *other_peak < peak && has_same_mode && !other.file.is_outage()
        });
        let &(lower_peak, _run) = finished.first()?;
        finished.retain(|(other_peak, _run)| *other_peak == lower_peak);
        let (_peak, before) = finished
            .iter()
            .max_by_key(|(_peak, other)| other.position)?;
        let rise = LoadRise::new((lower_peak, before.run), (peak, own.run))?;
        // Failures are quick, so it is no good news then that no time rose.
        (rise.largest.is_some() || own.outcome.has_reached_load()).then_some(rise)
    }
}

/// Rates and VUs cannot be put in one order. None unless the peak of one kind has changed.
fn of_latest_kind_that_changed(mut runs: Vec<(Peak, LoadRun)>) -> Option<Vec<(Peak, LoadRun)>> {
    let has_changed = |is_rate: &bool| {
        let peaks = runs.iter().map(|(peak, _run)| *peak);
        let mut of_kind = peaks.filter(|peak| peak.is_rate() == *is_rate);
        let first = of_kind.next();
        of_kind.any(|peak| Some(peak) != first)
    };
    let is_last_rate = runs.last()?.0.is_rate();
    let is_rate = [is_last_rate, !is_last_rate]
        .into_iter()
        .find(has_changed)?;
    runs.retain(|(peak, _run)| peak.is_rate() == is_rate);
    Some(runs)
}

/// `runs`: oldest first.
fn rows(runs: Vec<(Peak, LoadRun)>) -> Vec<LoadRow> {
    // The one that was used last is the last.
    let mut rows: Vec<LoadRow> = Vec::new();
    for (peak, run) in runs {
        let with_peak = (0..rows.len()).rev().filter(|row| rows[*row].peak == peak);
        let fitting = with_peak.take(MAX_LOOK_BACK).find(|row| {
            let [earlier, now] = [&rows[*row].latest().run.file, &run.run.file];
            earlier.is_start_only() == now.is_start_only() && may_have_same_load(earlier, now)
        });
        let mut runs = fitting.map_or_default(|row| rows.remove(row).runs);
        runs.push(run);
        rows.push(LoadRow { peak, runs });
    }
    rows.sort_by(|one, other| {
        let by_rate = one.peak.rate.total_cmp(&other.peak.rate);
        by_rate.then(one.peak.vus.total_cmp(&other.peak.vus))
    });
    rows.reverse();
    rows
}

/// Of several rows with that peak, the one that has reached it last.
fn highest_reached(rows: &[LoadRow]) -> Option<usize> {
    let peak = rows.iter().find(|row| row.last_reached().is_some())?.peak;
    (0..rows.len())
        .filter(|row| rows[*row].peak == peak)
        .max_by_key(|row| rows[*row].last_reached().map(|run| run.position))
}

impl LoadRun<'_> {
    /// Its values, each with one cell.
    pub fn columns(&self) -> Vec<Column> {
        columns(&Plan::for_all_runs(iter::once((0, self.run))), &FurtherValues::default())
    }
}

impl<'a> LoadRow<'a> {
    pub fn latest(&self) -> &LoadRun<'a> {
        &self.runs[self.runs.len() - 1]
    }

    /// The last run in which it held, or was sent.
    pub fn last_reached(&self) -> Option<&LoadRun<'a>> {
        self.runs.iter().rfind(|run| run.outcome.has_reached_load())
    }

    pub fn count(&self, outcome: LoadOutcome) -> usize {
        self.runs
            .iter()
            .filter(|run| run.outcome == outcome)
            .count()
    }
}

impl Peak {
    /// None for a warm-up, for a search, which has its own answer, and if the plan is unknown.
    fn new(run: &PastRun) -> Option<Self> {
        let plan = PlannedLoad::new(&run.file);
        let peak = Self { rate: rounded(plan.rate), vus: rounded(plan.vus) };
        let is_known = (peak.is_rate() || peak.vus > 0.0) && !plan.may_be_less;
        (is_known && !run.is_warm_up() && run.file.tminus.limit.is_none()).then_some(peak)
    }

    pub fn is_rate(self) -> bool {
        self.rate > 0.0
    }
}

impl LoadOutcome {
    pub fn new(run: &RunRecord) -> Self {
        match run.shortfalls().first() {
            _ if !run.has_run_to_end() => Self::Unfinished,
            Some(shortfall) => Self::Missed(*shortfall),
            None if has_limit(run) => Self::GaveWay,
            None if has_limit_on_time(run) && !may_hide_failures(run) => Self::Held,
            None => Self::Sent,
        }
    }

    pub fn has_reached_load(self) -> bool {
        matches!(self, Self::Held | Self::Sent)
    }
}

/// Without one, the target's queue can grow throughout a run that passes.
fn has_limit_on_time(run: &RunRecord) -> bool {
    time_thresholds(run).any(|threshold| threshold.is_upper_limit() && threshold.sees_queue())
}

#[cfg(test)]
pub(crate) mod tests {
    use results::fixtures;
    use serde_json::json;

    use super::*;
    use crate::history::StoredBuilds;

    /// Each word is a build with this rate. After the number, `m` misses a threshold, `g` fails the gate, `h` hangs, `a` is
    /// aborted, `n` has no threshold, `v` plans VUs, `l` runs longer, `c` is short of CPU, `w` is a warm-up, and
    /// `s` misses a threshold only in its highest step.
    pub(crate) fn builds(words: &str) -> StoredBuilds {
        let run = |(word, number): (&str, u32)| {
            let load: f64 = word.trim_end_matches(char::is_alphabetic).parse().unwrap();
            let has = |letter| word.contains(letter);
            let seconds = if has('l') { 600.0 } else { 60.0 };
            let scenario = if has('v') {
                json!({"name": "pay", "plannedSeconds": seconds, "loopingVus": load})
            } else {
                json!({"name": "pay", "plannedSeconds": seconds, "planned": load * seconds})
            };
            let thresholds = if has('n') { json!({}) } else { json!({"p(95)<500": has('m')}) };
            let pay = if has('m') { 1540.0 } else { 100.0 + load };
            let shortfalls = [('m', "threshold"), ('h', "hang")].into_iter();
            let shortfalls = shortfalls.filter_map(|(letter, name)| has(letter).then_some(name));
            let steps = fixtures::steps(if has('s') { "✓10 ✗30" } else { "✓10 ✓30" });
            let file = fixtures::run(json!({
                "metrics": {"http_req_duration{scenario:pay}": {"count": 900, "p(95)": pay, "thresholds": thresholds}},
                "tminus": {
                    "subject": "shop.js", "stage": if has('w') { "warm-up" } else { "main" }, "wanted": 2, "started": 2,
                    "startAt": format!("2026-12-01T{:02}:{:02}:00Z", number / 60, number % 60),
                    "tested": {"pipeline": format!("https://ci/{number}/")},
                    "exitCode": if has('a') { 105 } else if has('m') || has('g') { 99 } else { 0 },
                    "scenarios": [scenario], "shortfalls": Vec::from_iter(shortfalls), "shortOfCpu": has('c'),
                    "steps": steps,
                },
            }));
            PastRun::read(file).unwrap()
        };
        StoredBuilds {
            runs: words.split(' ').zip(1..).map(run).collect(),
            records: Vec::new(),
        }
    }

    /// Such as `64: 0/1, 48: 2/3`, for the runs that held and all runs of each row.
    fn rows_text(words: &str) -> String {
        let stored = builds(words);
        let owners = stored.by_owner();
        let all = Loads::for_all_tests(&owners[0]);
        let rows = all.iter().flat_map(|loads| &loads.rows).map(|row| {
            let load = row.peak.rate.max(row.peak.vus);
            format!("{load}: {}/{}", row.count(LoadOutcome::Held), row.runs.len())
        });
        Vec::from_iter(rows).join(", ")
    }

    #[test]
    fn each_plan_has_a_row() {
        for (words, expected) in [
            ("48 48 48m", ""),
            ("48 48l", ""),
            ("48 20v", ""),
            ("10w 20w", ""),
            ("32 48 48m 48 64m", "64: 0/1, 48: 2/3, 32: 1/1"),
            ("48g 64h 64a 64n", "64: 0/3, 48: 1/1"),
            // A comparison takes these for one plan.
            ("100 104m", "104: 0/1, 100: 1/1"),
            ("32 48lm 48", "48: 1/1, 48: 0/1, 32: 1/1"),
            ("32 48 10v 20v", "20: 1/1, 10: 1/1"),
            ("32 48 10v", "48: 1/1, 32: 1/1"),
        ] {
            assert_eq!(rows_text(words), expected, "{words}");
        }
    }

    #[test]
    fn a_load_has_held_only_with_a_limit_that_a_queue_would_break() {
        for (metric, expression, expected) in [
            ("http_req_duration{scenario:pay}", "p(95)<500", LoadOutcome::Held),
            ("http_req_waiting", "avg<500", LoadOutcome::Held),
            ("iteration_duration", "max<500", LoadOutcome::Held),
            ("wait", "med<500", LoadOutcome::Held),
            ("http_req_duration{scenario:pay}", "p(95)>=0", LoadOutcome::Sent),
            ("http_req_duration", "p(95)>0", LoadOutcome::Sent),
            ("http_req_duration", "min<500", LoadOutcome::Sent),
            ("http_req_duration", "count<500", LoadOutcome::Sent),
            ("http_req_connecting", "p(95)<500", LoadOutcome::Sent),
            ("http_req_failed", "rate<0.01", LoadOutcome::Sent),
            ("items", "p(95)<500", LoadOutcome::Sent),
        ] {
            let run = fixtures::run(json!({
                "metrics": {metric: {"count": 90, "med": 9, "thresholds": {expression: false}}},
                "tminus": {"stage": "main", "units": {"wait": "time"}, "shortfalls": []},
            }));
            assert_eq!(LoadOutcome::new(&run), expected, "{metric} {expression}");
        }
    }

    #[test]
    fn builds_that_the_page_no_longer_lists_count() {
        assert_eq!(rows_text(&format!("64{}", " 48".repeat(99))), "64: 1/1, 48: 99/99");
    }
}
