//! Keeps the HTML report up to date while a test runs. The page reloads itself in the browser.

use coordinator::ProgressHook;
use kubernetes::observe::Observation;
use model::{Outcome, ReportedMetrics, Runner, Status};
use protocol::{LiveMetrics, RunnerResult};
use report::PAGE_RENEWED_EVERY;
use results::{OutputDirectory, TargetActivity, summarize_so_far};
use tokio::time::Instant;

struct LivePage {
    directory: OutputDirectory,
    /// What the system under test does during the test (`--observe`).
    target: Observation,
    /// `None` until the page is first written.
    written_at: Option<Instant>,
}

/// Returns a function that writes the page to this directory. It is called each time the runners are polled, and
/// does nothing without a directory.
pub fn progress_hook(directory: Option<OutputDirectory>, target: Observation) -> ProgressHook {
    let Some(directory) = directory else {
        return Box::new(|_outcome, _progress| {});
    };
    let mut page = LivePage { directory, target, written_at: None };
    Box::new(move |outcome, progress| {
        if page.is_outdated() {
            page.write(outcome, progress);
        }
    })
}

impl LivePage {
    fn is_outdated(&self) -> bool {
        self.written_at
            .is_none_or(|written_at| written_at.elapsed() > PAGE_RENEWED_EVERY)
    }

    /// `progress`: the progress line of the stage.
    fn write(&mut self, outcome: &Outcome, progress: &str) {
        let results = results_so_far(&outcome.reported, &outcome.runners);
        let mut summary = summarize_so_far(outcome, progress, &results);
        if self.target.is_wanted()
            && let Some(test_period) = summary.time_so_far()
        {
            summary.target = Some(TargetActivity::new(&self.target.recording(), &test_period));
        }
        report::write_live(&summary, &self.directory);
        self.written_at = Some(Instant::now());
    }
}

/// Each runner's metrics over time. They are cut off after the last second that all running runners have reported,
/// because later seconds would show only part of the load.
fn results_so_far(reported: &ReportedMetrics, runners: &[Runner]) -> Vec<RunnerResult> {
    let complete_seconds = seconds_reported_by_all(reported, runners);
    let mut results = Vec::new();
    for (runner, metrics) in reported.of_all() {
        let mut timeline = match reported.results.get(runner) {
            // This runner has finished. Its final result includes the seconds after its last status report.
            Some(Ok(RunnerResult { live: Some(live), .. })) => live.timeline.clone(),
            _ => metrics.timeline.clone(),
        };
        let seconds_per_interval = timeline.step;
        let complete_intervals = complete_seconds as usize / seconds_per_interval;
        timeline.intervals.truncate(complete_intervals);
        results.push(RunnerResult {
            runner: runner.clone(),
            live: Some(LiveMetrics { timeline, ..LiveMetrics::default() }),
            ..RunnerResult::default()
        });
    }
    results
}

/// How many seconds of the test all running runners have reported. `u32::MAX` if there is no runner to wait for.
fn seconds_reported_by_all(reported: &ReportedMetrics, runners: &[Runner]) -> u32 {
    let mut fewest_seconds = u32::MAX;
    for runner in runners {
        if runner.status != Status::Running {
            continue;
        }
        if let Some(metrics) = reported.of_runner(&runner.name) {
            // Do not wait for an agent that reports no metrics per second.
            let reports_seconds = metrics.seconds > 0;
            if reports_seconds {
                fewest_seconds = fewest_seconds.min(metrics.seconds);
            }
        }
    }
    fewest_seconds
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use protocol::{Interval, Phase, Report, StageName, Timeline};
    use results::samples;

    use super::*;

    /// A runner whose last report covers these seconds, with one request in each.
    fn runner(name: &str, phase: Phase, seconds: Range<u32>) -> Runner {
        let mut report = Report::new(&StageName::main(), &name.into());
        report.phase = phase;
        for second in seconds {
            let interval = Interval { requests: 1, ..Interval::default() };
            report.recent.insert(second, interval);
        }
        samples::from_report(report)
    }

    #[test]
    fn the_page_has_the_last_seconds_of_a_runner_that_has_ended() {
        let mut reported = ReportedMetrics::default();
        reported.collect(&[runner("a", Phase::Running, 0..5)]);
        let interval = Interval { requests: 1, ..Interval::default() };
        let timeline = Timeline { step: 1, intervals: vec![interval; 8], ..Timeline::default() };
        let live = Some(LiveMetrics { timeline, ..LiveMetrics::default() });
        let result = RunnerResult { live, ..RunnerResult::default() };
        let mut report = Report::new(&StageName::main(), &"a".into());
        report.phase = Phase::Finished;
        report.result = Some(result.pack().expect("it is small"));
        let runners = [samples::from_report(report)];
        reported.collect(&runners);
        let results = results_so_far(&reported, &runners);
        let live = results[0].live.as_ref().expect("it has metrics");
        assert_eq!(live.timeline.intervals.len(), 8);
    }

    #[test]
    fn the_page_ends_with_the_last_second_that_all_running_runners_have_reported() {
        let mut reported = ReportedMetrics::default();
        reported.collect(&[runner("a", Phase::Running, 0..5)]);
        let runners = [
            // Its last report already contained two of these seconds.
            runner("a", Phase::Running, 3..9),
            runner("b", Phase::Running, 0..7),
            runner("ended", Phase::Finished, 0..2),
            runner("of-0-2", Phase::Running, 0..0),
        ];
        reported.collect(&runners);

        let mut requests = Vec::new();
        for result in results_so_far(&reported, &runners) {
            let timeline = result.live.expect("it has metrics").timeline;
            let mut counts = Vec::new();
            for interval in &timeline.intervals {
                counts.push(interval.requests);
            }
            requests.push((result.runner.to_string(), counts));
        }
        let expected = [("a", 7), ("b", 7), ("ended", 2), ("of-0-2", 0)]
            .map(|(name, seconds)| (name.to_owned(), vec![1; seconds]));
        assert_eq!(requests, expected);
    }
}
