//! What measuring changes about k6: an output for the agent, Go's settings, and who evaluates the samples.

use std::env;

use super::Measuring;
use super::go_runtime::{self, HeapUse};
use crate::k6::arguments::OwnSegment;
use crate::runner::load_test::K6Changes;

/// Makes k6 end its series in Prometheus, which would otherwise show their last values for five more minutes.
const STALE_MARKERS: &str = "K6_PROMETHEUS_RW_STALE_MARKERS";
/// A guess for a runner whose VUs send as many requests as they can.
const USUAL_REQUESTS_PER_SECOND: f64 = 4_000.0;

impl Measuring<'_> {
    pub fn k6_changes(&self) -> K6Changes {
        // These limit k6's memory and CPUs, which the runners on one machine share.
        let mut variables = go_runtime::variables(self.options.runners_here(), self.heap_use());
        if self.options.settings.precedes_main_test() && env::var_os(STALE_MARKERS).is_none() {
            variables.push((STALE_MARKERS, "true".to_owned()));
        }
        K6Changes {
            output: Some(self.samples.value_of_out_flag()),
            variables,
            has_no_thresholds: self.plan.agent_evaluates_thresholds,
            has_no_summary: self.plan.has_no_summary,
            newest_errors: self.samples.newest_errors.clone(),
        }
    }

    fn heap_use(&self) -> HeapUse {
        let Self { test, options, .. } = self;
        let share_of_load = OwnSegment::for_runner(options).map_or(1.0, OwnSegment::share);
        let seconds = test
            .planned_duration(options)
            .unwrap_or_default()
            .as_secs_f64();
        let requests = match test.planned_iterations(options) {
            Some(iterations) => iterations as f64,
            None => seconds * USUAL_REQUESTS_PER_SECOND,
        };
        HeapUse {
            vus: test
                .script
                .load
                .most_vus()
                .map(|vus| vus as f64 * share_of_load),
            loaded_bytes: test.script.bytes_in_each_vu,
            kept_requests: if self.plan.has_no_summary { 0.0 } else { requests },
        }
    }
}
