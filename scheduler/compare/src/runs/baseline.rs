//! The results of earlier runs, to compare a result with.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use protocol::clean::clean_text;
use record::summary_file::SharedNames;
use record::{EarlierRun, FoundRun, RunRecord};
use results::{GateObstacle, LeftOut, Mismatch};
use serde::{Deserialize, Serialize};

use super::lasting_gains::LastingGains;
use super::run_files::{read_earlier_runs, read_path};
use super::sent_file;
use crate::limits::has_limit;
use crate::test_id::{TestId, identify};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Baseline {
    /// The run's result. Empty if the file could not be read as a result.
    #[serde(with = "sent_file")]
    pub file: Arc<RunRecord>,
    /// How the user named this run. None if `--history` chose the run.
    pub path: Option<String>,
    /// Why no run at all can be compared with this run.
    pub flaw: Option<String>,
    /// Whether a history offers it only as a recent run, because its runners were short of CPU.
    pub(crate) is_only_recent: bool,
    /// Whether it counts as the result of another test.
    is_of_other_test: bool,
    /// Whether this run's suite passed, or None outside a suite. A suite can fail between its tests, or pass despite a
    /// test that is allowed to fail.
    has_suite_passed: Option<bool>,
}

/// The earlier runs to compare a new run with.
#[derive(Default)]
pub struct Baselines {
    pub runs: Vec<Baseline>,
    /// Why the history has no run that a gate can rely on. Any `runs` are then those that failed.
    pub ruled_out: Vec<Mismatch>,
    /// Why a suite's test does not count as new, although none of the earlier runs is that test's counterpart.
    pub why_not_new: Option<GateObstacle>,
    pub gains: LastingGains,
}

/// The new run, for which the user has chosen earlier runs.
pub struct NewRun {
    pub test: TestId,
    pub is_start_only: bool,
    /// In a suite, a test without a counterpart may be a new one.
    pub is_in_suite: bool,
    /// Whether `--baseline-fail` is given.
    pub has_gate: bool,
}

/// Groups the unusable runs by their reason. `reason` returns None for a run that can be used.
pub fn left_out(runs: &[Baseline], reason: impl Fn(&Baseline) -> Option<String>) -> Vec<LeftOut> {
    let mut groups: Vec<LeftOut> = Vec::new();
    for run in runs {
        let Some(why) = reason(run) else {
            continue;
        };
        match groups.iter_mut().find(|group| group.why == why) {
            Some(group) => group.others += 1,
            None => groups.push(LeftOut { path: run.name().to_owned(), others: 0, why }),
        }
    }
    groups
}

impl From<Vec<Baseline>> for Baselines {
    fn from(runs: Vec<Baseline>) -> Self {
        Self { runs, ..Self::default() }
    }
}

impl Baselines {
    pub(crate) fn for_uncertain_test() -> Self {
        Self { ruled_out: vec![Mismatch::UncertainTest], ..Self::default() }
    }

    /// Selects among the runs that the user chose. Runs of other scripts are compared only if there is no other usable
    /// run, and no gate.
    pub fn chosen(mut runs: Vec<Baseline>, new_run: &NewRun) -> Self {
        let NewRun { ref test, is_start_only, is_in_suite, has_gate } = *new_run;
        if is_in_suite || test.number > 1 || runs.iter().any(Baseline::is_further_test) {
            // While a suite runs, a test that has yet to come may be the counterpart of any earlier one.
            let siblings = (!is_in_suite).then_some(&[][..]);
            let Some(found) = counterparts(&runs, test, siblings) else {
                return Self::for_uncertain_test();
            };
            if !found.is_empty() {
                return found.into();
            }
        }
        if is_in_suite {
            let why_not_new = why_no_test_is_new(&runs);
            if why_not_new.is_none() {
                return Self { ruled_out: vec![Mismatch::NewTest], ..Self::default() };
            }
            for run in &mut runs {
                run.is_of_other_test = true;
            }
            return Self { why_not_new, ..runs.into() };
        }
        let is_of_others = |run: &Baseline| TestId::from_file(&run.file).has_other_scripts(test);
        let is_usable =
            |run: &Baseline| run.flaw.is_none() && run.file.is_start_only() == is_start_only;
        if has_gate || runs.iter().any(|run| is_usable(run) && !is_of_others(run)) {
            for run in &mut runs {
                run.is_of_other_test = is_of_others(run);
            }
        }
        runs.into()
    }
}

/// Why a test without a counterpart cannot count as new. None if these runs show which tests the suite had.
pub fn why_no_test_is_new(runs: &[Baseline]) -> Option<GateObstacle> {
    if let Some(foreign) = runs.iter().find(|run| run.file.is_of_k6()) {
        return Some(GateObstacle::ForeignBaseline(foreign.name().to_owned()));
    }
    // A run that never started has no time, and counts as the oldest.
    let newest = runs.iter().max_by_key(|run| run.file.tminus.start_at)?;
    (!newest.has_passed()).then(|| GateObstacle::NewestBaselineFailed(newest.name().to_owned()))
}

/// The earlier runs of this test. If none has its directory and variables, these may have been edited, and the order
/// decides among the runs that none of its `siblings` has. Those are the other tests of its suite, or None if unknown.
///
/// Returns None if it is not certain which test this is.
pub fn counterparts(
    runs: &[Baseline],
    test: &TestId,
    siblings: Option<&[TestId]>,
) -> Option<Vec<Baseline>> {
    let mut found = with_identities(runs);
    let mut test = test.clone();
    let mut others = siblings.unwrap_or_default().to_vec();
    let earlier = found.iter_mut().map(|(_run, own)| own);
    identify(earlier.chain(&mut others).chain([&mut test]));
    if test.is_uncertain() {
        return None;
    }
    if siblings.is_some() && !found.iter().any(|(_run, own)| test.is_counterpart(own)) {
        found.retain(|(_run, own)| !others.iter().any(|other| other.is_counterpart(own)));
        test.forget_variant();
    }
    // A file of k6 counts as a first test, unless it is no result at all.
    found.retain(|(run, _own)| !run.is_no_result());
    // Runs with and without `--start-only` are never compared, so a closer match in one mode must not hide the runs of
    // the other mode.
    let (mut counted, mut measured): (Vec<_>, Vec<_>) = found
        .into_iter()
        .partition(|(run, _own)| run.file.is_start_only());
    test.keep_counterparts(&mut counted, |(_run, own)| own, 1);
    test.keep_counterparts(&mut measured, |(_run, own)| own, 1);
    let both = measured.into_iter().chain(counted);
    Some(both.map(|(run, _own)| run.clone()).collect())
}

/// Pairs each run with the ID of its test, the oldest run first.
pub fn with_identities(runs: &[Baseline]) -> Vec<(&Baseline, TestId)> {
    let mut all: Vec<_> = runs
        .iter()
        .map(|run| (run, TestId::from_file(&run.file)))
        .collect();
    all.sort_by_key(|(run, _test)| run.file.tminus.start_at);
    identify(all.iter_mut().map(|(_run, test)| test));
    all
}

impl Baseline {
    pub fn from_history(file: impl Into<Arc<RunRecord>>) -> Self {
        Self {
            file: file.into(),
            is_only_recent: false,
            path: None,
            flaw: None,
            is_of_other_test: false,
            has_suite_passed: None,
        }
    }

    pub fn chosen(path: &str, file: impl Into<Arc<RunRecord>>) -> Self {
        let file = file.into();
        let flaw = flaw_of(&file).map(str::to_owned);
        Self { path: Some(clean_text(path)), flaw, ..Self::from_history(file) }
    }

    /// The runs that a path of `tminus compare` names. There is at least one, which may have a flaw.
    pub fn read(path: &Path) -> io::Result<Vec<Self>> {
        Ok(read_path(path)?.into_iter().map(Self::found).collect())
    }

    /// The same with only what a comparison reads of an earlier run.
    pub fn read_earlier(path: &Path, names: &mut SharedNames) -> io::Result<Vec<Self>> {
        let runs = read_earlier_runs(path, names)?;
        Ok(runs.into_iter().map(Self::found).collect())
    }

    pub fn found(FoundRun { path, file, has_suite_passed }: FoundRun) -> Self {
        let path = path.to_string_lossy();
        match file {
            Ok(file) => Self { has_suite_passed, ..Self::chosen(&path, file) },
            Err(flaw) => Self { flaw: Some(flaw), ..Self::chosen(&path, RunRecord::default()) },
        }
    }

    fn has_passed(&self) -> bool {
        let has_test_passed = self.file.tminus.exit_code == Some(0);
        self.has_suite_passed.unwrap_or(has_test_passed)
    }

    fn is_no_result(&self) -> bool {
        self.file.is_of_k6() && self.flaw.is_some()
    }

    /// Whether another test came before it in its suite.
    pub fn is_further_test(&self) -> bool {
        TestId::from_file(&self.file).number > 1
    }

    pub fn name(&self) -> &str {
        self.path.as_deref().unwrap_or("an earlier run")
    }

    /// The highest load that held, if this is the result of `--find-limit`. The target may have sustained even more.
    ///
    /// `unit`: the load's unit, such as `requests/s`.
    pub fn limit(&self, unit: &str) -> Option<f64> {
        let limit = self.file.tminus.limit.as_ref()?;
        self.file.load_to_compare().filter(|_| limit.unit == unit)
    }

    /// Why this baseline cannot be compared with a run that has the given stage, `--skip-first` and mode. Each is
    /// None if it is unknown.
    pub fn why_unusable(
        &self,
        stage: Option<&str>,
        skipped: Option<Duration>,
        is_start_only: Option<bool>,
    ) -> Option<String> {
        if self.flaw.is_some() {
            self.flaw.clone()
        } else if is_start_only.is_some_and(|is_so| is_so != self.file.is_start_only()) {
            let with = if self.file.is_start_only() { "with" } else { "without" };
            Some(format!(
                "it ran {with} --start-only, and a slowest runner's p(95) is not that of all requests"
            ))
        } else if self.is_of_other_test {
            Some("it is from another test".to_owned())
        } else if let (Some(own), Some(wanted)) = (&self.file.tminus.stage, stage)
            && own != wanted
        {
            Some(clean_text(&format!("it is from the stage {own}, not {wanted}")))
        } else if skipped.is_some_and(|skipped| skipped != self.file.skipped()) {
            Some("it has another --skip-first".to_owned())
        } else {
            None
        }
    }
}

/// Why the new run could not take the place of these earlier ones. None if it could.
pub fn why_no_baseline(now: &RunRecord, earlier: &[Baseline]) -> Option<&'static str> {
    // Above its limit, most requests of a stress test may fail.
    let is_down = |run: &RunRecord| run.is_outage() && !has_limit(run);
    let was_up = |run: &Baseline| !is_down(&run.file) && now.is_outage_beside(&run.file);
    let has_gone_down = is_down(now) && earlier.iter().any(was_up);
    flaw_of(now).or(has_gone_down.then_some("most of its requests or checks failed"))
}

fn flaw_of(file: &RunRecord) -> Option<&'static str> {
    if file.has_held_no_load() {
        Some("no load held in its search")
    } else if !file.has_numbers() {
        Some(if file.is_start_only() {
            "it has no totals"
        } else {
            "it has no metrics"
        })
    } else if file.threw_throughout() {
        Some("its script threw exceptions throughout")
    } else {
        None
    }
}

impl From<&Baseline> for EarlierRun {
    fn from(run: &Baseline) -> Self {
        Self {
            start_at: run.file.tminus.start_at,
            path: run.path.clone(),
            pipeline: run.file.pipeline(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_test_can_be_new_if_all_runs_are_of_tminus_and_the_newest_passed() {
        use GateObstacle::{ForeignBaseline, NewestBaselineFailed};
        let run = |name: &str, tminus| {
            let summary = json!({"metrics": {}, "tminus": tminus});
            Baseline::chosen(
                name,
                RunRecord::parse(summary.to_string().into(), Path::new(name)).unwrap(),
            )
        };
        let night = |day: &str, code: u8| {
            let start = format!("2026-12-{day}T19:00:00Z");
            run(day, json!({"stage": "main", "startAt": start, "exitCode": code}))
        };
        let unstarted = || run("a", json!({"stage": "main", "exitCode": 107}));
        for (runs, expected) in [
            (vec![night("11", 0), night("10", 99)], None),
            (vec![night("11", 99), night("10", 0)], Some(NewestBaselineFailed("11".into()))),
            (vec![night("11", 0), unstarted()], None),
            (vec![unstarted()], Some(NewestBaselineFailed("a".into()))),
            (vec![night("11", 0), run("k6", json!({}))], Some(ForeignBaseline("k6".into()))),
        ] {
            assert_eq!(why_no_test_is_new(&runs), expected);
        }
    }

    #[test]
    fn a_test_whose_variable_was_edited_is_found_by_its_order_unless_a_sibling_has_that_run() {
        let suite = |day: u32, apis: &str| -> Vec<_> {
            let test = |(position, api): (usize, char)| {
                let fields = json!({"stage": "main", "subject": model::name_in_suite("load", position + 1, "a.js"), "tested": {
                    "scripts": ["a.js"], "order": {"byName": position}, "digests": {"-e API": api},
                    "suiteStartAt": format!("2026-12-{day}T19:00:00Z"),
                }});
                Baseline::chosen(
                    &api.to_string(),
                    results::fixtures::run(json!({"tminus": fields})),
                )
            };
            apis.chars().enumerate().map(test).collect()
        };
        for (today, position, expected) in [("ax", 1, "b"), ("xab", 0, ""), ("xab", 1, "a")] {
            let ids = suite(11, today)
                .into_iter()
                .map(|run| TestId::from_file(&run.file));
            let mut siblings: Vec<_> = ids.collect();
            let test = siblings.remove(position);
            let found = counterparts(&suite(10, "ab"), &test, Some(&siblings)).unwrap();
            assert_eq!(found.iter().map(Baseline::name).collect::<String>(), expected, "{today}");
        }
    }

    #[test]
    fn an_outage_cannot_replace_healthy_runs() {
        let rate = |passes: u32| json!({"passes": passes, "fails": 100 - passes, "value": f64::from(passes) / 100.0});
        let run = |failed: u32, passed_checks: u32, tminus| {
            let metrics = json!({"iterations": {"count": 100}, "http_req_failed": rate(failed), "checks": rate(passed_checks)});
            results::fixtures::run(json!({"metrics": metrics, "tminus": tminus}))
        };
        let failing = |failed| run(failed, 100, json!({}));
        let stress_test =
            |failed, marks| run(failed, 100, json!({"steps": results::fixtures::steps(marks)}));
        for (case, before, now, can_replace) in [
            ("down", failing(0), failing(100), false),
            ("wrong answers", failing(0), run(0, 0, json!({})), false),
            ("throws", failing(0), run(0, 100, json!({"iterationsThatThrew": 100})), false),
            ("some failures", failing(0), failing(20), true),
            ("misses its checks of time", failing(0), run(0, 50, json!({})), true),
            ("a test of a rate limit", failing(70), failing(80), true),
            ("a lower limit", stress_test(30, "✓1 ✓2 ✗3"), stress_test(60, "✓1 ✗2 ✗3"), true),
            ("no load held", stress_test(60, "✓1 ✗2 ✗3"), stress_test(100, "✗1 ✗2 ✗3"), false),
        ] {
            let why = why_no_baseline(&now, &[Baseline::from_history(before)]);
            assert_eq!(why.is_none(), can_replace, "{case}");
        }
    }

    #[test]
    fn a_run_of_the_other_mode_hides_no_baseline() {
        let run = |subject: &str, script: &str, is_start_only: bool| {
            let fields = json!({
                "subject": subject, "stage": "main", "tested": {"scripts": [script]}, "startOnly": is_start_only,
                "totals": {},
            });
            let summary =
                json!({"metrics": {"iterations": {"count": 9, "rate": 1}}, "tminus": fields});
            Baseline::chosen(subject, results::fixtures::run(summary))
        };
        for is_start_only in [false, true] {
            for (subject, script, is_in_suite) in [("b.js", "b.js", false), ("other", "a.js", true)]
            {
                let closer = run("own", "a.js", !is_start_only);
                let test = TestId::from_file(&closer.file);
                let runs = vec![closer, run(subject, script, is_start_only)];
                let chosen = Baselines::chosen(
                    runs,
                    &NewRun { test, is_start_only, is_in_suite, has_gate: false },
                );
                let is_usable =
                    |run: &&Baseline| run.why_unusable(None, None, Some(is_start_only)).is_none();
                let used: Vec<_> = chosen
                    .runs
                    .iter()
                    .filter(is_usable)
                    .map(Baseline::name)
                    .collect();
                assert_eq!(used, [subject], "{is_start_only}");
            }
        }
    }

    #[test]
    fn a_file_that_would_compare_nothing_says_why() {
        let iterations = json!({"iterations": {"count": 10, "rate": 5}});
        let with = |tminus| json!({"metrics": iterations, "tminus": tminus});
        for (summary, expected) in [
            (json!({"metrics": iterations}), ""),
            (with(json!({"iterationsThatThrew": 1})), ""),
            (with(json!({"iterationsThatThrew": 10})), "threw"),
            (with(json!({"stage": "warm-up"})), "the stage warm-up, not main"),
            (with(json!({"skippedSeconds": 5})), "--skip-first"),
            (with(json!({"compared": {"before": ["a"], "after": "b"}})), "tminus compare"),
            (json!({"metrics": {"iterations": {"values": {"rate": 5}}}}), ""),
            (json!({"metrics": {}, "tminus": {"tests": [{}, {}]}}), "old/test-*/summary.json"),
            (json!({"metrics": {}, "tminus": {"stage": "main"}}), "no metrics"),
            (json!({"metrics": {"cpu": [1, 2]}}), "not the result"),
            (json!([1]), "not the result"),
        ] {
            let path = Path::new("old/summary.json");
            let file = RunRecord::parse(summary.to_string().into(), path);
            let baseline = Baseline::found(FoundRun::new(path.to_owned(), file));
            let why = baseline.why_unusable(Some("main"), Some(Duration::ZERO), Some(false));
            assert_eq!(why.is_none(), expected.is_empty(), "{summary}");
            assert!(why.unwrap_or_default().contains(expected), "{summary}");
        }
    }
}
