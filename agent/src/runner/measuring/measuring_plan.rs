//! Decides before k6 starts whether it keeps its samples, and who evaluates the thresholds.

use std::path::Path;

use measure::health::{available_cpus, usable_memory};
use tracing::info;

use super::kept_samples::{Resources, samples_fit};
use crate::agent_options::RunOptions;
use crate::end::EndReason;
use crate::k6::known_metrics::KnownMetrics;
use crate::pod;
use crate::runner::load_test::LoadTest;

/// If one of these is set, the user wants k6's own summary.
const SUMMARY_SETTINGS: [&str; 2] = ["summary-export", "summary-mode"];

#[derive(Default)]
pub struct MeasuringPlan {
    /// Whether the agent evaluates the thresholds instead of k6, using this runner's samples. A failed threshold with
    /// `abortOnFail` then stops the test. Any failed threshold determines the exit code, unless `tminus` evaluates
    /// the thresholds over all runners.
    pub(super) agent_evaluates_thresholds: bool,
    /// Whether k6 writes no summary, and so does not need to keep its samples.
    pub(super) has_no_summary: bool,
    pub(super) samples_may_not_fit: bool,
    /// See [`usable_memory`].
    pub(super) usable_memory: Option<u64>,
    /// The types, such as Counter or Trend, of k6's built-in metrics and of those whose thresholds the agent evaluates.
    pub(super) known_metrics: KnownMetrics,
}

impl MeasuringPlan {
    /// Fails if a threshold can never be evaluated. This may run k6, and blocks the thread.
    pub fn new(test: &mut LoadTest, options: &RunOptions) -> Result<Self, EndReason> {
        let mut plan = Self { usable_memory: usable_memory(), ..Self::default() };
        // A single runner of `tminus local` leaves the summary and the thresholds to k6, as without tminus.
        if !options.is_only_runner() {
            plan.samples_may_not_fit = plan.may_have_too_many_samples(test, options.runners_here());
            let saves_memory = plan.samples_may_not_fit
                && !user_wants_k6_summary(test)
                && !is_output_kept(options);
            if saves_memory {
                info!(
                    "k6 keeps no samples and writes no summary of its own, because they may not fit into memory: \
                     tminus has the result of all runners. With --summary-export=FILE, k6 keeps them"
                );
            }
            plan.has_no_summary = options.settings.is_warm_up || saves_memory;
            let are_thresholds_known = test.script.unknown_because.is_none();
            // The agent takes over the thresholds if k6 keeps no samples to evaluate them with, if one of them could
            // stop k6 while it is only waiting, or if they apply to only a part of the test.
            plan.agent_evaluates_thresholds = plan.has_no_summary
                || test.may_fail_without_load()
                || (options.settings.judges_only_a_part() && are_thresholds_known);
        }
        // This must come after the decision above, because it only looks at thresholds that the agent evaluates.
        plan.learn_types_of_threshold_metrics(test, options)?;
        plan.check_thresholds(test, options)?;
        Ok(plan)
    }

    /// Whether k6 could run out of memory if it kept the samples of the whole test.
    ///
    /// `runners`: how many share this machine.
    fn may_have_too_many_samples(&self, test: &LoadTest, runners: u32) -> bool {
        // If k6 could not read the script, only k6 can evaluate its thresholds, and needs the samples for that.
        let is_script_readable = !test.script.options.is_null();
        let (true, Some(memory)) = (is_script_readable, self.usable_memory) else {
            return false;
        };
        let runners = f64::from(runners.max(1));
        let resources =
            Resources { memory: memory as f64 / runners, cpus: available_cpus() / runners };
        !samples_fit(&test.script.load, resources)
    }
}

fn user_wants_k6_summary(test: &LoadTest) -> bool {
    for name in SUMMARY_SETTINGS {
        let value = test.command.setting(name).unwrap_or_default();
        if !value.is_empty() && value != "disabled" {
            return true;
        }
    }
    false
}

/// Whether a pod's command writes k6's output to a file, which a later step may upload or search. `tminus local` makes
/// such files by itself.
fn is_output_kept(options: &RunOptions) -> bool {
    pod::is_in_pod()
        && !options.is_started_by_tminus_local()
        && Path::new("/proc/self/fd/1").is_file()
}
