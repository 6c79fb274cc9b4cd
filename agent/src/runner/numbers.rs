//! Where a runner's numbers come from. Its steps are the same in both modes, and call these methods in this order.

use std::io;
use std::time::Duration;

use chrono::{DateTime, Utc};
use measure::health::ResourceWatch;
use protocol::{CountedNumbers, LoggedErrors, Phase, ReportedNumbers, Start, StartPlan};
use tokio::time::sleep;

use super::counting::K6Counters;
use super::final_numbers::{EndedLoad, FinalNumbers};
use super::load_test::{K6Changes, LoadTest};
use super::measuring::{Measuring, MeasuringPlan};
use crate::agent_options::RunOptions;
use crate::clock::Bounds;
use crate::end::EndReason;
use crate::k6::Api;
use crate::reporter::{LiveNumbers, Reporter};

/// What is decided about the numbers once, when the test is read.
pub enum NumbersPlan {
    Measure(MeasuringPlan),
    Count,
}

impl NumbersPlan {
    /// Fails if a threshold can never be evaluated. This may run k6, and blocks the thread.
    pub fn new(test: &mut LoadTest, options: &RunOptions) -> Result<Self, EndReason> {
        if test.is_start_only {
            return Ok(Self::Count);
        }
        MeasuringPlan::new(test, options).map(Self::Measure)
    }
}

pub enum NumberSource<'a> {
    /// From each of k6's samples.
    Measured(Measuring<'a>),
    /// From k6's own counters, with `--start-only`.
    Counted(K6Counters),
}

impl<'a> NumberSource<'a> {
    /// Call this before k6 starts.
    pub fn begin(
        plan: &'a NumbersPlan,
        test: &'a LoadTest,
        options: &'a RunOptions,
        resources: &ResourceWatch,
    ) -> io::Result<Self> {
        match plan {
            NumbersPlan::Measure(plan) => {
                Measuring::begin(plan, test, options, resources).map(Self::Measured)
            }
            NumbersPlan::Count => Ok(Self::Counted(K6Counters::new(test.script.wants_setup()))),
        }
    }

    pub fn k6_changes(&self) -> K6Changes {
        match self {
            Self::Measured(measuring) => measuring.k6_changes(),
            Self::Counted(_) => K6Changes::default(),
        }
    }

    pub async fn learn_from_paused_k6(&self, api: &Api) {
        match self {
            Self::Measured(measuring) => measuring.learn_from_paused_k6(api).await,
            Self::Counted(counters) => counters.learn_from_paused_k6(api).await,
        }
    }

    /// Call this right after a setup() that ran before the start time. Samples need no such step: they have a time.
    pub async fn leave_out_setup(&self, api: &Api) {
        if let Self::Counted(counters) = self {
            counters.leave_out_setup(api).await;
        }
    }

    /// Call this right before the trigger waits for the start time. `offset`: how long after it k6 is resumed.
    pub fn set_start(&self, start_at: DateTime<Utc>, now: &Bounds, offset: Duration) {
        match self {
            Self::Measured(measuring) => measuring.count_metrics_from(start_at, now),
            Self::Counted(counters) => counters.set_start(start_at - now.best_guess(), offset),
        }
    }

    /// Call this when the test begins. It returns only if the numbers show that the load must end early.
    pub async fn follow_load(&self, api: &Api, reporter: &Reporter<'_>) -> EndReason {
        match self {
            Self::Measured(measuring) => measuring.wait_for_reason_to_stop(api, reporter).await,
            Self::Counted(counters) => match counters.keep_reading(api).await {},
        }
    }

    /// The thresholds with abortOnFail that are known to have failed so far, separated by commas.
    pub fn failed_aborting_thresholds(&self, reporter: &Reporter<'_>) -> Option<String> {
        match self {
            Self::Measured(measuring) => measuring.failed_aborting_thresholds(reporter),
            Self::Counted(_) => None,
        }
    }

    /// Sleeps for `limit`, plus any time that k6 needs only to deliver the numbers.
    pub async fn wait_out(&self, limit: Duration) {
        match self {
            Self::Measured(measuring) => measuring.sleep_except_while_catching_up(limit).await,
            Self::Counted(_) => sleep(limit).await,
        }
    }

    /// Call this after k6 exits, but only if it was resumed. It may load the script again.
    pub async fn learn_from_script(&self) {
        if let Self::Measured(measuring) = self {
            // The result needs each metric's type, such as Counter or Trend, and k6 may not have reported all of them.
            measuring.read_metric_types_from_script().await;
        }
    }

    /// Call this once, after k6 exits. `load`: None if k6 was never resumed.
    pub fn finish(
        &self,
        test: &LoadTest,
        options: &RunOptions,
        load: Option<&EndedLoad>,
        logged_errors: LoggedErrors,
        plan: Option<&StartPlan>,
    ) -> FinalNumbers {
        match self {
            Self::Measured(measuring) => measuring.finish(load, plan),
            Self::Counted(counters) => {
                let k6_exit = load.map(|load| load.k6_exit);
                let counted = test.read_totals(load, &counters.known_metrics.borrow(), options);
                let failed = counted.failed_requests().or(counters.failed_requests());
                let shortage_of_connections = k6_exit
                    .zip(failed)
                    .and_then(|(exit, failed)| exit.missing_connections.shortage(failed));
                FinalNumbers {
                    agent_finds_failed_threshold: counted.has_k6_overlooked_miss,
                    has_k6_missed_wrongly: counted.has_k6_missed_wrongly,
                    reported: ReportedNumbers::Counted(Box::new(
                        counted.into_numbers(counters.work_over_time(), logged_errors),
                    )),
                    shortage_of_connections,
                    ..FinalNumbers::default()
                }
            }
        }
    }

    /// Stands in for this runner's own summary, if k6 was kept from writing it.
    pub async fn summarize_own_metrics(&self, setup_data: &[u8]) {
        if let Self::Measured(measuring) = self {
            measuring.summarize_own_metrics(setup_data).await;
        }
    }
}

impl LiveNumbers for NumberSource<'_> {
    fn so_far(
        &self,
        phase: Phase,
        plan: Option<&StartPlan>,
        reported_seconds: u32,
    ) -> ReportedNumbers {
        match self {
            Self::Measured(measuring) => measuring.so_far(phase, plan, reported_seconds),
            Self::Counted(counters) => ReportedNumbers::Counted(Box::new(CountedNumbers {
                counters: counters.work_over_time(),
                ..CountedNumbers::default()
            })),
        }
    }

    fn with_first_load(&self, start: Start, resumed_at: Bounds) -> Start {
        match self {
            Self::Measured(measuring) => measuring.with_first_load(start, resumed_at),
            Self::Counted(_) => start,
        }
    }

    fn time_until_next_second(&self) -> Duration {
        match self {
            Self::Measured(measuring) => measuring.time_until_next_second(),
            Self::Counted(counters) => counters.time_until_next_second(),
        }
    }
}
