//! Publishes the start plan. A run can have more than one scheduler, for example if a pipeline is restarted. The first
//! plan that is published then applies.

use std::time::Duration;

use chrono::{DateTime, Utc};
use model::{Error, RunnerState, Status};
use program::warn_once;
use protocol::{
    Format, LatePolicy, MAX_RUNNERS_FOR_EACH_SECOND, Message, Offsets, RunnerName, StartPlan,
    VERSION,
};
use tokio::time::timeout;
use tracing::info;

use crate::clocks::common_offset::are_servers_apart;
use crate::handle_summary::choose_runner_for_summary;
use crate::start::interleave;
use crate::start::quorum::count_ready;
use crate::start::start_time::MIN_LEAD;
use crate::{Backend, StageRun, WaitFor, machine_now, setup_turns};

/// The maximum time for copying the plan from the first cluster to the others.
const SHARE_PLAN_TIMEOUT: Duration = Duration::from_secs(30);

impl<P: Backend> StageRun<'_, P> {
    /// Publishes the plan. Returns the plan that applies, which may be another scheduler's. `None` if the caller must
    /// try again, because the runners' time is not known yet or the API server does not answer in time.
    pub async fn publish_plan(&mut self) -> Result<Option<StartPlan>, Error> {
        // Do this before reading the time, so that it does not shorten the lead.
        let offsets = if self.run.settings.options.no_interleave {
            Offsets::default()
        } else {
            interleave::choose_offsets(&self.outcome.runners)
        };
        let Some(now) = self.now_for_runners() else {
            return Ok(None);
        };
        // The lead is the time from now until the start.
        let lead = self.run.settings.options.lead.max(MIN_LEAD);
        let start_at = self.choose_start_time(now, lead)?;
        let plan = self.make_plan(start_at, offsets);
        let stage = &self.outcome.stage;
        info!(%stage, start_at = %plan.start_at, runners = plan.runners, "start time");

        // If publishing takes longer than this, the plan might not reach all runners before the start time. The caller
        // then tries again with a later one.
        let longest_wait = lead / 2;
        self.proven_offsets.note_plan_sent(machine_now());
        let publishing = self.run.backend.publish(stage, Message::StartPlan(plan));
        let Ok(published) = timeout(longest_wait, publishing).await else {
            return Ok(None);
        };
        let plan_in_effect = published?.plan;
        if plan_in_effect.is_some() {
            self.warn_after_publishing();
        }
        Ok(plan_in_effect)
    }

    fn make_plan(&self, start_at: DateTime<Utc>, offsets: Offsets) -> StartPlan {
        let runners = &self.outcome.runners;
        // These runners must not start, because their clocks disagree with the others.
        let wrong_clocks = runners
            .iter()
            .filter(|runner| self.time.contradiction(&runner.name).is_some())
            .map(|runner| runner.name.clone())
            .collect();
        let scheduler_judges_thresholds = self.merges_results();
        let mut runner_for_summary = None;
        let mut runners_for_script_summaries = Vec::new();
        if self.wants_merged_summary(scheduler_judges_thresholds) {
            // Only one of these two finds runners. If all runners have the same script, it has no name, and
            // `outcome.scripts` is empty. With several scripts, each has a name.
            let unnamed_script = None;
            runner_for_summary = choose_runner_for_summary(runners, unnamed_script);
            runners_for_script_summaries = self
                .outcome
                .scripts
                .iter()
                .filter_map(|script| choose_runner_for_summary(runners, Some(&script.name)))
                .collect();
        }
        StartPlan {
            version: VERSION.to_owned(),
            format: Format::CURRENT,
            start_at,
            runners: count_ready(runners),
            late: self.late_policy(),
            late_tolerance: self.run.settings.options.late_tolerance,
            scheduler_judges_thresholds,
            wrong_clocks,
            common_offset: self.time.common_offset(),
            are_servers_apart: are_servers_apart(runners),
            runner_for_teardown: setup_turns::choose_runner_for_teardown(runners),
            announces_teardown: self.start.wait_for == WaitFor::AllEnded,
            announces_verdict: scheduler_judges_thresholds && self.outcome.is_main_test(),
            is_trial: self.run.settings.caller.expects_failure,
            is_start_only: self.run.settings.options.start_only,
            // Only the backend knows this.
            precedes_container: false,
            left_out: left_out(runners),
            longest_load: longest_load(runners),
            runner_for_summary,
            runners_for_script_summaries,
            wants_each_second: self.run.settings.quorum.wanted <= MAX_RUNNERS_FOR_EACH_SECOND,
            offsets,
        }
    }

    /// Whether a runner should call the script's handleSummary() after the test, with the metrics of all runners.
    fn wants_merged_summary(&self, waits_for_results: bool) -> bool {
        // A single runner's own summary already is that of the test, unless `tminus local` skips its beginning.
        let is_started_by_user = !self.run.backend.starts_agents();
        let is_single_local_runner = self.run.backend.has_single_runner()
            || (P::IS_ONE_MACHINE && is_started_by_user && self.outcome.runners.len() == 1);
        waits_for_results && !self.run.settings.caller.takes_result && !is_single_local_runner
    }

    /// Sends the plan to the runners of all clusters, and returns it. If some of them cannot be reached, it fails early
    /// enough for the caller to abort the others before their start.
    pub async fn share_plan(&self, plan: StartPlan) -> Result<StartPlan, Error> {
        let now = machine_now();
        let runners_now = self.time.runners_now(now).unwrap_or(now);
        // This is zero if the start time has passed.
        let until_start = (plan.start_at - runners_now).to_std().unwrap_or_default();
        let deadline = time_to_share(&plan, &self.outcome.runners, until_start);
        let longest_wait = deadline.unwrap_or(SHARE_PLAN_TIMEOUT);
        let shared = self
            .run
            .backend
            .share_plan(&self.outcome.stage, &plan, longest_wait)
            .await;
        match shared {
            Ok(()) => Ok(plan),
            Err(error) if deadline.is_none() => {
                warn_once(error);
                Ok(plan)
            }
            Err(error) => Err(error),
        }
    }

    /// What a runner does if it is not ready at the start time.
    fn late_policy(&self) -> LatePolicy {
        match self.run.settings.options.late {
            Some(late) => late,
            // A runner that is too late for a warm-up can still take part in the next stage.
            None if !self.outcome.is_main_test() => LatePolicy::Skip,
            None => LatePolicy::Refuse,
        }
    }
}

/// How soon all clusters must confirm the plan, or the test is aborted. `None` if the start does not depend on that,
/// because an earlier scheduler has started the test, or has given all runners the plan.
fn time_to_share(
    plan: &StartPlan,
    runners: &[RunnerState],
    until_start: Duration,
) -> Option<Duration> {
    let has_plan =
        |runner: &&RunnerState| runner.status == Status::Armed || runner.reported_start().is_some();
    let have_all_the_plan = runners.iter().filter(has_plan).count() >= plan.runners;
    if until_start.is_zero() || have_all_the_plan {
        return None;
    }
    // Leave the other half of the time for aborting the runners that already have the plan.
    Some(SHARE_PLAN_TIMEOUT.min(until_start / 2))
}

fn left_out(runners: &[RunnerState]) -> Vec<RunnerName> {
    let is_leaving = |runner: &&RunnerState| runner.was_removed && runner.status.is_lost();
    runners
        .iter()
        .filter(is_leaving)
        .map(|runner| runner.name.clone())
        .collect()
}

/// How long the load of any of these runners can last, as far as they have reported that.
fn longest_load(runners: &[RunnerState]) -> Option<Duration> {
    let reports = runners.iter().filter_map(|runner| runner.report.as_ref());
    let texts = reports.filter_map(|report| report.script.max_duration.as_ref());
    texts
        .filter_map(|text| humantime::parse_duration(text).ok())
        .max()
}

#[cfg(test)]
mod tests {
    use model::fixtures;

    use super::*;

    #[test]
    fn the_clusters_must_confirm_a_plan_only_while_a_runner_still_needs_it() {
        let plan = StartPlan { runners: 2, ..fixtures::plan() };
        for (second_runner, milliseconds_left, expected) in [
            (Status::Ready, 5_000, Some(2_500)),
            (Status::Ready, 600_000, Some(30_000)),
            (Status::Ready, 0, None),
            // No API server could answer a scheduler that is restarted so shortly before the start.
            (Status::Armed, 2, None),
        ] {
            let runners = [
                fixtures::with_status("a", Status::Armed),
                fixtures::with_status("b", second_runner),
            ];
            let time = time_to_share(&plan, &runners, Duration::from_millis(milliseconds_left));
            assert_eq!(time, expected.map(Duration::from_millis), "{milliseconds_left}");
        }
    }
}
