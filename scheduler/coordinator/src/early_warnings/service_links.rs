//! Kubernetes sets variables for each Service in the namespace, which delay the first requests of a large test.

use model::RunnerState;

/// k6 needs about 100 ms to copy this many variables.
const MANY_COPIES: u64 = 250_000;

pub fn note_on_service_links(runners: &[RunnerState]) -> Option<&'static str> {
    let reports = runners.iter().filter_map(|runner| runner.report.as_ref());
    let most_copies = reports
        .filter_map(|report| report.script.service_variable_copies)
        .max()?;
    (most_copies.get() > MANY_COPIES).then_some(
        "the load begins sooner with `enableServiceLinks: false` in the pod's spec, because k6 first copies the \
         variables of all Services for each VU",
    )
}
