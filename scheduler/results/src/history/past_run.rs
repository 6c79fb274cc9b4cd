//! A run whose `summary.json` was saved.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, Utc};
use model::{Outcome, is_named_as_warm_up};
use protocol::{ExitMeaning, exit};
use serde::Deserialize;
use serde_json::Value;

use crate::checks::runner_checks::Assessment;
use crate::compare::baseline::Mismatch;
use crate::compare::comparison_finding::RunnerResource;
use crate::compare::same_plan::{is_same_plan, is_similar_or_unknown};
use crate::differences::compared_value::{MEDIAN_FACTOR, PERCENTILE_FACTOR};
use crate::differences::earlier_run::EarlierRun;
use crate::merge::counted_plan::counted_plan;
use crate::merge::scenario_rows::{COMPLETE_SHARE, CompletedIterations, ScenarioRow};
use crate::merge::stage_totals::RangeOfRunners;
use crate::run_metadata::pipeline::Pipeline;
use crate::run_metadata::{EarlierTest, RunMetadata, script_files};
use crate::summary::counted::Counted;
use crate::summary_file::outage::are_far_more;
use crate::summary_file::{RunFields, SummaryFile};
use crate::test_id::{TestId, owner_name, subject_with_name, subject_with_scripts};

/// An earlier run is not comparable if its share of completed iterations is lower than the new run's by more than this.
/// Some tests fall a little short in each run, for example because k6 drops an iteration for each VU that it adds.
const MAX_EXTRA_MISSING_SHARE: f64 = 0.1;

/// The load of a new run. It determines which earlier runs are comparable.
#[derive(Debug, Clone, Default)]
pub struct LoadToCompare {
    /// Its scripts, and their order in its suite.
    pub tested: RunMetadata,
    pub scenarios: Vec<ScenarioRow>,
    /// How many VUs all runners had together. `None` if it is unknown whether they determine the load.
    pub vus: Option<f64>,
    /// The share of HTTP requests that failed.
    pub failed_share: Option<f64>,
    /// The share of iterations that ended with an exception.
    pub exception_share: Option<f64>,
    /// Whether offsets spread the runners' arrivals.
    pub is_interleaved: bool,
    /// `--skip-first`
    pub skipped: Duration,
    pub is_start_only: bool,
    /// The statistics of `http_req_duration`, only with `--start-only`.
    pub request_duration: BTreeMap<String, RangeOfRunners>,
}

impl LoadToCompare {
    pub fn for_stage(
        outcome: &Outcome,
        assessment: &Assessment,
        earlier_tests: &[EarlierTest],
        history_name: Option<&str>,
    ) -> Self {
        let Assessment { results, merged, .. } = assessment;
        let failed_http_share = merged.value("http_req_failed", "rate");
        let exceptions = results.iter().filter_map(|result| result.exceptions);
        let exceptions: f64 = exceptions.map(|count| count as f64).sum();
        let iterations = merged
            .value("iterations", "count")
            .filter(|count| *count > 0.0);
        let scenarios = if outcome.is_start_only() {
            counted_plan(outcome)
        } else {
            assessment
                .scenarios
                .iter()
                .map(ScenarioRow::as_planned)
                .collect()
        };
        let totals = if outcome.is_start_only() {
            Counted::new(outcome, assessment.followed_to_end).totals
        } else {
            None
        };
        Self {
            tested: RunMetadata { scripts: script_files(results), ..RunMetadata::default() }
                .with_identity(outcome, earlier_tests, history_name),
            scenarios,
            vus: merged.value("vus_max", "max"),
            failed_share: merged
                .live_metrics
                .protocols
                .highest_failed_share(failed_http_share),
            exception_share: iterations.map(|iterations| exceptions / iterations),
            is_interleaved: outcome.is_interleaved(),
            skipped: merged.skipped(),
            is_start_only: outcome.is_start_only(),
            request_duration: totals
                .map(|totals| totals.request_duration)
                .unwrap_or_default(),
        }
    }
}

pub struct PastRun {
    pub start_at: DateTime<Utc>,
    /// What was tested, such as `Job checkout in load-test`. With `--history-name`, it contains that name.
    pub test_name: String,
    pub test: TestId,
    pub stage: String,
    pub exit_code: u8,
    /// None for a search, and for k6's own files.
    pub runners: Option<RunnerCount>,
    /// The `summary.json`. Its largest fields are removed to save memory, because there may be thousands of runs.
    pub file: SummaryFile,
}

/// How a run ended, as its build showed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunStatus {
    Passed,
    PassedWithWarnings,
    /// Only thresholds failed, above a load that held.
    FailedAtLimit,
    /// A value was worse than `--baseline-fail` allows.
    Regressed,
    /// It has exit code 99 for another reason.
    ThresholdFailed,
    /// It has any other exit code.
    FailedWith(u8),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunnerCount {
    pub wanted: usize,
    pub started: usize,
    /// How many of those that started were lost.
    pub lost: usize,
}

impl RunnerCount {
    fn from_fields(run: &RunFields) -> Option<Self> {
        let rows = run.runners.as_array().into_iter().flatten();
        let lost = rows.filter(|row| was_lost(row)).count();
        Some(Self { wanted: run.wanted?, started: run.started, lost })
    }
}

/// Whether a [`RunnerRow`](crate::RunnerRow) is of a runner that started, and was then stopped from outside or fell silent.
fn was_lost(row: &Value) -> bool {
    let has_started = row["lateness"].is_number();
    let exit_code = u8::deserialize(&row["exitCode"]).ok();
    has_started && exit_code.is_none_or(|code| ExitMeaning::from_code(code).was_stopped())
}

impl PastRun {
    /// `None` if this is not the `summary.json` of a test that started.
    pub fn read(mut file: SummaryFile) -> Option<Self> {
        let runners = RunnerCount::from_fields(&file.tminus.run);
        // No comparison needs these.
        file.root_group = Value::Null;
        file.tminus.run.runners = Value::Null;
        if let Some(requests) = &mut file.tminus.run.requests {
            requests.counts = Vec::new();
        }
        // With steps, the intervals show whether the target stayed down.
        if file.tminus.run.steps.is_empty() {
            file.tminus.run.over_time = Vec::new();
        }
        let subject = file.tminus.subject.as_deref()?;
        let test_name = match file.history_name() {
            Some(name) => subject_with_name(subject, name),
            None => subject.to_owned(),
        };
        Some(Self {
            start_at: file.tminus.start_at?,
            test: TestId::from_file(&file),
            test_name,
            stage: file.tminus.stage.clone()?,
            exit_code: file.tminus.exit_code?,
            runners,
            file,
        })
    }

    /// One of k6's own summaries, which counts as an old run of the main stage.
    pub(super) fn from_k6_file(mut file: SummaryFile) -> Self {
        file.root_group = Value::Null;
        Self {
            start_at: DateTime::UNIX_EPOCH,
            test_name: String::new(),
            test: TestId::from_file(&file),
            stage: protocol::MAIN.to_owned(),
            exit_code: file.tminus.exit_code.unwrap_or(0),
            runners: None,
            file,
        }
    }

    pub(super) fn is_before_0_14(&self) -> bool {
        let tested = self.file.tminus.tested.as_ref();
        tested.is_none_or(|tested| tested.order.is_none())
    }

    /// A result does not store the kind of its stage, so only the stage's name tells.
    pub fn is_warm_up(&self) -> bool {
        is_named_as_warm_up(&self.stage)
    }

    /// Whether the Job or command with this name has run it, in this stage. `--history-name` does not count.
    pub fn is_of(&self, test_name: &str, stage: &str) -> bool {
        let id = |subject| TestId::new(subject, &RunMetadata::default());
        let own_subject = self.file.tminus.subject.as_deref().unwrap_or_default();
        self.stage == stage && id(own_subject).has_same_owner(&id(test_name))
    }

    /// Its [`test_name`](Self::test_name) with its scripts, because one Job or `--history-name` can have several tests.
    pub fn name_with_scripts(&self) -> String {
        subject_with_scripts(&self.test_name, &self.file.scripts())
    }

    /// The name of its Job or command, if `--history-name` has replaced that. None if it is only the script's name.
    pub fn replaced_name(&self) -> Option<&str> {
        let own_name = owner_name(self.file.tminus.subject.as_deref()?);
        let is_replaced = self.file.history_name().is_some();
        let is_of_script = self.file.scripts().contains(own_name);
        (is_replaced && !is_of_script).then_some(own_name)
    }

    /// The runs that it was compared with. Empty if there were none.
    pub fn compared_with(&self) -> Vec<EarlierRun> {
        Vec::deserialize(&self.file.tminus.baseline_runs).unwrap_or_default()
    }

    /// The build that it ran in. Empty outside a known build server.
    pub fn pipeline(&self) -> Pipeline {
        self.file.pipeline()
    }

    /// The share of the planned iterations that were completed. `None` if the script plans no number of them.
    pub fn made_share(&self) -> Option<f64> {
        let load = self.file.tminus.run.load?;
        (load.planned > 0.0).then(|| load.made_share())
    }

    /// The share of requests that failed, in the protocol with the highest one.
    pub fn failed_share(&self) -> Option<f64> {
        self.file.failed_request_share()
    }

    /// Why a later run of the same test, with this load, cannot be compared with this one. None if it can.
    pub fn mismatch(&self, load: &LoadToCompare) -> Option<Mismatch> {
        if self.file.is_start_only() != load.is_start_only {
            Some(Mismatch::OtherMode)
        } else if self.file.skipped() != load.skipped {
            Some(Mismatch::OtherCut)
        } else if !self.has_same_load(load) {
            Some(Mismatch::OtherLoad)
        } else if self.file.is_interleaved() != load.is_interleaved && !self.file.is_of_k6() {
            Some(Mismatch::OtherInterleaving)
        } else if load.is_start_only {
            // What follows only protects the gate.
            None
        } else if self.exit_code != 0 && !self.file.has_failed_at_limit() {
            Some(Mismatch::Failed)
        } else if self.file.has_limit() && !self.file.threw_throughout() {
            // Its failures and its missing iterations are what it has measured.
            None
        } else if self.has_too_many_exceptions(load) {
            Some(Mismatch::Exceptions)
        } else if let (Some(before), Some(now)) = (self.failed_share(), load.failed_share)
            && are_far_more(before, now)
        {
            Some(Mismatch::MoreFailedRequests)
        } else if let Some(before) = self.made_share()
            && let Some(now) = CompletedIterations::from_scenarios(&load.scenarios, None)
            && before < now.made_share() - MAX_EXTRA_MISSING_SHARE
        {
            Some(Mismatch::FewerIterations)
        } else {
            None
        }
    }

    /// With `--start-only`: whether its slowest runner's requests were clearly slower than the new run's. A CPU limit
    /// often raises only the p(95), so that counts too, unless the median was faster by an even larger factor.
    pub(super) fn was_slower_than(&self, load: &LoadToCompare) -> bool {
        let factor = |statistic: &str| {
            let before = self.file.metrics.value("http_req_duration", statistic)?;
            Some(before / load.request_duration.get(statistic)?.highest)
        };
        // A script's `summaryTrendStats` may lack the median.
        let of_medians = factor("med").or(factor("avg")).unwrap_or(1.0);
        let of_p95 = factor("p(95)").unwrap_or(1.0);
        let has_slower_tail = of_p95 >= PERCENTILE_FACTOR && of_p95 * of_medians > 1.0;
        of_medians >= MEDIAN_FACTOR || has_slower_tail
    }

    fn has_too_many_exceptions(&self, load: &LoadToCompare) -> bool {
        let before = self.file.exception_share().unwrap_or(0.0);
        let now = load.exception_share.unwrap_or(0.0);
        self.file.threw_throughout() || are_far_more(before, now)
    }

    /// Whether both runs had about the same load. True if one of the loads is unknown.
    fn has_same_load(&self, load: &LoadToCompare) -> bool {
        let before = self.file.scenarios();
        if let Some(is_same) = is_same_plan(&before, &load.scenarios, load.skipped) {
            return is_same;
        }
        // Some files, such as k6's own, only have totals.
        let planned =
            CompletedIterations::from_scenarios(&load.scenarios, None).map(|load| load.planned);
        let planned_before = self.file.tminus.run.load.map(|load| load.planned);
        let has_looping_vus = load
            .scenarios
            .iter()
            .any(|row| row.load.looping_vus.is_some());
        let has_no_plan = planned.is_none() && planned_before.is_none();
        let vus = load.vus.filter(|_| has_looping_vus || has_no_plan);
        is_similar_or_unknown(planned_before, planned)
            && is_similar_or_unknown(self.file.metrics.value("vus_max", "max"), vus)
    }

    /// Whether all runners ran to the end, and sent their load.
    pub(super) fn is_complete(&self) -> bool {
        // A run can exit with 0 even if it completed too few iterations. Above a limit, that is expected.
        let lacks_load = self
            .made_share()
            .is_some_and(|share| share < COMPLETE_SHARE)
            && !self.file.has_limit();
        self.file.has_finished() && !lacks_load
    }

    pub fn status(&self) -> RunStatus {
        if self.exit_code == 0 {
            if self.file.tminus.amber {
                RunStatus::PassedWithWarnings
            } else {
                RunStatus::Passed
            }
        } else if self.exit_code != exit::THRESHOLDS {
            RunStatus::FailedWith(self.exit_code)
        } else if self.file.has_regression() {
            RunStatus::Regressed
        } else if self.file.has_failed_at_limit() {
            RunStatus::FailedAtLimit
        } else {
            RunStatus::ThresholdFailed
        }
    }

    /// What any of its runners ran short of, so that its numbers may not be the target's.
    pub fn lacked_resources(&self) -> Vec<RunnerResource> {
        let all = RunnerResource::ALL.into_iter();
        all.filter(|resource| resource.was_lacked_in(&self.file))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures;

    fn rows(scenarios: Value) -> Vec<ScenarioRow> {
        serde_json::from_value(scenarios).unwrap()
    }

    #[test]
    fn a_run_that_threw_is_no_baseline() {
        for (exceptions_before, share_now, is_comparable) in [
            (json!(null), 0.0, true),
            (json!(3), 0.0, true),
            (json!(30), 0.0, false),
            (json!(30), 0.28, true),
            (json!(100), 1.0, false),
        ] {
            let before = PastRun::read(fixtures::file(json!({
                "metrics": {"iterations": {"count": 100}},
                "tminus": {
                    "subject": "shop", "stage": "main", "startAt": "2026-12-22T19:00:00Z", "exitCode": 0,
                    "iterationsThatThrew": exceptions_before,
                },
            })));
            let load =
                LoadToCompare { exception_share: Some(share_now), ..LoadToCompare::default() };
            let mismatch = before.unwrap().mismatch(&load);
            assert_eq!(mismatch.is_none(), is_comparable, "{exceptions_before} {share_now}");
        }
    }

    #[test]
    fn only_runs_with_the_same_load_are_compared() {
        let run = |planned: Option<u64>| {
            let summary = json!({
                "metrics": {
                    "vus_max": {"value": 8, "min": 8, "max": 8},
                    "http_req_failed": {"passes": 5, "fails": 5, "value": 0.5},
                },
                "tminus": {
                    "subject": "shop", "stage": "main", "startAt": "2026-12-22T19:00:00Z", "exitCode": 0,
                    "load": planned.map(|planned| json!({"planned": planned, "made": planned})),
                },
            });
            PastRun::read(fixtures::file(summary)).unwrap()
        };
        for (planned_before, planned_iterations, vus, failed_share, is_same) in [
            (Some(100), Some(101.0), Some(4.0), None, true),
            (Some(100), Some(50.0), Some(8.0), None, false),
            (Some(100), None, Some(4.0), None, true),
            (None, None, Some(8.0), None, true),
            // There were twice as many runners.
            (None, None, Some(4.0), None, false),
            (None, None, None, None, true),
            (None, None, None, Some(0.47), true),
            // In the earlier run, half of the requests failed.
            (None, None, None, Some(0.0), false),
        ] {
            let scenarios = rows(json!([{"name": "", "planned": planned_iterations}]));
            let load = LoadToCompare { scenarios, vus, failed_share, ..LoadToCompare::default() };
            let is_comparable = run(planned_before).mismatch(&load).is_none();
            assert_eq!(is_comparable, is_same, "{planned_before:?} {load:?}");
        }
        let interleaved = LoadToCompare { is_interleaved: true, ..LoadToCompare::default() };
        assert_eq!(run(None).mismatch(&interleaved), Some(Mismatch::OtherInterleaving));
    }
}
