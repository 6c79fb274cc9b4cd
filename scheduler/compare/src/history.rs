//! `--history`: a directory with earlier results. `history_page.rs` shows how they changed over time.

mod build_record;
mod build_table;
mod builds;
mod capacity;
mod changes;
mod columns;
mod gains;
mod judged_numbers;
mod largest_moves;
mod load_rise;
mod loads;
mod past_run;
mod plans;
mod runner_limit;
#[cfg(test)]
mod seeded_tests;
mod shared_history;
mod shifts;
mod stored_runs;
mod time_thresholds;

use std::collections::BTreeSet;
use std::{io, ptr};

use program::warn_once;
use protocol::clean::clean_text;
use protocol::{WARM_UP, exit};
use record::RunRecord;
use record::summary_file::{SummaryFile, to_json};
use results::{ENOUGH_RUNS, Mismatch, OtherNames, OutputDirectory, ResultOptions};
use tracing::{debug, warn};

use crate::runs::baseline::{Baseline, Baselines, NewRun, left_out};
use crate::runs::chosen_runs::{chosen_runs, is_in_suite};
use crate::test_id::{TestId, identify};
use gains::lasting_gains;
use stored_runs::{StoredRun, stored_runs};

pub use build_record::{BUILD_EXTENSION, BuildRecord};
pub use build_table::{BuildTable, TestHistory};
pub use builds::{Build, StoredBuilds};
pub use capacity::PlannedLoad;
pub use changes::BuildChange;
pub use columns::{Cell, Column, CsvPart};
pub use load_rise::{LoadRise, TimeRise};
#[cfg(test)]
pub(crate) use loads::tests as load_tests;
pub use loads::{LoadOutcome, LoadRow, LoadRun, Loads, Peak};
pub use past_run::{PastRun, RunStatus, RunnerCount};
pub use runner_limit::runners_may_be_limit;
pub use shared_history::answer_test;
pub use shifts::Shift;

/// How many earlier runs a new run is compared with, unless the user chooses them with `--baseline`.
const RUNS_IN_BASELINE: usize = 10;

/// The results of earlier runs. Empty without `--history`.
#[derive(Default)]
pub struct History {
    /// The runs of all tests, oldest first.
    pub runs: Vec<PastRun>,
    /// k6's own summaries, in the order of their names. They name no test and no time, so no chart has them.
    runs_of_k6: Vec<PastRun>,
    /// The files that are no result, each with its flaw.
    skipped: Vec<Baseline>,
    other_names: OtherNames,
}

impl History {
    /// Fails if the `--history` directory can neither give earlier runs nor keep this one. Call this before the test.
    pub fn check(options: &ResultOptions) -> io::Result<()> {
        let Some(directory) = options.history_directory() else {
            return Ok(());
        };
        // A build may get a history only to compare with.
        let history = Self::read(&directory, options.results.as_ref())?;
        for files in left_out(&history.skipped, |run| run.flaw.clone()) {
            warn_once(format!(
                "--history skips {}, because {}",
                files.path,
                files.reason_and_count()
            ));
        }
        if history.runs.is_empty() && history.runs_of_k6.is_empty() {
            directory.check_writable()?;
        }
        Ok(())
    }

    /// Empty for a test that asks `tminus local` for its earlier runs.
    pub fn from_options(options: &ResultOptions) -> Self {
        if options.history_socket.is_some() {
            return Self::default();
        }
        Self::load_or_warn(options)
    }

    /// Reads the results in the `--history` directory. If that fails, warns and continues without a history.
    fn load_or_warn(options: &ResultOptions) -> Self {
        let Some(directory) = options.history_directory() else {
            return Self::default();
        };
        Self::load(&directory, options).unwrap_or_else(|error| {
            warn!("--history {}: {error}", directory.path().display());
            Self::default()
        })
    }

    pub fn load(directory: &OutputDirectory, options: &ResultOptions) -> io::Result<Self> {
        let mut history = Self::read(directory, options.results.as_ref())?;
        history.other_names = options.other_names.clone();
        history.update_identities();
        history.mark_ignored_thresholds(&BuildRecord::read_all(&directory.path())?);
        Ok(history)
    }

    /// Creates the directory if it is missing, as it is before the first run.
    ///
    /// `results`: where the new run writes. That may be inside the history, but has no earlier run.
    fn read(directory: &OutputDirectory, results: Option<&OutputDirectory>) -> io::Result<Self> {
        directory.create()?;
        let own = results.and_then(|results| results.path().canonicalize().ok());
        let mut history = Self::default();
        for StoredRun { found, run } in stored_runs(&directory.path())? {
            if found.path.is_dir() && found.path.canonicalize().ok() == own {
                continue;
            }
            match run {
                Some(run) if run.file.is_of_k6() => history.runs_of_k6.push(run),
                Some(run) => history.runs.push(run),
                None => history.skipped.push(Baseline::found(found)),
            }
        }
        history.runs.sort_by_key(|run| run.start_at);
        Ok(history)
    }

    /// The runs to compare a new run with: those from `--baseline`, or else the latest suitable ones in the history.
    pub fn baselines(&self, options: &ResultOptions, now: &RunRecord) -> Baselines {
        if !options.baselines.is_empty() {
            let new_run = NewRun {
                test: TestId::from_file(now),
                is_start_only: now.is_start_only(),
                is_in_suite: is_in_suite(options),
                has_gate: options.baseline_fail.is_some(),
            };
            Baselines::chosen(chosen_runs(options), &new_run)
        } else if options.history.is_none() {
            Baselines::default()
        } else if let Some(socket) = &options.history_socket {
            shared_history::ask(socket, options, now).unwrap_or_else(|error| {
                debug!("tminus local has not sent the earlier runs: {error}");
                Self::load_or_warn(options).earlier_runs(now, options.baseline_fail)
            })
        } else {
            self.earlier_runs(now, options.baseline_fail)
        }
    }

    /// The comparable runs, and the files that the result names as skipped.
    fn earlier_runs(&self, now: &RunRecord, allowed_change: Option<f64>) -> Baselines {
        let mut baselines = self.comparable_runs(now, allowed_change);
        if now.tminus.stage.as_deref() != Some(WARM_UP) {
            baselines.runs.extend_from_slice(&self.skipped);
        }
        baselines
    }

    /// The latest runs of the same test that had a similar load, and passed or failed only at their limit. If there are
    /// none, those that missed only ignored thresholds, or else those that failed. `allowed_change`: that of
    /// `--baseline-fail`.
    fn comparable_runs(&self, now: &RunRecord, allowed_change: Option<f64>) -> Baselines {
        let mut test = TestId::from_file(now);
        test.rename(&self.other_names);
        // Other stages do not count as earlier runs, because this run's own warm-up is one of them.
        let mut earlier: Vec<_> = self.runs_of_k6.iter().chain(&self.runs).cloned().collect();
        earlier.retain(|run| Some(&run.stage) == now.tminus.stage.as_ref());
        identify(
            earlier
                .iter_mut()
                .map(|run| &mut run.test)
                .chain([&mut test]),
        );
        if test.is_uncertain() {
            return Baselines::for_uncertain_test();
        }

        let mut same_test = Vec::new();
        let mut mismatches = BTreeSet::new();
        let mut of_other_tests = Vec::new();
        for run in earlier
            .iter()
            .rev()
            .filter(|run| !run.test.is_sibling(&test))
        {
            if !run.test.is_same(&test) && !run.file.is_of_k6() {
                of_other_tests.push(run);
            } else if let Some(mismatch) = run.mismatch(now) {
                mismatches.insert(mismatch);
            } else {
                same_test.push(run);
            }
        }
        let excused = cut_at_accepted(&mut same_test, now);

        let mut good = Vec::new();
        let mut poor = Vec::new();
        let mut weaknesses = BTreeSet::new();
        for run in same_test.iter().copied().chain(excused.iter().copied()) {
            let is_excused = excused.iter().any(|red| ptr::eq(*red, run));
            let failure = (run.is_red() && !is_excused).then_some(Mismatch::Failed);
            if let Some(weakness) = failure.or_else(|| run.weakness(now)) {
                weaknesses.insert(weakness);
                poor.push(run);
            } else {
                good.push(run);
            }
        }
        if good.iter().any(|run| !run.has_failed()) {
            good.retain(|run| !(run.has_failed() && run.has_ignored_thresholds));
        }
        if !good.is_empty() {
            return latest_runs(good, &test, now, allowed_change);
        }
        mismatches.extend(weaknesses);
        if mismatches.is_empty() {
            mismatches.insert(why_test_has_no_runs(&test, now, &of_other_tests));
        }
        let ruled_out = mismatches.into_iter().collect();
        Baselines { ruled_out, ..latest_runs(poor, &test, now, allowed_change) }
    }

    /// Saves a `summary.json`, and returns the file's name. None if the test never started, and so measured nothing.
    pub fn save(summary: SummaryFile, directory: &OutputDirectory) -> io::Result<Option<String>> {
        let json = serde_json::to_vec_pretty(&to_json(&summary))?;
        let Some(run) = PastRun::read(summary.into()) else {
            return Ok(None);
        };
        // The file name, such as `2026-12-21T06-53-27.189Z-4f2a-main.json`, contains a random number, because tests
        // that share the directory may start at the same time.
        let time = run.start_at.format("%Y-%m-%dT%H-%M-%S%.3fZ");
        let number = rand::random::<u16>();
        let name = format!("{time}-{number:04x}-{}.json", run.stage);
        directory.write(&name, &json)?;
        Ok(Some(name))
    }

    /// A run is saved before its command ends, so only the record of its build shows what the command made of it. A command
    /// cannot ignore a gate.
    fn mark_ignored_thresholds(&mut self, builds: &[BuildRecord]) {
        let passed = builds.iter().filter(|build| build.exit_code == 0);
        let of_passed: BTreeSet<_> = passed.flat_map(|build| &build.runs).collect();
        for run in &mut self.runs {
            run.has_ignored_thresholds = run.exit_code == exit::THRESHOLDS
                && run.file.has_finished()
                && run
                    .file
                    .tminus
                    .run_id()
                    .is_some_and(|id| of_passed.contains(&id));
        }
    }

    /// Gives each run the identity that it would have today.
    fn update_identities(&mut self) {
        let unnamed = self
            .runs
            .iter_mut()
            .filter(|run| run.file.history_name().is_none());
        for run in unnamed {
            run.test.rename(&self.other_names);
        }
        identify(self.runs.iter_mut().map(|run| &mut run.test));
    }
}

/// Removes the runs before the last one that `--accept` has let pass. Returns those of them that show the same target: the
/// failed runs directly before it that failed only the gate, and are within its percentage. `runs`: newest first.
fn cut_at_accepted<'a>(runs: &mut Vec<&'a PastRun>, now: &RunRecord) -> Vec<&'a PastRun> {
    // Quick failures cannot take the place of the runs before them, or a repaired target would have no gate.
    let newest_sound = runs
        .iter()
        .position(|run| run.is_sound_beside(now))
        .unwrap_or(0);
    let accepted = runs
        .iter()
        .enumerate()
        .skip(newest_sound)
        .find_map(|(position, run)| Some((position, run.accepted_change()?)));
    let Some((position, allowed_change)) = accepted else {
        return Vec::new();
    };
    let older = runs.split_off(position + 1).into_iter();
    let red = older.take_while(|run| run.is_red()).take(RUNS_IN_BASELINE);
    let accepted = runs[position];
    let has_failed_only_gate = |run: &PastRun| {
        run.has_failed_only_gate() || (accepted.has_ignored_thresholds && run.has_failed_gate())
    };
    red.filter(|run| has_failed_only_gate(run) && run.is_like(accepted, allowed_change))
        .collect()
}

/// The ten runs that say what is usual, and those of the last ten that were short of CPU. `runs`: newest first.
fn latest_runs(
    mut runs: Vec<&PastRun>,
    test: &TestId,
    now: &RunRecord,
    allowed_change: Option<f64>,
) -> Baselines {
    let of_k6: Vec<_> = runs.extract_if(.., |run| run.file.is_of_k6()).collect();
    let subject = now.tminus.subject.as_deref().unwrap_or_default();
    keep_only_if_enough(&mut runs, |run| {
        !run.test.may_have_old_name() || run.is_of(subject, &run.stage)
    });
    test.keep_counterparts(&mut runs, |run| &run.test, ENOUGH_RUNS);
    // These do not name their test or their scripts, and may have had others.
    if runs.len() < ENOUGH_RUNS {
        runs.extend(of_k6);
    }
    // A run that fell short of its plan may have been overloaded, and would set the bar too low.
    keep_only_if_enough(&mut runs, PastRun::is_complete);
    // So would one whose runners added their own delays.
    let mut usual = runs.clone();
    keep_only_if_enough(&mut usual, |run| !run.file.was_short_of_cpu());
    let are_starved_left_out = usual.len() < runs.len();
    let baseline = |run: &&PastRun| Baseline::from_history(run.file.clone());
    let mut latest: Vec<_> = usual.iter().take(RUNS_IN_BASELINE).map(baseline).collect();
    for run in runs.iter().take(RUNS_IN_BASELINE) {
        if are_starved_left_out && run.file.was_short_of_cpu() {
            let mut starved = baseline(run);
            starved.is_only_recent = true;
            latest.push(starved);
        }
    }
    // The runs before the ten show what a value was before its gain.
    usual.truncate(2 * RUNS_IN_BASELINE);
    Baselines { gains: lasting_gains(&usual, now, allowed_change), ..latest.into() }
}

/// Names a test that the history has instead of this one. `of_other_tests`: newest first.
fn why_test_has_no_runs(test: &TestId, now: &RunRecord, of_other_tests: &[&PastRun]) -> Mismatch {
    let renamed = of_other_tests
        .iter()
        .find(|run| would_history_name_help(test, now, run));
    if let Some(run) = renamed {
        return Mismatch::OtherName(clean_text(&run.test_name()));
    }
    let Some(newest) = of_other_tests.first() else {
        return Mismatch::NoRuns;
    };
    if newest.test.has_same_owner(test) && newest.test.has_other_scripts(test) {
        let scripts: Vec<_> = newest.file.scripts().into_iter().collect();
        Mismatch::OtherTest(clean_text(&scripts.join(", ")))
    } else {
        Mismatch::OtherTest(clean_text(&newest.test_name()))
    }
}

/// The advice does not help a user who has added the option since the earlier run.
fn would_history_name_help(test: &TestId, now: &RunRecord, earlier: &PastRun) -> bool {
    let has_added_option = now.history_name().is_some() && earlier.file.history_name().is_none();
    earlier.test.is_same_but_for_name(test) && !has_added_option
}

/// Removes the other runs, unless too few would be left to compare with.
fn keep_only_if_enough(runs: &mut Vec<&PastRun>, is_preferred: impl Fn(&PastRun) -> bool) {
    if runs.iter().filter(|run| is_preferred(run)).count() >= ENOUGH_RUNS {
        runs.retain(|run| is_preferred(run));
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;

    use serde_json::{Value, json};

    use super::*;
    use results::fixtures;

    fn scenarios(planned: u64) -> Value {
        json!([{"name": "shop", "planned": planned}])
    }

    /// A run of `Job shop` that passed, and completed its 100 iterations, except for these `changes`.
    fn run(changes: Value) -> PastRun {
        let mut fields = json!({
            "subject": "Job shop in old", "stage": "main", "startAt": "2026-12-22T19:00:00Z", "exitCode": 0,
            "scenarios": scenarios(100), "load": {"planned": 100, "made": 100},
        });
        for (name, value) in changes.as_object().unwrap() {
            fields[name] = value.clone();
        }
        PastRun::read(fixtures::run(json!({"tminus": fields}))).unwrap()
    }

    /// A later run of `Job shop`, which knows nothing about itself but these `fields`.
    fn new_run(fields: Value) -> RunRecord {
        let mut all =
            json!({"subject": "Job shop in new", "stage": "main", "tested": {"order": {}}});
        for (name, value) in fields.as_object().unwrap() {
            all[name] = value.clone();
        }
        fixtures::run(json!({"tminus": all}))
    }

    #[test]
    fn the_newest_ten_runs_are_compared_whatever_their_files_are_called() {
        let folder = tempfile::tempdir().unwrap();
        for day in 10..25 {
            let run = run(
                json!({"startAt": format!("2026-12-{day}T19:00:00Z"), "started": day, "wanted": day}),
            );
            let path = folder.path().join(format!("{}.json", 99 - day));
            let file = json!({"metrics": {}, "tminus": run.file.tminus});
            fs::write(path, file.to_string()).unwrap();
        }
        let directory = OutputDirectory::named_by_user(folder.path().to_owned());
        let history = History::read(&directory, None).unwrap();
        let found = history.comparable_runs(&new_run(json!({})), None);
        let days: BTreeSet<_> = found
            .runs
            .iter()
            .map(|run| run.file.tminus.run.started)
            .collect();
        assert_eq!(days, (15..25).collect::<BTreeSet<_>>());
    }

    #[test]
    fn failed_runs_are_compared_only_if_none_passed_and_then_without_a_gate() {
        for is_start_only in [false, true] {
            let mode = json!({"startOnly": is_start_only, "totals": {}, "plan": scenarios(100)});
            let night = |exit_code: u8| {
                let mut changes = mode.clone();
                changes["exitCode"] = exit_code.into();
                run(changes)
            };
            for (nights, used, ruled_out) in [
                (&[0, 99][..], &[0][..], &[][..]),
                (&[0, 0, 99, 0], &[0, 0, 0], &[]),
                (&[99, 99], &[99, 99], &[Mismatch::Failed]),
            ] {
                let runs = nights.iter().copied().map(night).collect();
                let history = History { runs, ..History::default() };
                let found = history.comparable_runs(&new_run(mode.clone()), None);
                let codes = found
                    .runs
                    .iter()
                    .filter_map(|run| run.file.tminus.exit_code);
                assert_eq!(codes.collect::<Vec<_>>(), used, "{nights:?}");
                assert_eq!(found.ruled_out, ruled_out, "{nights:?}");
            }
        }
    }

    #[test]
    fn tests_of_one_build_are_never_each_others_baseline() {
        let test = |number: usize| {
            let tested =
                json!({"scripts": ["-"], "order": {}, "suiteStartAt": "2026-12-22T19:00:00Z"});
            json!({"subject": format!("load.sh, test {number}, -"), "tested": tested})
        };
        let history = History { runs: vec![run(test(2))], ..History::default() };
        assert_eq!(history.comparable_runs(&new_run(test(3)), None).ruled_out, [Mismatch::NoRuns]);
    }

    #[test]
    fn a_measured_run_is_not_compared_with_a_counted_one() {
        let runs = vec![run(json!({"startOnly": true, "totals": {}}))];
        let history = History { runs, ..History::default() };
        let found = history.comparable_runs(&new_run(json!({})), None);
        assert!(found.runs.is_empty());
        assert_eq!(found.ruled_out, [Mismatch::OtherMode]);
    }

    #[test]
    fn k6s_summaries_are_used_and_other_files_are_named() {
        let folder = tempfile::tempdir().unwrap();
        let export = |has_failed: bool| json!({"metrics": {"http_req_duration": {"med": 9, "thresholds": {"med<9": has_failed}}}});
        for (name, json) in
            [("good", export(false)), ("failed", export(true)), ("other", json!([]))]
        {
            let path = folder.path().join(name).with_extension("json");
            fs::write(path, json.to_string()).unwrap();
        }
        let directory = OutputDirectory::named_by_user(folder.path().to_owned());
        let history = History::read(&directory, None).unwrap();
        let now = |stage| new_run(json!({"stage": stage, "interleaved": true}));
        let used = |stage| history.comparable_runs(&now(stage), None).runs.len();
        assert_eq!([used("main"), used("warm-up")], [1, 0]);
        assert_matches!(&history.skipped[..], [only] if only.name().ends_with("other.json"));
    }

    #[test]
    fn a_stress_test_counts_if_only_its_thresholds_failed() {
        for (marks, mut changes, is_used) in [
            ("✓1 ✗2", json!({}), true),
            ("✓1 ✗2", json!({"load": {"planned": 100, "made": 40}}), true),
            ("✓1 ✗2", json!({"load": {"planned": 100, "made": 40, "minShare": 0.9}}), false),
            ("✓1 ✗2", json!({"baseline": [{"fails": false}, {"fails": true}]}), false),
            ("✓1 ✗2", json!({"failedAtLimit": false}), false),
            ("✓1 ✗2", json!({"wanted": 2, "started": 1}), false),
            ("✓1 ✗2", json!({"unfinished": [{}]}), false),
            ("✗1 ✗2", json!({}), false),
            ("✓1 ✓2", json!({}), false),
        ] {
            changes["exitCode"] = 99.into();
            changes["steps"] = to_json(&fixtures::steps(marks));
            let now = new_run(json!({"load": {"planned": 100, "made": 100}}));
            let earlier = run(changes.clone());
            assert_eq!(
                !earlier.has_failed() && earlier.weakness(&now).is_none(),
                is_used,
                "{changes}"
            );
        }
    }

    /// Each run has its p(95). `!` marks one that failed the gate, `x` one that failed otherwise, `a` an accepted one, and
    /// `f` an accepted one in which many requests failed. Those with a `t` after their mark have also missed a threshold
    /// that their command ignores, and those with a `T` one that it does not.
    #[test]
    fn an_accepted_run_begins_the_baseline_with_the_red_runs_that_were_like_it() {
        for (nights, expected) in [
            ("100 100 100 200!", &[100, 100, 100][..]),
            ("100 100 100 200a", &[200]),
            ("100 100 100 195! 400! 205! 200a 210", &[210, 200, 205, 195]),
            ("100 195! 100 205x 200a", &[200]),
            ("100 200a 300a 500!", &[300]),
            ("100 200a 010f", &[200]),
            ("100 100 010f 500!", &[100, 100]),
            ("100 100 010f 105", &[105]),
            ("100t 105t 200!t", &[105, 100]),
            ("100t 090 105t", &[90]),
            ("100t 100t 205!t 400!t 200at 210t", &[210, 200, 205]),
            ("100 100t 200at", &[200]),
            ("100 100t 200aT", &[100]),
            ("100t 100T 200aT", &[100]),
        ] {
            let night = |(day, word): (usize, &str)| {
                let (p95, marks) = word.split_at(3);
                let mark = marks.trim_end_matches(['t', 'T']);
                let has_missed = mark != marks;
                let tminus = json!({
                    "subject": "Job shop in old", "stage": "main", "startAt": format!("2026-12-1{day}T19:00:00Z"),
                    "exitCode": if has_missed || ["!", "x"].contains(&mark) { 99 } else { 0 }, "baseline": [{"fails": mark == "!"}],
                    "acceptedChange": matches!(mark, "a" | "f").then_some(0.1),
                });
                let metrics = json!({
                    "http_req_duration": {"p(95)": p95.parse::<u64>().unwrap(), "thresholds": {"p(95)<50": has_missed}},
                    "http_req_failed": {"passes": 1, "value": if mark == "f" { 0.6 } else { 0.0 }},
                });
                PastRun::read(fixtures::run(json!({"metrics": metrics, "tminus": tminus}))).unwrap()
            };
            let mut history = History {
                runs: nights.split(' ').enumerate().map(night).collect(),
                ..History::default()
            };
            let build = |(run, word): (&PastRun, &str)| BuildRecord {
                exit_code: if word.ends_with('t') && !word.contains('!') {
                    0
                } else {
                    run.exit_code
                },
                runs: Vec::from_iter(run.file.tminus.run_id()),
                ..BuildRecord::default()
            };
            let builds: Vec<_> = history
                .runs
                .iter()
                .zip(nights.split(' '))
                .map(build)
                .collect();
            history.mark_ignored_thresholds(&builds);
            let baselines = history.comparable_runs(&night((9, "100")).file, None).runs;
            let p95 = |run: &Baseline| {
                run.file
                    .metrics
                    .value("http_req_duration", "p(95)")
                    .unwrap() as u64
            };
            assert_eq!(baselines.iter().map(p95).collect::<Vec<_>>(), expected, "{nights}");
        }
    }

    #[test]
    fn earlier_runs_are_used_or_the_difference_is_named() {
        let same = || json!({});
        let made = |made: u64| json!({"load": {"planned": 100, "made": made}});
        let other_test = || json!({"subject": "Job cart in old"});
        let of_script = |name: &str| json!({"tested": {"scripts": [name]}});
        let own = || of_script("shop.js");
        let short = || json!({"shortOfCpu": true});
        let short_in_old_file =
            json!({"notes": ["a and b had no CPU left for about 90% of the time"]});
        for (runs, made_now, used, ruled_out) in [
            (vec![own(), same(), of_script("cart.js")], 100, 2, vec![]),
            (vec![own(), own(), own(), same()], 100, 3, vec![]),
            (
                vec![of_script("cart.js")],
                100,
                0,
                vec![Mismatch::OtherTest("cart.js".to_owned())],
            ),
            (vec![same(), same(), short(), same(), short_in_old_file], 100, 3, vec![]),
            (vec![same(), same(), short(), short()], 100, 4, vec![]),
            (vec![], 100, 0, vec![Mismatch::NoRuns]),
            (vec![json!({"stage": "warm-up"})], 100, 0, vec![Mismatch::NoRuns]),
            (vec![same(), other_test()], 100, 1, vec![]),
            (vec![same(); 12], 100, RUNS_IN_BASELINE, vec![]),
            (vec![made(87), made(86), made(88)], 87, 3, vec![]),
            (vec![made(87), made(86), made(88)], 50, 3, vec![]),
            (vec![same(), same(), same(), made(95)], 100, 3, vec![]),
            (vec![made(50)], 100, 1, vec![Mismatch::FewerIterations]),
            (
                vec![other_test()],
                100,
                0,
                vec![Mismatch::OtherName("Job cart in old".to_owned())],
            ),
            (vec![other_test(), json!({"exitCode": 99})], 100, 1, vec![Mismatch::Failed]),
            (
                vec![json!({"skippedSeconds": 5}), json!({"scenarios": scenarios(200)})],
                100,
                0,
                vec![Mismatch::OtherLoad, Mismatch::OtherCut],
            ),
        ] {
            let history =
                History { runs: runs.iter().cloned().map(run).collect(), ..History::default() };
            let now = json!({
                "scenarios": scenarios(100), "load": {"planned": 100, "made": made_now}, "tested": {"scripts": ["shop.js"]},
            });
            let found = history.comparable_runs(&new_run(now), None);
            let usual = found.runs.iter().filter(|run| !run.is_only_recent);
            assert_eq!((usual.count(), found.ruled_out), (used, ruled_out));
        }
    }

    #[test]
    fn a_history_name_is_advised_only_if_it_would_join_the_runs() {
        let advised = |name: &str| Mismatch::OtherName(name.to_owned());
        let not_advised = |name: &str| Mismatch::OtherTest(name.to_owned());
        // The new run is of shop.js in `Job b in x`.
        for (subject, script, name_before, name_now, expected) in [
            ("Job a in x", "shop.js", None, None, advised("Job a in x")),
            ("Job a in x", "shop.js", Some("n"), None, advised("Job n in x")),
            ("Job a in x", "shop.js", Some("n-1"), Some("n-2"), advised("Job n-1 in x")),
            ("Job a in x", "shop.js", None, Some("n"), not_advised("Job a in x")),
            ("Job a in x", "cart.js", None, None, not_advised("Job a in x")),
            ("Job a in x", "cart.js", Some("n"), Some("n"), not_advised("cart.js")),
            ("Job b in x", "cart.js", None, None, not_advised("cart.js")),
            (
                "Job a in x of eu, us",
                "shop.js",
                None,
                None,
                not_advised("Job a in x of eu, us"),
            ),
            ("load.sh", "shop.js", Some("n"), Some("n"), not_advised("n")),
        ] {
            let before = json!({"scripts": [script], "historyName": name_before});
            let runs = vec![run(json!({"subject": subject, "tested": before}))];
            let history = History { runs, ..History::default() };
            let now = json!({"scripts": ["shop.js"], "historyName": name_now});
            let found = history
                .comparable_runs(&new_run(json!({"subject": "Job b in x", "tested": now})), None);
            assert_eq!(found.ruled_out, [expected], "{subject} {before} {name_now:?}");
        }
    }

    #[test]
    fn the_advice_names_the_same_test_of_a_renamed_suite() {
        let of = |subject: &str, script: &str| {
            run(json!({"subject": subject, "tested": {"scripts": [script]}}))
        };
        let second_test = "Job a, test 2, cart.js in x";
        let runs = vec![of(second_test, "cart.js"), of("Job b in x", "shop.js")];
        let history = History { runs, ..History::default() };
        let found = history
            .comparable_runs(&new_run(json!({"subject": "Job b, test 2, cart.js in x"})), None);
        assert_eq!(found.ruled_out, [Mismatch::OtherName(second_test.to_owned())]);
    }
}
