//! What users must know about what k6 keeps in memory: samples for a summary of its own, and time series.

use model::{GroupedRunners, RunnerState};

use crate::WaitFor;

/// Names the runners that keep samples although these may not fit, because the user wants k6's summary.
pub fn warnings_of_kept_samples(runners: &[RunnerState]) -> Vec<String> {
    let mut grouped = GroupedRunners::default();
    for runner in runners {
        if let Some(numbers) = runner.measured()
            && numbers.samples_may_not_fit
            && !numbers.has_no_summary
        {
            let text = "may run out of memory at a high request rate, because k6 keeps every sample for \
                --summary-export, --summary-mode, or an output that goes to a file: use the result of tminus instead, or more memory";
            grouped.add(runner, text);
        }
    }
    grouped.lines()
}

/// Says so if runners write no summary of their own.
pub fn note_on_missing_summaries(runners: &[RunnerState], wait_for: WaitFor) -> Option<String> {
    let mut measured = runners.iter().filter_map(RunnerState::measured);
    let is_any_missing =
        measured.any(|numbers| numbers.samples_may_not_fit && numbers.has_no_summary);
    let numbers = match wait_for {
        WaitFor::AllEnded => "the result is complete",
        WaitFor::AllStarted => {
            "to get the numbers, repeat this command with --wait before the Job is deleted. \
            With --start-only, each k6 prints its summary"
        }
    };
    is_any_missing.then(|| format!("the runners keep no samples and do not print k6's own summary, to save memory; {numbers}"))
}

/// Says so during the test, because a runner whose memory runs out may take the result with it.
pub fn warning_of_many_series(runners: &[RunnerState]) -> Option<&'static str> {
    let mut measured = runners.iter().filter_map(RunnerState::measured);
    measured.any(|numbers| numbers.has_many_series).then_some(
        "a runner's memory grows with each new URL or tag value, and k6 already keeps 100,000 time series: give \
         requests with an ID in their URL the tag `name`, and keep IDs out of tags",
    )
}
