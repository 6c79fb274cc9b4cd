//! Keeps the HTML report up to date while a test runs. The page reloads itself in the browser.

use std::time::Duration;

use model::{StageOutcome, seconds_reported_by_all};
use observe::Observation;
use observe::output::target_parts;
use protocol::{LiveMetrics, RunnerResult};
use report::live::{News, RequestTotals};
use report::run_document::document;
use results::{Finding, OutputDirectory, summarize_so_far};
use tokio::time::Instant;

/// How often the page is written if the runners report each second, and otherwise. It takes longer with more runners.
const WRITTEN_EACH_SECOND: Duration = Duration::from_millis(900);
const WRITTEN_OTHERWISE: Duration = Duration::from_secs(5);
/// How many of the newest failures and errors the page lists.
const MAX_NEWS: usize = 10;

pub struct LivePage {
    pub directory: OutputDirectory,
    /// What the system under test does during the test (`--observe`).
    target: Observation,
    /// `None` until the page is first written.
    written_at: Option<Instant>,
    news: Vec<String>,
}

impl LivePage {
    pub fn new(directory: OutputDirectory, target: Observation) -> Self {
        Self { directory, target, written_at: None, news: Vec::new() }
    }

    pub fn add_news<'a>(&mut self, news: impl Iterator<Item = &'a News>) {
        self.news.extend(news.map(News::text));
        self.news.drain(..self.news.len().saturating_sub(MAX_NEWS));
    }

    pub fn is_outdated(&self, outcome: &StageOutcome) -> bool {
        let has_each_second = outcome
            .plan
            .as_ref()
            .is_some_and(|plan| plan.wants_each_second);
        let interval = if has_each_second { WRITTEN_EACH_SECOND } else { WRITTEN_OTHERWISE };
        self.written_at
            .is_none_or(|written_at| written_at.elapsed() > interval)
    }

    /// `progress`: sentences about how the stage is going.
    pub fn write(&mut self, outcome: &StageOutcome, progress: Vec<String>) {
        let mut summary = summarize_so_far(outcome, &results_so_far(outcome));
        let lines = progress.into_iter().chain(self.news.iter().cloned());
        summary.findings.extend(lines.map(Finding::Progress));
        if self.target.is_wanted()
            && let Some(test_period) = summary.time_so_far()
        {
            summary.target = Some(self.target.activity(&test_period));
        }
        delivery::write_live(&document(&summary, &target_parts(&summary)), &self.directory);
        self.written_at = Some(Instant::now());
    }
}

/// Each runner's metrics over time, up to the last second that all have reported, and the requests that all list.
fn results_so_far(outcome: &StageOutcome) -> Vec<RunnerResult> {
    let complete_seconds =
        seconds_reported_by_all(&outcome.runners, &outcome.reported).unwrap_or(u32::MAX);
    let mut listed_by_all = RequestTotals::for_all_runners(outcome);
    listed_by_all.retain(|row| row.is_complete);
    let mut results = Vec::new();
    for (runner, metrics) in outcome.reported.all_runners() {
        let mut timeline = match outcome.reported.results.get(runner) {
            // This runner has finished. Its final result includes the seconds after its last status report.
            Some(Ok(RunnerResult { live: Some(live), .. })) => live.timeline.clone(),
            _ => metrics.timeline(),
        };
        let seconds_per_interval = timeline.step;
        let complete_intervals = complete_seconds as usize / seconds_per_interval;
        timeline.intervals.truncate(complete_intervals);
        let mut requests = metrics.highlights.requests.clone();
        requests.retain(|name, _totals| listed_by_all.iter().any(|row| row.name == *name));
        results.push(RunnerResult {
            runner: runner.clone(),
            live: Some(LiveMetrics { timeline, requests, ..LiveMetrics::default() }),
            ..RunnerResult::default()
        });
    }
    results
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use model::{ReportedMetrics, RunnerState};
    use protocol::{Interval, Phase, Report, StageName, Timeline};
    use results::fixtures;

    use super::*;

    /// A runner whose last report covers these seconds, with one request in each.
    fn runner(name: &str, phase: Phase, seconds: Range<u32>) -> RunnerState {
        let mut report = Report::new(&StageName::main(), &name.into());
        report.phase = phase;
        for second in seconds {
            let interval = Interval { requests: 1, ..Interval::default() };
            let numbers = fixtures::measured_in(&mut report);
            numbers.recent.insert(second, interval);
        }
        fixtures::from_report(report)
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
        fixtures::measured_in(&mut report).result = Some(result.pack().unwrap());
        let runners = [fixtures::from_report(report)];
        reported.collect(&runners);
        let results =
            results_so_far(&StageOutcome { reported, ..fixtures::outcome(runners.into()) });
        let live = results[0].live.as_ref().unwrap();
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
        ];
        reported.collect(&runners);

        let mut requests = Vec::new();
        for result in
            results_so_far(&StageOutcome { reported, ..fixtures::outcome(runners.into()) })
        {
            let timeline = result.live.unwrap().timeline;
            let mut counts = Vec::new();
            for interval in &timeline.intervals {
                counts.push(interval.requests);
            }
            requests.push((result.runner.to_string(), counts));
        }
        let expected = [("a", 7), ("b", 7), ("ended", 2)]
            .map(|(name, seconds)| (name.to_owned(), vec![1; seconds]));
        assert_eq!(requests, expected);
    }
}
