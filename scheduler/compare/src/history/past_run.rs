//! A run whose `summary.json` was saved.

use std::sync::Arc;

use chrono::{DateTime, Utc};
use model::is_named_as_warm_up;
use protocol::{ExitMeaning, exit};
use record::outage::are_far_more;
use record::summary_file::RunFields;
use record::{
    COMPLETE_SHARE, CompletedIterations, DifferenceFields, EarlierRun, Meaning, Pipeline,
    RunMetadata, RunRecord, RunnerRow,
};
use results::{Difference, Mismatch, RunnerResource};

use super::capacity::Capacity;
use super::judged_numbers::JudgedNumbers;
use crate::comparison::is_within;
use crate::limits::{has_failed_at_limit, has_limit};
use crate::runs::small_files::without_details;
use crate::same_plan::{is_same_plan, is_similar_or_unknown};
use crate::test_id::{TestId, owner_name, subject_with_name, subject_with_scripts};

/// An earlier run is not comparable if its share of completed iterations is lower than the new run's by more than this.
/// Some tests fall a little short in each run, for example because k6 drops an iteration for each VU that it adds.
const MAX_EXTRA_MISSING_SHARE: f64 = 0.1;

#[derive(Clone)]
pub struct PastRun {
    pub start_at: DateTime<Utc>,
    pub test: TestId,
    pub stage: String,
    pub exit_code: u8,
    /// Whether it missed only thresholds, and its command passed anyway, as with `k6 run script.js || true`.
    pub(super) has_ignored_thresholds: bool,
    /// None for a search, and for k6's own files.
    pub runners: Option<RunnerCount>,
    pub(super) capacity: Capacity,
    pub(super) judged_numbers: JudgedNumbers,
    /// The rows of its own comparison that were worse or better.
    pub(crate) changed_rows: Arc<[DifferenceFields]>,
    /// The runs that it was compared with, oldest first.
    pub compared_with: Arc<[EarlierRun]>,
    /// Only what its values and its plan come from, because there may be thousands of runs.
    pub file: Arc<RunRecord>,
}

/// How a run ended, as its build showed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunStatus {
    Passed,
    PassedWithWarnings,
    /// It would have failed the gate, but for `--accept`.
    Accepted,
    /// Only thresholds failed, above a load that held.
    FailedAtLimit,
    /// A value was worse than `--baseline-fail` allows, and the thresholds held.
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
        let lost = run.runners.iter().filter(|row| was_lost(row)).count();
        Some(Self { wanted: run.wanted?, started: run.started, lost })
    }
}

/// Whether the runner started, and was then stopped from outside or fell silent.
fn was_lost(row: &RunnerRow) -> bool {
    let has_started = row.lateness.is_some();
    has_started
        && row
            .exit_code
            .is_none_or(|code| ExitMeaning::from_code(code).was_stopped())
}

fn changed_rows(file: &RunRecord) -> Arc<[DifferenceFields]> {
    let rows = file.tminus.differences().iter();
    let changed = rows.filter(|row| row.fails || row.meaning.is_gain_or_loss());
    changed.cloned().collect()
}

impl PastRun {
    /// `None` if this is not the `summary.json` of a test that started.
    pub fn read(file: RunRecord) -> Option<Self> {
        file.tminus.subject.as_ref()?;
        Some(Self {
            start_at: file.tminus.start_at?,
            stage: file.tminus.stage.clone()?,
            exit_code: file.tminus.exit_code?,
            ..Self::from_k6_file(file)
        })
    }

    /// One of k6's own summaries, which counts as an old run of the main stage.
    pub(super) fn from_k6_file(file: RunRecord) -> Self {
        Self {
            start_at: DateTime::UNIX_EPOCH,
            test: TestId::from_file(&file),
            stage: protocol::MAIN.to_owned(),
            exit_code: file.tminus.exit_code.unwrap_or(0),
            has_ignored_thresholds: false,
            runners: RunnerCount::from_fields(&file.tminus.run),
            capacity: Capacity::new(&file),
            judged_numbers: JudgedNumbers::new(&file),
            changed_rows: changed_rows(&file),
            compared_with: file
                .tminus
                .baseline_runs
                .as_deref()
                .unwrap_or_default()
                .into(),
            file: Arc::new(without_details(file)),
        }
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

    /// What was tested, such as `Job checkout in load-test`, with the name that the history gives it.
    pub fn test_name(&self) -> String {
        let subject = self.file.tminus.subject.as_deref().unwrap_or_default();
        match self.history_name() {
            Some(name) => subject_with_name(subject, &name),
            None => subject.to_owned(),
        }
    }

    /// `--history-name`, or a name without the number of its build. None if the history takes its own.
    fn history_name(&self) -> Option<String> {
        let given = self.file.history_name().map(str::to_owned);
        given.or_else(|| self.test.name_without_number())
    }

    /// Its [`test_name`](Self::test_name) with its scripts, because one Job or `--history-name` can have several tests.
    pub fn name_with_scripts(&self) -> String {
        subject_with_scripts(&self.test_name(), &self.file.scripts())
    }

    /// The name of its Job or command, if the history gives it another. None if it is only the script's name.
    pub fn replaced_name(&self) -> Option<&str> {
        let own_name = owner_name(self.file.tminus.subject.as_deref()?);
        let is_replaced = self.history_name().is_some();
        let is_of_script = self.file.scripts().contains(own_name);
        (is_replaced && !is_of_script).then_some(own_name)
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

    /// How a later run of the same test differs from this one, so that they cannot be compared. None if they can.
    pub(super) fn mismatch(&self, now: &RunRecord) -> Option<Mismatch> {
        if self.file.is_start_only() != now.is_start_only() {
            Some(Mismatch::OtherMode)
        } else if self.file.skipped() != now.skipped() {
            Some(Mismatch::OtherCut)
        } else if !self.has_same_load(now) {
            Some(Mismatch::OtherLoad)
        } else if self.file.is_interleaved() != now.is_interleaved() && !self.file.is_of_k6() {
            Some(Mismatch::OtherInterleaving)
        } else {
            None
        }
    }

    /// A stress test is meant to fail at its limit.
    pub(super) fn has_failed(&self) -> bool {
        self.exit_code != 0 && !has_failed_at_limit(&self.file)
    }

    /// Whether it has failed, and its command has not ignored that.
    pub(super) fn is_red(&self) -> bool {
        self.has_failed() && !self.has_ignored_thresholds
    }

    /// What `--baseline-fail` allowed, if `--accept` has made this run the new normal.
    pub(super) fn accepted_change(&self) -> Option<f64> {
        let accepted = self.file.tminus.accepted_change;
        accepted.filter(|_| self.exit_code == 0 || self.has_ignored_thresholds)
    }

    pub(super) fn has_failed_gate(&self) -> bool {
        self.exit_code == exit::THRESHOLDS && self.changed_rows.iter().any(|row| row.fails)
    }

    /// A stress test is meant to miss its thresholds.
    pub(super) fn has_failed_only_gate(&self) -> bool {
        self.has_failed_gate()
            && (!self.file.metrics.has_missed_threshold() || has_limit(&self.file))
    }

    /// Whether it has passed or was let pass, without far more failures than the new run.
    pub(super) fn is_sound_beside(&self, now: &RunRecord) -> bool {
        !self.is_red() && !self.fails_far_more_than(now)
    }

    /// Whether its failures keep its times from being held against those of a later run.
    pub(super) fn fails_far_more_than(&self, now: &RunRecord) -> bool {
        let is_outage = self.file.is_outage_beside(now) && !has_limit(&self.file);
        is_outage
            || matches!(
                self.weakness(now),
                Some(Mismatch::Exceptions | Mismatch::MoreFailedRequests)
            )
    }

    /// Whether each is within the allowed change of the other, also in each value that made one of them worse than before.
    pub(super) fn is_like(&self, other: &Self, allowed_change: f64) -> bool {
        let was_worse = |row: &Difference| {
            let mut stored = self.changed_rows.iter().chain(&*other.changed_rows);
            stored.any(|old| {
                old.meaning == Meaning::Worse
                    && old.metric == row.metric
                    && old.statistic == row.statistic
            })
        };
        is_within(&self.file, &other.file, allowed_change, was_worse)
            && is_within(&other.file, &self.file, allowed_change, was_worse)
    }

    /// Why this run would set the bar too low for a later one, even if it has passed. None if a gate can rely on it.
    pub(super) fn weakness(&self, now: &RunRecord) -> Option<Mismatch> {
        if has_limit(&self.file) && !self.file.threw_throughout() {
            // Its failures and its missing iterations are what it has measured.
            None
        } else if self.has_too_many_exceptions(now) {
            Some(Mismatch::Exceptions)
        } else if let (Some(before), Some(now)) = (self.failed_share(), now.failed_request_share())
            && are_far_more(before, now)
        {
            Some(Mismatch::MoreFailedRequests)
        } else if let (Some(before), Some(now)) = (self.made_share(), now.tminus.run.load)
            && before < now.made_share() - MAX_EXTRA_MISSING_SHARE
        {
            Some(Mismatch::FewerIterations)
        } else {
            None
        }
    }

    fn has_too_many_exceptions(&self, now: &RunRecord) -> bool {
        let share = |run: &RunRecord| run.exception_share().unwrap_or(0.0);
        self.file.threw_throughout() || are_far_more(share(&self.file), share(now))
    }

    /// Whether both runs had about the same load. True if one of the loads is unknown.
    fn has_same_load(&self, now: &RunRecord) -> bool {
        let scenarios = now.scenarios();
        if let Some(is_same) = is_same_plan(&self.file.scenarios(), &scenarios, now.skipped()) {
            return is_same;
        }
        // Some files, such as k6's own, only have totals.
        let planned =
            CompletedIterations::from_scenarios(&scenarios, None).map(|load| load.planned);
        let planned_before = self.file.tminus.run.load.map(|load| load.planned);
        let has_looping_vus = scenarios.iter().any(|row| row.load.looping_vus.is_some());
        let has_no_plan = planned.is_none() && planned_before.is_none();
        let vus = |run: &RunRecord| run.metrics.value("vus_max", "max");
        let vus_now = vus(now).filter(|_| has_looping_vus || has_no_plan);
        is_similar_or_unknown(planned_before, planned)
            && is_similar_or_unknown(vus(&self.file), vus_now)
    }

    /// Whether all runners ran to the end, and sent their load.
    pub(super) fn is_complete(&self) -> bool {
        // A run can exit with 0 even if it completed too few iterations. Above a limit, that is expected.
        let lacks_load = self
            .made_share()
            .is_some_and(|share| share < COMPLETE_SHARE)
            && !has_limit(&self.file);
        self.file.has_finished() && !lacks_load
    }

    pub fn status(&self) -> RunStatus {
        if self.accepted_change().is_some() {
            RunStatus::Accepted
        } else if self.exit_code == 0 {
            if self.file.tminus.amber {
                RunStatus::PassedWithWarnings
            } else {
                RunStatus::Passed
            }
        } else if self.exit_code != exit::THRESHOLDS {
            RunStatus::FailedWith(self.exit_code)
        } else if self.has_failed_only_gate() {
            RunStatus::Regressed
        } else if has_failed_at_limit(&self.file) {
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
    use results::fixtures;

    #[test]
    fn a_run_that_threw_is_no_baseline() {
        for (exceptions_before, share_now, is_comparable) in [
            (json!(null), 0.0, true),
            (json!(3), 0.0, true),
            (json!(30), 0.0, false),
            (json!(30), 0.28, true),
            (json!(100), 1.0, false),
        ] {
            let before = PastRun::read(fixtures::run(json!({
                "metrics": {"iterations": {"count": 100}},
                "tminus": {
                    "subject": "shop", "stage": "main", "startAt": "2026-12-22T19:00:00Z", "exitCode": 0,
                    "iterationsThatThrew": exceptions_before,
                },
            })));
            let now = fixtures::run(json!({
                "metrics": {"iterations": {"count": 100}}, "tminus": {"iterationsThatThrew": (100.0 * share_now) as u64},
            }));
            let mismatch = before.unwrap().weakness(&now);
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
            PastRun::read(fixtures::run(summary)).unwrap()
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
            let now = fixtures::run(json!({
                "metrics": {"vus_max": {"value": vus, "max": vus}, "http_req_failed": {"passes": 1, "value": failed_share}},
                "tminus": {"scenarios": [{"name": "", "planned": planned_iterations}]},
            }));
            let before = run(planned_before);
            let is_comparable = before.mismatch(&now).or(before.weakness(&now)).is_none();
            assert_eq!(is_comparable, is_same, "{planned_before:?} {now:?}");
        }
        let interleaved = fixtures::run(json!({"tminus": {"interleaved": true}}));
        assert_eq!(run(None).mismatch(&interleaved), Some(Mismatch::OtherInterleaving));
    }
}
