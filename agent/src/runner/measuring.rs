//! All that a runner does in order to measure. The rest of the runner reaches it only through [`Measuring`].
//!
//! In: k6's samples. Out: live numbers and the result for the status reports, reasons to end the load early, and the calls
//! of handleSummary() that k6 does not make itself.

mod abort_on_fail;
mod call_handle_summary;
mod custom_summaries;
mod go_runtime;
mod k6_for_measuring;
mod kept_samples;
mod measured_end;
mod measured_report;
mod measuring_plan;
mod metric_kinds;
mod overload;
mod own_metrics;
mod own_thresholds;
mod results;
mod summary_of_setup;

use std::cell::{Cell, RefCell};
use std::io;

use chrono::{DateTime, Utc};
use measure::health::ResourceWatch;
use measure::metrics::{FirstLoad, JudgedPart, Metrics};
use measure::{Nanoseconds, Samples, SteadyTime};

use super::load_test::LoadTest;
use crate::agent_options::RunOptions;
use crate::clock::Bounds;
use crate::end::EndReason;
use crate::k6::Api;
use crate::k6::known_metrics::KnownMetrics;
use crate::k6::script::script_thresholds::selections;
use crate::reporter::Reporter;
pub use measuring_plan::MeasuringPlan;

/// The measuring of one k6 process.
pub struct Measuring<'a> {
    options: &'a RunOptions,
    test: &'a LoadTest,
    plan: &'a MeasuringPlan,
    samples: Samples,
    /// The type of each metric, such as Counter or Trend.
    known_metrics: RefCell<KnownMetrics>,
    /// This runner's metrics for handleSummary(), as JSON. None unless the agent still owes k6's summary.
    own_metrics: Cell<Option<String>>,
    /// See [`protocol::MeasuredNumbers::thresholds_unknown`].
    thresholds_unknown: RefCell<Option<String>>,
}

impl<'a> Measuring<'a> {
    /// Call this before k6 starts.
    pub fn begin(
        plan: &'a MeasuringPlan,
        test: &'a LoadTest,
        options: &'a RunOptions,
        resources: &ResourceWatch,
    ) -> io::Result<Self> {
        let samples = receive_samples(test, plan, options)?;
        samples.metrics().over_time.resource_watch = Some(resources.clone());
        Ok(Self {
            options,
            test,
            plan,
            samples,
            known_metrics: RefCell::new(plan.known_metrics.clone()),
            own_metrics: Cell::default(),
            thresholds_unknown: RefCell::default(),
        })
    }

    pub async fn learn_from_paused_k6(&self, api: &Api) {
        // k6 has opened the pipe for its samples by now, so the agent no longer needs to hold it open.
        self.samples.leave_pipe_to_k6();
        // A paused k6 can already report the types of the metrics whose thresholds it evaluates.
        self.ask_k6_for_metric_types(api).await;
        // If the agent could not read the script's thresholds, any that k6 has are unknown to it.
        if let Some(reason) = &self.test.script.unknown_because
            && api.may_have_thresholds().await
        {
            self.thresholds_unknown.replace(Some(reason.clone()));
        }
    }

    /// Makes `start_at` the beginning of the time series. That is the same in all runners, whatever their offsets are.
    pub fn count_metrics_from(&self, start_at: DateTime<Utc>, now: &Bounds) {
        // The samples have the steady time. That may be wrong, so calculate what it will be at the start.
        let time_until_start = start_at - now.best_guess();
        let start = SteadyTime::from_date_time(now.steady_time + time_until_start);
        self.samples.times().set_start(start);
        let mut metrics = self.samples.metrics();
        metrics.over_time.set_start(start);
        if let (Some(judged), Some(skipped)) =
            (&mut metrics.judged, self.options.settings.skipped())
        {
            let skipped = Nanoseconds::try_from(skipped.as_nanos()).unwrap_or(Nanoseconds::MAX);
            judged.cut = start.plus(skipped);
        }
        // k6 is still paused, so any requests so far came from setup(), and none of them is the test's first.
        metrics.first_load = FirstLoad::new(self.test.first_iteration_due(self.options));
    }

    /// Waits until the samples show that the load must end early. Call this when the test begins.
    pub async fn wait_for_reason_to_stop(&self, api: &Api, reporter: &Reporter<'_>) -> EndReason {
        tokio::select! {
            () = self.wait_for_overload() => EndReason::Overloaded,
            threshold = self.wait_for_failed_threshold(reporter) => EndReason::Threshold(threshold),
            never = self.keep_learning_metric_types(api) => match never {},
        }
    }
}

/// Creates the pipe for k6's samples, and begins to read from it.
fn receive_samples(
    test: &LoadTest,
    plan: &MeasuringPlan,
    options: &RunOptions,
) -> io::Result<Samples> {
    // The marker's name is unique on this machine.
    let name = test.marker.file_name().unwrap_or_default();
    let pipe = test.directory().join(name).with_added_extension("samples");
    let metrics_with_thresholds = selections(&test.script.options);
    let mut scenarios = test.planned_scenarios(options);
    if options.settings.stop_after.is_some() {
        for plan in &mut scenarios {
            // They are stopped before they are done.
            plan.scenario.planned = None;
            plan.load.remove_grace();
        }
    }
    let new_metrics = || {
        let mut metrics = Metrics::new(
            metrics_with_thresholds.clone(),
            scenarios.clone(),
            test.waits_after_load(),
        );
        metrics.tallies = plan.threshold_tallies(test);
        metrics
    };
    let mut metrics = new_metrics();
    if options.settings.skipped().is_some() {
        metrics.judged =
            Some(Box::new(JudgedPart::new(new_metrics(), metrics_with_thresholds.clone())));
    }
    Samples::receive(pipe, metrics)
}
