//! The builds of one Job or command, with the values of each of its tests.

use std::collections::{BTreeMap, BTreeSet};

use record::Meaning;

use super::PastRun;
use super::builds::Build;
use super::changes::{BuildChange, changes};
use super::columns::{Column, FurtherValues, columns};
use super::largest_moves::{Move, largest_moves};
use super::plans::Plan;
use super::shifts::SHORTEST_LASTING_HISTORY;
use super::time_thresholds::time_thresholds;
use crate::values::ValueName;

/// `history.csv` has all.
const BUILDS_ON_PAGE: usize = 60;
/// If a build has thresholds on more times than these, only the medians that have moved get a column.
const MAX_MEDIANS: usize = 20;

pub struct BuildTable<'a> {
    /// Oldest first, and not empty. Elsewhere, a build is its position in here.
    pub builds: &'a [Build<'a>],
    /// In the order of the last build, but warm-ups come last.
    pub tests: Vec<TestHistory<'a>>,
}

pub struct TestHistory<'a> {
    /// By build. It is not empty.
    pub runs: BTreeMap<usize, &'a PastRun>,
    pub columns: Vec<Column>,
    /// Newest first. Empty for a warm-up, and unless the table is for the page.
    pub changes: Vec<BuildChange>,
    /// By build. Empty in the same cases.
    moves: BTreeMap<usize, Vec<Move>>,
    plans: Vec<Plan<'a>>,
}

impl<'a> BuildTable<'a> {
    /// `shifted`: further values that get a column in each test that has them.
    pub fn new(builds: &'a [Build<'a>], shifted: &BTreeSet<&ValueName>) -> Self {
        let further = FurtherValues {
            has_failures_of_gate: true,
            has_all_medians: has_room_for_medians(builds),
            moved: BTreeSet::new(),
            shifted: shifted.clone(),
        };
        let mut tests: Vec<_> = runs_by_test(builds)
            .into_iter()
            .map(|runs| TestHistory::new(runs, &further))
            .collect();
        tests.sort_by_key(|test| test.last_run().is_warm_up());
        Self { builds, tests }
    }

    /// The last builds, with what has changed in them. Their largest gains and losses get a column, and so does each value
    /// that a change names.
    pub fn for_page(all: &'a [Build<'a>]) -> Self {
        let mut table = Self::new(builds_on_page(all), &BTreeSet::new());
        let has_all_medians = has_room_for_medians(all);
        for test in table
            .tests
            .iter_mut()
            .filter(|test| !test.last_run().is_warm_up())
        {
            test.changes = changes(&test.plans, &test.columns);
            test.moves = largest_moves(&test.plans);
            let shifts = test.changes.iter().flat_map(|change| &change.shifts);
            let further = FurtherValues {
                has_failures_of_gate: false,
                has_all_medians,
                moved: test
                    .moves
                    .values()
                    .flatten()
                    .map(|moved| &moved.name)
                    .collect(),
                shifted: shifts.map(|shift| &shift.value.name).collect(),
            };
            test.columns = columns(&test.plans, &further);
        }
        table
    }

    pub fn last_build(&self) -> &'a Build<'a> {
        &self.builds[self.builds.len() - 1]
    }
}

fn builds_on_page<'a, 'b>(all: &'b [Build<'a>]) -> &'b [Build<'a>] {
    &all[all.len().saturating_sub(BUILDS_ON_PAGE)..]
}

/// The page and the CSV get the same answer.
fn has_room_for_medians(all: &[Build]) -> bool {
    let limited_times = |run: &&PastRun| {
        let metrics = time_thresholds(&run.file).map(|threshold| threshold.metric);
        metrics.collect::<BTreeSet<_>>().len()
    };
    builds_on_page(all).iter().all(|build| {
        let tests = build.runs.iter().filter(|run| !run.is_warm_up());
        tests.map(limited_times).sum::<usize>() <= MAX_MEDIANS
    })
}

impl<'a> TestHistory<'a> {
    fn new(runs: BTreeMap<usize, &'a PastRun>, further: &FurtherValues) -> Self {
        let plans = Plan::for_all_runs(runs.iter().map(|(build, run)| (*build, *run)));
        Self {
            columns: columns(&plans, further),
            changes: Vec::new(),
            moves: BTreeMap::new(),
            runs,
            plans,
        }
    }

    pub fn last_run(&self) -> &'a PastRun {
        let (_build, run) = self.runs.last_key_value().expect("a test has a run");
        run
    }

    pub fn column(&self, name: &ValueName) -> Option<&Column> {
        self.columns.iter().find(|column| column.name == *name)
    }

    pub fn largest_gain(&self, build: usize) -> Option<&Move> {
        let mut moves = self.moves.get(&build)?.iter();
        moves.find(|moved| moved.meaning == Meaning::Better)
    }

    /// Those that the page has, in its order: the values of thresholds come first, and the figures of capacity last. A
    /// further value lies beside the others of its metric, and a test's median beside its threshold's value.
    fn columns_on_page(&self) -> Vec<&Column> {
        let on_page = self.columns.iter().filter(|column| column.is_on_page());
        let (added, mut columns): (Vec<_>, Vec<_>) = on_page.partition(|column| column.is_added());
        columns.sort_by_key(|column| !column.has_threshold);
        for column in added {
            let of_same_metric = columns.iter().rposition(|other| {
                other.name.metric == column.name.metric
                    && (other.has_threshold || !column.is_median_of_test)
            });
            let position = match of_same_metric {
                Some(neighbour) => neighbour + 1,
                None => columns.partition_point(|other| !other.is_of_capacity()),
            };
            columns.insert(position, column);
        }
        columns
    }

    /// The same for the page's table, which has no warm-ups.
    pub fn columns_in_table(&self) -> Vec<&Column> {
        let mut columns = self.columns_on_page();
        columns.retain(|column| column.is_in_table() && !self.last_run().is_warm_up());
        columns
    }

    /// The columns of each chart: a value, and after that of a threshold on a time, its median.
    pub fn charts(&self) -> Vec<Vec<&Column>> {
        let on_page = self.columns_on_page().into_iter();
        let (medians, others): (Vec<_>, Vec<_>) =
            on_page.partition(|column| column.is_median_of_test);
        let mut charts: Vec<_> = others.into_iter().map(|column| vec![column]).collect();
        for median in medians {
            let mut of_times = charts.iter_mut().filter(|chart| chart[0].is_limited_time());
            if let Some(chart) = of_times.find(|chart| chart[0].name.metric == median.name.metric) {
                chart.push(median);
            }
        }
        charts
    }

    /// The run before its run in this build. None unless that had another plan.
    pub fn run_before_other_plan(&self, build: usize) -> Option<&'a PastRun> {
        let plan_of = |wanted: usize| {
            self.plans
                .iter()
                .position(|plan| plan.runs.iter().any(|(build, _run)| *build == wanted))
        };
        let (previous, run) = self.runs.range(..build).next_back()?;
        (plan_of(*previous)? != plan_of(build)?).then_some(*run)
    }

    pub fn has_several_plans(&self) -> bool {
        self.plans.len() > 1
    }

    /// Whether any of its plans has had enough runs to show that a value has changed for good.
    pub fn can_show_lasting_change(&self) -> bool {
        self.plans
            .iter()
            .any(|plan| plan.runs.len() >= SHORTEST_LASTING_HISTORY)
    }
}

/// A run belongs to the test whose next run is of the same test, so a script can be edited and renamed in turn. One
/// that may be of any test belongs to none.
pub(super) fn runs_by_test<'a>(builds: &[Build<'a>]) -> Vec<BTreeMap<usize, &'a PastRun>> {
    let mut tests: Vec<BTreeMap<usize, &PastRun>> = Vec::new();
    for (position, build) in builds.iter().enumerate().rev() {
        for run in build.runs.iter().filter(|run| !run.test.is_uncertain()) {
            let next_run = |test: &BTreeMap<usize, &'a PastRun>| test.values().next().copied();
            let fitting = tests.iter_mut().filter(|test| {
                !test.contains_key(&position)
                    && next_run(test)
                        .is_some_and(|next| next.stage == run.stage && next.test.is_same(&run.test))
            });
            match fitting
                .min_by_key(|test| next_run(test).map(|next| !next.test.matches_by_name(&run.test)))
            {
                Some(test) => test.extend([(position, *run)]),
                None => tests.push(BTreeMap::from([(position, *run)])),
            }
        }
    }
    tests
}

#[cfg(test)]
mod tests {
    use results::{Topic, fixtures};
    use serde_json::json;

    use super::*;
    use crate::history::StoredBuilds;

    /// A stress test that served this many requests per second. `p` after the number is another plan, `t` another
    /// threshold, `a` an abort, and `h` lets one more step hold.
    fn night((day, word): (usize, &str)) -> PastRun {
        let capacity: f64 = word.trim_end_matches(char::is_alphabetic).parse().unwrap();
        let mut steps = fixtures::steps("✓10 ✗20 ✗90");
        steps[0].holds = Some(capacity > 0.0);
        steps[1].holds = Some(word.ends_with('h'));
        steps[2].good_per_second = capacity;
        steps[2].requests = 900;
        let threshold = if word.ends_with('t') { "med<9" } else { "med<50" };
        let file = fixtures::run(json!({
            "metrics": {"http_req_duration": {"med": 99, "thresholds": {threshold: true}}},
            "tminus": {
                "subject": "a.js", "stage": "main", "startAt": format!("2026-12-{}T19:00:00Z", 10 + day), "steps": steps,
                "exitCode": if word.ends_with('a') { 105 } else { 99 },
                "scenarios": [{"name": "a", "planned": if word.ends_with('p') { 200 } else { 100 }}],
            },
        }));
        PastRun::read(file).unwrap()
    }

    #[test]
    fn each_change_lies_between_the_right_two_builds() {
        for (after_five_nights, expected) in [
            ("41 39 40", ""),
            ("38 38 38 38 38 38", ""),
            ("40h 40h 40h 40h", ""),
            ("0 40", ""),
            ("20 20 40", ""),
            ("20 20 40 40 40", ""),
            ("9a 9a 9a", ""),
            ("32", "recent 4-5"),
            ("20 20", "recent 4-5"),
            ("32 32 32", "lasting 4-5"),
            ("0 0 0", "lasting 4-5"),
            ("9a 80p 32 32 32", "lasting 4-7"),
            ("32 32 32 50 50 50", "lasting 7-8, lasting 4-5"),
            ("80p 80p 80p 80p 80p", ""),
            ("80p 40p 40p 40p", "lasting 5-6"),
            ("20t", ""),
        ] {
            let nights = format!("40 40 40 40 40 {after_five_nights}");
            let stored = StoredBuilds {
                runs: nights.split(' ').enumerate().map(night).collect(),
                records: Vec::new(),
            };
            let builds = &stored.by_owner()[0];
            let test = &BuildTable::for_page(builds).tests[0];
            let mut texts = Vec::new();
            for BuildChange { build, previous_build, has_lasted, .. } in &test.changes {
                let kind = if *has_lasted { "lasting" } else { "recent" };
                texts.push(format!("{kind} {previous_build}-{build}"));
            }
            assert_eq!(texts.join(", "), expected, "{nights}");
            assert_eq!(test.columns[0].name.topic, Topic::HighestLoad);
        }
    }
}
