//! Summarizes the state of all runners in one line.

use std::time::Duration;

use chrono::TimeDelta;
use model::{GroupedRunners, ReportedMetrics, Runner, Status, Waiting};
use program::units::{counted, duration_text};
use protocol::{Feature, LatencyHistogram, OVERLOADED_FROM_LAG, Phase, Report};

use crate::quorum::count_with_status;

pub const OVERLOAD_WARNING: &str = "a runner is overloaded: k6 cannot write its samples in time, so live metrics and \
    abortOnFail are late, and the test ends early if memory gets short. Use more runners, with less load on each";

/// Progress until tminus publishes the plan with the start time:
///
/// `5 of 6 runners ready; load-test-3: image k6:typo cannot be pulled`
pub fn line_before_plan(runners: &[Runner], wanted: usize) -> String {
    let mut ready = 0;
    let mut others = GroupedRunners::default();
    for runner in runners {
        match runner.status {
            // An `Armed` runner is ready, and already knows the start time.
            Status::Ready | Status::Armed => ready += 1,
            // This runner lacks only setup(). It counts as ready, because setup() does not run until enough runners
            // have got this far.
            Status::Waiting(Waiting::Setup) => ready += 1,
            _ => others.add(&runner.name, runner.status.to_string()),
        }
    }
    let mut parts = vec![format!("{ready} of {} ready", counted(wanted, "runner"))];
    parts.extend(others.lines());
    if runners.len() < wanted {
        parts.push(format!("{} not seen yet", wanted - runners.len()));
    }
    parts.join("; ")
}

/// How much longer a wait can take: `up to 14 more min (--max-wait)`
pub fn time_left(left: Duration) -> String {
    let minutes = left.as_secs().div_ceil(60);
    format!("up to {minutes} more min (--max-wait)")
}

/// The status of all runners: `5 runners: running; load-test-3: exit code 137: OOMKilled`
pub fn status_of_all(runners: &[Runner]) -> String {
    let mut all = GroupedRunners::default();
    for runner in runners {
        all.add(&runner.name, runner.status.to_string());
    }
    all.lines().join("; ")
}

/// Progress once there is a plan: `starts in 3 s`, and after the start:
///
/// `12 s of at most 10m30s, 4 running, 2916 requests, 0.2% failed, now 243/s with p95 118.2ms`
///
/// `reported`: what these runners have reported so far.
pub fn line_after_plan(
    runners: &[Runner],
    since_start: TimeDelta,
    reported: &ReportedMetrics,
) -> String {
    if since_start < TimeDelta::zero() {
        // `num_seconds` drops the fraction. Add 1, so that 2.5 s before the start this shows 3 s.
        let whole_seconds_left = -since_start.num_seconds();
        return format!("starts in {} s", whole_seconds_left + 1);
    }
    let running = count_with_status(&Status::Running, runners);
    let mut reports: Vec<&Report> = Vec::new();
    let mut reports_of_running: Vec<&Report> = Vec::new();
    for runner in runners {
        let Some(report) = &runner.report else {
            continue;
        };
        reports.push(report);
        // Only these count for the current rate, because a killed runner's report still shows its last requests.
        if runner.status == Status::Running {
            reports_of_running.push(report);
        }
    }

    let mut line = format!("{} s", since_start.num_seconds());
    if let Some(max_duration) = longest_duration(&reports) {
        line += &format!(" of at most {max_duration}");
    }
    line += &format!(", {running} running");
    line += &requests_so_far(reported);
    line += &requests_now(&reports_of_running);
    line += &overload(runners);
    line
}

/// Whether k6's samples reach the runner's agent too late at the moment.
pub fn is_overloaded(runner: &Runner) -> bool {
    lag(runner) >= OVERLOADED_FROM_LAG
}

fn lag(runner: &Runner) -> Duration {
    match &runner.report {
        Some(report) if runner.status == Status::Running => report.lag,
        _ => Duration::ZERO,
    }
}

/// `; 2 runners overloaded, metrics 9 s late`. Empty if all keep up.
fn overload(runners: &[Runner]) -> String {
    let overloaded = Vec::from_iter(runners.iter().filter(|runner| is_overloaded(runner)));
    let Some(longest_lag) = overloaded.iter().map(|runner| lag(runner)).max() else {
        return String::new();
    };
    let runners = counted(overloaded.len(), "runner");
    format!("; {runners} overloaded, metrics {} s late", longest_lag.as_secs())
}

/// How long the test can take at most, such as `10m30s`. With several scripts, it ends with the longest one.
fn longest_duration<'a>(reports: &[&'a Report]) -> Option<&'a String> {
    let durations = reports
        .iter()
        .filter_map(|report| report.max_duration.as_ref());
    // A text that cannot be parsed gives `None`, which counts as the shortest.
    durations.max_by_key(|text| humantime::parse_duration(text).ok())
}

/// `, 2916 requests, 0.2% failed`
fn requests_so_far(reported: &ReportedMetrics) -> String {
    let mut all: u64 = 0;
    let mut failed: u64 = 0;
    for (_runner, metrics) in reported.of_all() {
        all = all.saturating_add(metrics.requests);
        failed = failed.saturating_add(metrics.failed_requests);
    }
    if all == 0 {
        return String::new();
    }
    let share = 100.0 * failed as f64 / all as f64;
    format!(", {all} requests, {share:.1}% failed")
}

/// `, now 243/s with p95 118.2ms`. Empty without recent requests, or if a runner has not reported any metrics yet.
fn requests_now(reports: &[&Report]) -> String {
    let mut rate = 0.0;
    let mut latency = LatencyHistogram::default();
    for report in reports {
        if is_waiting_for_first_metrics(report) {
            // Without this runner, the rate would be too low.
            return String::new();
        }
        // `recent` contains the metrics of the last few seconds, one interval per second.
        let mut requests: u64 = 0;
        for interval in report.recent.values() {
            requests = requests.saturating_add(interval.requests);
            latency.add(&interval.latency);
        }
        let seconds = report.recent.len().max(1);
        rate += requests as f64 / seconds as f64;
    }
    match latency.percentile(95.0) {
        Some(p95) => format!(", now {rate:.0}/s with p95 {}", duration_text(p95)),
        None => String::new(),
    }
}

/// Whether a runner has started the test, and its first per-second metrics are still to come.
fn is_waiting_for_first_metrics(report: &Report) -> bool {
    let can_report_metrics = !report.lacks(Feature::LiveMetrics);
    can_report_metrics && report.phase == Phase::Running && report.recent.is_empty()
}

#[cfg(test)]
mod tests {
    use model::{RunnerEnd, samples};
    use protocol::{Interval, StageName};

    use super::*;

    #[test]
    fn a_wait_is_told_in_whole_minutes() {
        for (seconds, text) in [
            (0, "up to 0 more"),
            (1, "up to 1 more"),
            (60, "up to 1 more"),
            (890, "up to 15 more"),
        ] {
            let left = time_left(Duration::from_secs(seconds));
            assert!(left.starts_with(text), "{seconds}: {left}");
        }
    }

    #[test]
    fn a_test_takes_as_long_as_its_longest_script() {
        let mut runners = Vec::new();
        for duration in ["40s", "10m30s", "9m0s"] {
            let mut report = Report::new(&StageName::main(), &duration.into());
            report.max_duration = Some(duration.to_owned());
            runners.push(samples::from_report(report));
        }
        let line = line_after_plan(&runners, TimeDelta::seconds(9), &ReportedMetrics::default());
        assert!(line.starts_with("9 s of at most 10m30s"), "{line}");
    }

    #[test]
    fn the_line_says_how_late_the_metrics_of_overloaded_runners_are() {
        for (lags, expected) in [([0, 2], ""), ([9, 2], "; 1 runner overloaded, metrics 9 s late")]
        {
            let runners = lags.map(|seconds| {
                let mut report = Report::new(&StageName::main(), &"a".into());
                report.phase = Phase::Running;
                report.lag = Duration::from_secs(seconds);
                samples::from_report(report)
            });
            let line =
                line_after_plan(&runners, TimeDelta::seconds(60), &ReportedMetrics::default());
            assert_eq!(line, format!("60 s, 2 running{expected}"));
        }
    }

    #[test]
    fn a_killed_runner_makes_no_requests_now() {
        let mut report = Report::new(&StageName::main(), &"a".into());
        report.phase = Phase::Running;
        let latency = LatencyHistogram([(1, 40)].into());
        report
            .recent
            .insert(0, Interval { requests: 40, latency, ..Interval::default() });
        let running = samples::from_report(report);
        let killed = Runner { status: Status::Ended(RunnerEnd::killed(None)), ..running.clone() };
        let reported = ReportedMetrics::default();
        let line = line_after_plan(&[running, killed], TimeDelta::seconds(60), &reported);
        assert!(line.contains("1 running, now 40/s"), "{line}");
    }

    #[test]
    fn the_rate_is_that_of_all_runners() {
        let report = |phase: Phase, seconds: u32| {
            let mut report = Report::new(&StageName::main(), &"a".into());
            report.phase = phase;
            for second in 0..seconds {
                let latency = LatencyHistogram([(1, 40)].into());
                report
                    .recent
                    .insert(second, Interval { requests: 40, latency, ..Interval::default() });
            }
            report
        };
        for (phase, seconds, rate) in [
            // The other runner is a few seconds ahead.
            (Phase::Running, 1, Some("now 80/s")),
            (Phase::Running, 5, Some("now 80/s")),
            // It has only just started, or has ended.
            (Phase::Running, 0, None),
            (Phase::Finished, 0, Some("now 40/s")),
        ] {
            let reports = [&report(Phase::Running, 5), &report(phase, seconds)];
            let text = requests_now(&reports);
            match rate {
                Some(rate) => assert!(text.contains(rate), "{phase:?} {seconds}: {text}"),
                None => assert_eq!(text, ""),
            }
        }
    }
}
