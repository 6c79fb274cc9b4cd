//! A run as a comparison and a history read it, whatever its mode and its release.

mod counted_values;
mod old_shortfalls;
mod old_times;
pub mod outage;
pub mod own_failures;
pub mod read_file;
#[cfg(test)]
mod stored_tests;

use std::collections::BTreeSet;
use std::time::Duration;

use protocol::{Interval, Kind, Timeline, built_in_kind, without_tags};

use crate::rows::peak::Peak;
use crate::rows::pipeline::Pipeline;
use crate::rows::scenario_row::ScenarioRow;
use crate::rows::unit::{Unit, built_in_unit};
use crate::summary_file::{Metrics, RunFields, SummaryFile, TminusFields};
use counted_values::fill_from_counts;

/// Unlike a [`SummaryFile`], it has metrics in both modes. It has no JSON form, because programs would take the slowest
/// runner's percentiles for those of all requests.
#[derive(Debug, Clone, Default)]
pub struct RunRecord {
    /// Each has an [origin](Self::origin).
    pub metrics: Metrics,
    pub tminus: TminusFields,
}

/// Where a value comes from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Origin {
    /// From the samples of all runners, as one big k6 would have it.
    #[default]
    Merged,
    /// From the sum of what each k6 has counted.
    Summed,
    /// From the runner with the highest value, because the statistics of a Trend or a Gauge cannot be added up.
    SlowestRunner,
}

impl From<SummaryFile> for RunRecord {
    fn from(file: SummaryFile) -> Self {
        let mut record = Self { metrics: file.metrics, tminus: file.tminus };
        if record.is_start_only() {
            fill_from_counts(&mut record);
        }
        record
    }
}

impl RunRecord {
    /// Where the statistics of this metric come from.
    pub fn origin(&self, metric: &str) -> Origin {
        if !self.is_start_only() {
            return Origin::Merged;
        }
        let can_be_added = match (built_in_kind(without_tags(metric)), self.metrics.0.get(metric)) {
            (Some(kind), _) => matches!(kind, Kind::Counter | Kind::Rate),
            (None, Some(fields)) => fields.is_counter_or_rate(),
            // Any other value is worked out from the sums.
            (None, None) => true,
        };
        if can_be_added { Origin::Summed } else { Origin::SlowestRunner }
    }

    pub fn is_start_only(&self) -> bool {
        self.tminus.run.start_only
    }

    /// Whether it has anything to compare. With `--start-only`, that can be counts of 0.
    pub fn has_numbers(&self) -> bool {
        self.metrics.has_any_samples() || self.tminus.run.has_counts_of_k6()
    }

    /// Whether its scenarios say only what they planned, and not what they did.
    pub fn has_only_planned_scenarios(&self) -> bool {
        self.tminus.run.plan.is_some()
    }

    /// Whether it needs a `plan` to know its scenarios, and has none.
    pub fn lacks_plan(&self) -> bool {
        self.is_start_only() && self.tminus.run.plan.is_none()
    }

    fn lacks_totals(&self) -> bool {
        self.is_start_only() && self.tminus.run.totals.is_none()
    }

    /// How many runners each have Trends and Gauges of their own, of which its metrics show one. 1 if they are merged.
    pub fn unmerged_runners(&self) -> usize {
        if self.is_start_only() { self.tminus.run.started.max(1) } else { 1 }
    }

    /// In requests per second. None if the test is too short, or has no requests.
    pub fn peak_rate(&self) -> Option<f64> {
        let run = &self.tminus.run;
        let peak = run.peak.or_else(|| peak_of_intervals(run))?;
        Some(peak.requests_per_second)
    }

    /// Whether k6 has written it. It then names neither its test nor its start.
    pub fn is_of_k6(&self) -> bool {
        self.tminus.stage.is_none()
    }

    /// Whether both files are about one run, whatever their paths.
    pub fn is_same_run(&self, other: &Self) -> bool {
        if let (Some(own), Some(others)) = (self.tminus.run_id(), other.tminus.run_id()) {
            // `--at` can start one script against two targets.
            let hosts = |run: &Self| {
                run.tminus
                    .tested
                    .as_ref()
                    .map(|tested| tested.hosts.clone())
            };
            return own == others && hosts(self) == hosts(other);
        }
        // No two runs agree in all decimals of these.
        let has = |metric| self.metrics.has_samples(metric);
        (has("iteration_duration") || has("data_sent")) && self.metrics == other.metrics
    }

    /// Whether a runner did not start, or ended without its result or its totals.
    pub fn lacks_runners(&self) -> bool {
        !self.has_all_runners() || self.lacks_totals()
    }

    fn has_all_runners(&self) -> bool {
        let run = &self.tminus.run;
        run.wanted.is_none_or(|wanted| run.started >= wanted) && run.unfinished.is_empty()
    }

    /// Whether all runners ran until the test or a threshold ended it. With `--start-only`, their totals may be missing.
    pub fn has_run_to_end(&self) -> bool {
        matches!(self.tminus.exit_code, None | Some(0 | protocol::exit::THRESHOLDS))
            && self.has_all_runners()
    }

    /// Whether it has run to its end and has all numbers, so that these are about the target.
    pub fn has_finished(&self) -> bool {
        self.has_run_to_end() && !self.lacks_totals()
    }

    pub fn was_short_of_cpu(&self) -> bool {
        self.tminus.run.short_of_cpu == Some(true)
    }

    pub fn was_out_of_ports(&self) -> bool {
        self.tminus.run.out_of_ports == Some(true)
    }

    pub fn was_out_of_open_files(&self) -> bool {
        self.tminus.run.out_of_open_files == Some(true)
    }

    /// The share of requests that failed, in the protocol with the highest one.
    pub fn failed_request_share(&self) -> Option<f64> {
        let http_share = self.metrics.value("http_req_failed", "rate");
        self.tminus.run.protocols().highest_failed_share(http_share)
    }

    /// Empty if the file has only totals, as k6's own do.
    pub fn scenarios(&self) -> Vec<ScenarioRow> {
        let scenarios = self.tminus.run.scenarios.iter();
        scenarios.map(|scenario| scenario.row.clone()).collect()
    }

    /// The names of the scripts' files. Empty if they are unknown.
    pub fn scripts(&self) -> BTreeSet<String> {
        let tested = self.tminus.tested.as_ref();
        tested.map_or_default(|tested| tested.scripts.clone())
    }

    /// A checksum of the script's code. None if that is unknown.
    pub fn script_content(&self) -> Option<&str> {
        self.tminus.tested.as_ref()?.content.as_deref()
    }

    /// When the last scenario was to stop starting iterations, in seconds. None unless each has a duration.
    pub fn planned_end(&self) -> Option<f64> {
        let mut latest: f64 = 0.0;
        for scenario in &self.tminus.run.scenarios {
            latest = latest.max(scenario.row.load.planned_end()?);
        }
        (latest > 0.0).then_some(latest)
    }

    /// Whether its load was cut short, and the other's later or not at all.
    pub fn ended_sooner_than(&self, other: &Self) -> bool {
        let other_end = other.cut_short_at().unwrap_or(u32::MAX);
        self.cut_short_at().is_some_and(|end| end < other_end)
    }

    /// The second in which a threshold aborted the load, or with `--start-only` also that in which a hang began.
    pub fn cut_short_at(&self) -> Option<u32> {
        if let Some(second) = self.tminus.run.cut_short_at {
            return Some(second);
        }
        let ends = self
            .tminus
            .run
            .scenarios
            .iter()
            .map(|scenario| scenario.row.load.end);
        let end = ends.reduce(f64::max)?;
        let has_missed_threshold = self.tminus.exit_code == Some(protocol::exit::THRESHOLDS);
        // k6 also ends early if its last stage plans no load.
        let was_aborted = has_missed_threshold && self.tminus.run.aborted == Some(true);
        let is_early = end + 1.0 < self.planned_end()?;
        (was_aborted && is_early).then_some(end as u32)
    }

    /// The build that the run was part of. Empty outside a known build server.
    pub fn pipeline(&self) -> Pipeline {
        let tested = self.tminus.tested.as_ref();
        tested.map_or_default(|tested| tested.pipeline.clone())
    }

    /// `--note`
    pub fn note(&self) -> Option<&str> {
        self.tminus.tested.as_ref()?.note.as_deref()
    }

    /// `--history-name`
    pub fn history_name(&self) -> Option<&str> {
        self.tminus.tested.as_ref()?.history_name.as_deref()
    }

    /// `--skip-first`
    pub fn skipped(&self) -> Duration {
        Duration::try_from_secs_f64(self.tminus.skipped_seconds.unwrap_or(0.0)).unwrap_or_default()
    }

    /// Whether offsets spread the runners' arrivals, which lowers latencies.
    pub fn is_interleaved(&self) -> bool {
        self.tminus.interleaved == Some(true)
    }

    /// None if the file does not say it, as for a script's own metric in k6's `--summary-export`.
    pub fn unit(&self, metric: &str) -> Option<Unit> {
        built_in_unit(metric).or(self.tminus.run.units.get(metric).copied())
    }

    /// The share of iterations that ended with an exception. None if they were not counted.
    pub fn exception_share(&self) -> Option<f64> {
        let exceptions = self.tminus.run.iterations_that_threw?;
        Some(exceptions as f64 / self.metrics.value("iterations", "count")?)
    }

    /// The highest load that held, if this is the result of `--find-limit`.
    pub fn highest_load(&self) -> Option<f64> {
        self.tminus.limit.as_ref()?.holds
    }

    /// Whether this is a complete search in which even the lightest load was too much.
    pub fn has_held_no_load(&self) -> bool {
        let limit = self.tminus.limit.as_ref();
        limit.is_some_and(|limit| limit.holds.is_none())
            && self.tminus.exit_code == Some(protocol::exit::THRESHOLDS)
    }

    /// The highest load that held in a search, or 0 if none did.
    pub fn load_to_compare(&self) -> Option<f64> {
        self.highest_load()
            .or(self.has_held_no_load().then_some(0.0))
    }
}

fn peak_of_intervals(run: &RunFields) -> Option<Peak> {
    // A test ends within its last interval.
    let (_last, whole) = run.over_time.split_last()?;
    let intervals = whole
        .iter()
        .map(|interval| Interval { requests: interval.requests, ..Interval::default() });
    let step = run.seconds_per_interval().clamp(1, u32::MAX as usize);
    Peak::new(&Timeline { step, intervals: intervals.collect(), ..Timeline::default() })
}
