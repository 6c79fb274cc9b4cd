//! The parts of a trial's result that a search for the highest load needs.

use protocol::measurements::{Scenario, peak_rate};
use protocol::{Attempts, ExitMeaning, Kind, Protocol, RunnerName, Shortage, exit};
use record::{FailureAllowance, MeasuredByRunner, RunnerRow, Threshold, ThresholdVerdict};
use report::TestNames;
use results::{
    EventKind, Finding, MeasuredStage, RunnerFinding, Summary, TargetActivity, idle_scenarios,
    is_about_target,
};

use crate::failures::{FailedShares, TrialFailure};

/// If k6 uses more than this share of the CPU time, a CPU shortage is blamed on the load, not on other programs.
const HIGH_CPU_SHARE: f64 = 0.4;

/// What all runners of a trial measured together.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Measurements {
    /// How many iterations finished.
    pub iterations: f64,
    /// How many iterations the script planned for each runner. `None` if it does not plan a number.
    pub planned_iterations: Option<f64>,
    /// How many requests were sent per second, or iterations started if the script makes no HTTP requests.
    pub sent_rate: f64,
    /// How many of them were served per second.
    pub rate: f64,
    /// Whether the script makes HTTP requests.
    pub has_requests: bool,
    /// Whether the target answered in any protocol.
    pub has_responses: bool,
    pub failed: FailedShares,
    /// The highest number of active VUs.
    pub users: f64,
    /// The median duration of requests in ms, or of iterations without HTTP requests. `None` if there are neither.
    pub median: Option<f64>,
    /// The 95th percentile of the same durations.
    pub p95: Option<f64>,
    /// Why the test failed according to its thresholds or the script itself. `None` if it passed.
    pub failed_test: Option<TrialFailure>,
    /// The failed thresholds that `failed_test` leaves out, because a part of the load cannot be expected to reach them.
    pub missed_minimums: Vec<Minimum>,
    /// The scenarios that did not run, although others did.
    pub idle_scenarios: Vec<String>,
    /// Whether a threshold passed without any samples. On a Counter, that can be a measurement.
    pub has_threshold_without_samples: bool,
    /// Whether the thresholds all passed without samples, for example because no gRPC call was answered.
    pub has_checked_nothing: bool,
    /// The share of iterations that k6 dropped because no VU was free, and it could add none.
    pub left_out_share: f64,
    /// The share that it dropped while it was adding VUs, beyond the one iteration that each new VU costs.
    pub share_lost_to_new_vus: f64,
    /// The share of the started iterations that k6 cut off.
    pub interrupted_share: f64,
    /// The share that hung until then. 0 if no iteration finished, because they may all be longer than the trial.
    pub stuck_share: f64,
    /// For how many seconds the longest scenario should start iterations. 0 if none has a duration.
    pub planned_seconds: f64,
    /// For how many seconds iterations went on after their scenario's time.
    pub overrun: f64,
    /// The median duration of iterations in ms.
    pub median_iteration: Option<f64>,
    /// The 95th percentile of the time until requests had a connection, in ms.
    pub connection_wait: f64,
    /// A resource, such as CPU or memory, that the runners ran short of because of their own load.
    pub shortage: Option<Shortage>,
    /// Whether other programs kept the runners' CPUs busy. Latencies may then be too high.
    pub had_busy_neighbours: bool,
    /// Whether offsets spread the runners' arrivals.
    pub is_interleaved: bool,
    /// The first runner whose load was missing. `None` if all runners generated theirs.
    pub missing_runner: Option<MissingRunner>,
    /// The resources that the target ran short of. Empty without `--observe`.
    pub target_shortages: Vec<TargetShortage>,
}

/// A threshold that is a lower limit on a Counter, such as `http_reqs count>5000`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Minimum {
    pub threshold: String,
    /// Whether the Counter stayed at 0.
    pub has_counted_nothing: bool,
}

/// What a workload of the target lacked. Each variant contains the workload's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TargetShortage {
    AtCpuLimit(String),
    KilledForMemory(String),
    NotReady(String),
}

/// A runner that did not generate its load.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MissingRunner {
    /// The runner was killed or lost. `status`: the status text for the user.
    Lost { runner: RunnerName, node: Option<String>, status: String },
    /// A runner ended its load early, because k6 could not keep up with its own samples.
    Overloaded,
    /// Some runners never started. With `--min-runners`, a trial may begin without them.
    NotStarted { started: usize, wanted: usize },
}

impl Measurements {
    /// None if the test was not measured.
    pub fn from_summary(summary: &Summary) -> Option<Self> {
        let measured = summary.measured()?;
        let value = |metric: &str, statistic: &str| measured.merged.value(metric, statistic);
        let scenarios: Vec<_> = measured.scenarios.iter().map(|row| row.load).collect();
        let sum =
            |count: fn(&Scenario) -> u64| scenarios.iter().map(|it| count(it) as f64).sum::<f64>();
        let highest =
            |number: fn(&Scenario) -> f64| scenarios.iter().map(number).fold(0.0, f64::max);
        let iterations = value("iterations", "count").unwrap_or_default();
        let interrupted = sum(|scenario| scenario.interrupted);
        let requests = requests_of_load(measured);
        let checks = value("checks", "count").unwrap_or_default();
        let failed_checks = value("checks", "fails").unwrap_or_default();
        let exceptions = measured.iterations_that_threw.unwrap_or_default() as f64;
        let dropped = value("dropped_iterations", "count").unwrap_or_default();
        let dropped_for_new_vus = sum(|scenario| scenario.dropped_for_new_vus);
        let due = (iterations + interrupted + dropped).max(1.0);
        // The count by protocol includes the requests of setup().
        let http = measured.merged.live_metrics.protocols.get(Protocol::Http);
        let has_requests = requests.requests > 0 && http.requests > 0;
        let served = |scenario: &Scenario| served(scenario, has_requests);
        let senders = with_tagged_requests(&scenarios, measured);
        let all_requests = &measured.merged.all_requests;
        let latency = |of_requests: Option<f64>, statistic| {
            let of_iterations = value("iteration_duration", statistic).filter(|_| !has_requests);
            of_iterations.or(of_requests)
        };
        let (due_to_load, due_to_others) = shortages(summary);
        let planned = measured.completed_iterations.map(|load| load.planned);
        // k6 counts its active VUs once a second, which a very short trial can miss.
        let active_vus = value("vus", "max").filter(|vus| *vus > 0.0);
        let lacks_samples = |threshold: &Threshold| {
            !is_about_target(&threshold.metric)
                && !measured.means_exceptions(&threshold.metric)
                && !measured
                    .merged_for(threshold)
                    .has_samples(&threshold.metric)
        };
        Some(Self {
            iterations,
            planned_iterations: planned.map(|planned| planned / summary.wanted as f64),
            sent_rate: peak_rate(&senders, |it| served(it) + it.stuck_iterations() as f64),
            rate: peak_rate(&senders, |it| served(it) * it.pace()),
            has_requests,
            // k6 measures a gRPC stream only when it ends.
            has_responses: requests.requests > 0
                || measured.merged.has_samples("grpc_streams_msgs_received"),
            // `max(1.0)` prevents a division by 0.
            failed: FailedShares {
                requests: requests.failed_share().unwrap_or_default(),
                checks: failed_checks / checks.max(1.0),
                iterations: exceptions / iterations.max(1.0),
            },
            users: active_vus.or(value("vus_max", "max")).unwrap_or_default(),
            median: latency(all_requests.median(), "med"),
            p95: latency(all_requests.p95(), "p(95)"),
            failed_test: failed_test(measured, &summary.findings),
            missed_minimums: missed_minimums(measured),
            idle_scenarios: idle_scenarios(&measured.scenarios),
            has_threshold_without_samples: measured.thresholds.iter().any(lacks_samples),
            has_checked_nothing: measured.thresholds.iter().all(has_checked_nothing),
            left_out_share: (dropped - dropped_for_new_vus) / due,
            share_lost_to_new_vus: (dropped_for_new_vus - sum(|it| it.added_vus)) / due,
            interrupted_share: interrupted / (iterations + interrupted).max(1.0),
            stuck_share: if iterations > 0.0 {
                sum(Scenario::stuck_iterations) / (iterations + interrupted)
            } else {
                0.0
            },
            planned_seconds: highest(|scenario| scenario.planned_seconds.unwrap_or(0.0)),
            overrun: highest(Scenario::overrun),
            median_iteration: value("iteration_duration", "med"),
            connection_wait: value("http_req_blocked", "p(95)").unwrap_or_default(),
            had_busy_neighbours: !due_to_others.is_empty(),
            shortage: due_to_load.first().copied(),
            is_interleaved: summary.is_interleaved,
            missing_runner: first_missing_runner(summary),
            target_shortages: summary.target.as_ref().map_or_default(target_shortages),
        })
    }

    /// How many requests per second succeeded.
    pub fn good_rate(&self) -> f64 {
        self.rate * (1.0 - self.failed.requests)
    }
}

/// Whether a threshold passed without samples, and that says nothing about the target. It does if the threshold limits a Rate of
/// errors, because one error would have been a sample.
fn has_checked_nothing(threshold: &Threshold) -> bool {
    let limits_errors =
        threshold.statistic == "rate" && threshold.allowance() == FailureAllowance::Limit;
    match threshold.verdict {
        ThresholdVerdict::NoSamples => true,
        ThresholdVerdict::Passed => threshold.lacks_samples && !limits_errors,
        ThresholdVerdict::Failed | ThresholdVerdict::NotEvaluated => false,
    }
}

fn target_shortages(target: &TargetActivity) -> Vec<TargetShortage> {
    let mut shortages = Vec::new();
    for workload in target.workloads_and_containers() {
        if !workload.cpu.times_at_limit().is_empty() {
            shortages.push(TargetShortage::AtCpuLimit(workload.name.clone()));
        }
        if workload.has_event(EventKind::KilledForMemory) {
            shortages.push(TargetShortage::KilledForMemory(workload.name.clone()));
        }
        if workload.has_event(EventKind::NotReady) {
            shortages.push(TargetShortage::NotReady(workload.name.clone()));
        }
    }
    shortages
}

/// What each runner with a result measured.
fn measured_by_runners(summary: &Summary) -> impl Iterator<Item = &MeasuredByRunner> {
    summary
        .runners
        .iter()
        .filter_map(|runner| runner.measured.as_ref())
}

/// The runners' shortages as two lists: those caused by their own load, and those caused by other programs.
fn shortages(summary: &Summary) -> (Vec<Shortage>, Vec<Shortage>) {
    let all_shortages = summary
        .runners
        .iter()
        .flat_map(|runner| runner.shortages.clone());
    let is_due_to_load = |shortage: &Shortage| match shortage {
        // A runner does not share these with other programs.
        Shortage::Memory | Shortage::Ports | Shortage::OpenFiles => true,
        // The CPUs are shared, so blame the load only if k6 itself used much of their time.
        Shortage::NoCpuLeft | Shortage::WaitedForCpu => is_k6_busy(summary),
    };
    all_shortages.partition(is_due_to_load)
}

/// The requests of all protocols, without those of setup().
fn requests_of_load(measured: &MeasuredStage) -> Attempts {
    let merged = &measured.merged;
    if merged.runners_with_breakdown == merged.runners {
        let mut sum = Attempts::default();
        merged
            .scenarios
            .iter()
            .for_each(|row| sum.add(row.attempts()));
        return sum;
    }
    // Killed runners have no sums by scenario, and some not even a timeline.
    let timeline = &merged.live_metrics.timeline;
    if timeline.intervals.is_empty() || !timeline.skipped.is_zero() {
        return merged.all_requests.attempts();
    }
    let total = timeline.total();
    Attempts { requests: total.requests, failed: total.failed }
}

/// Adds a scenario for the requests whose own tag `scenario` hides which one sent them. It lasts as long as all.
fn with_tagged_requests(scenarios: &[Scenario], measured: &MeasuredStage) -> Vec<Scenario> {
    let mut senders = scenarios.to_vec();
    let Some((first, others)) = scenarios.split_first() else {
        return senders;
    };
    let mut all = *first;
    others.iter().for_each(|other| all.add(other));
    let sent = measured
        .merged
        .scenarios
        .iter()
        .map(|row| row.requests)
        .fold(0, u64::saturating_add);
    if sent > all.requests {
        let Scenario { start, planned_seconds, end, .. } = all;
        senders.push(Scenario {
            start,
            planned_seconds,
            end,
            requests: sent - all.requests,
            ..Scenario::default()
        });
    }
    senders
}

/// How many of a scenario's requests were answered, or without HTTP requests, how many iterations were served. One that
/// holds its connection until it is interrupted was served too.
fn served(scenario: &Scenario, has_requests: bool) -> f64 {
    if has_requests {
        return scenario.requests as f64;
    }
    scenario.completed as f64 + (scenario.interrupted - scenario.stuck_iterations()) as f64
}

/// Why the test failed: the thresholds that failed because of the target, or else runners that were stopped by a
/// threshold or whose script marked the test as failed. `None` if there are neither.
fn failed_test(measured: &MeasuredStage, findings: &[Finding]) -> Option<TrialFailure> {
    let names = TestNames::new(measured.thresholds.iter().map(|row| &*row.metric));
    let failed: Vec<_> = measured
        .thresholds
        .iter()
        .filter(|threshold| threshold.has_failed() && !needs_full_load(measured, threshold))
        .map(|threshold| names.threshold(&threshold.name()))
        .collect();
    if !failed.is_empty() {
        return Some(TrialFailure::Thresholds(failed));
    }
    // The thresholds pass over all runners together, but the test may have failed in a single runner. Any other
    // problem, such as a late start, says nothing about the target.
    let failed_runners: Vec<_> = findings
        .iter()
        .filter_map(|finding| match finding {
            Finding::Runner(runner, finding) if finding.blames_target() => {
                Some((runner.clone(), finding.clone()))
            }
            _ => None,
        })
        .collect();
    (!failed_runners.is_empty()).then_some(TrialFailure::Runners(failed_runners))
}

fn missed_minimums(measured: &MeasuredStage) -> Vec<Minimum> {
    measured
        .thresholds
        .iter()
        .filter(|threshold| threshold.has_failed() && needs_full_load(measured, threshold))
        .map(|threshold| Minimum {
            threshold: threshold.name(),
            has_counted_nothing: !measured
                .merged_for(threshold)
                .has_samples(&threshold.metric),
        })
        .collect()
}

/// Whether a threshold requires a high load, such as `http_reqs: count>5000`. With a part of the load, it fails however
/// fast the target is.
fn needs_full_load(measured: &MeasuredStage, threshold: &Threshold) -> bool {
    let is_counter = measured.merged_for(threshold).kind(&threshold.metric) == Some(Kind::Counter);
    is_counter && threshold.condition.starts_with('>')
}

/// Whether k6 may have kept the CPUs busy. This adds up the use of all runners, because they may be on one machine.
fn is_k6_busy(summary: &Summary) -> bool {
    let mut sum = 0.0;
    for measured in measured_by_runners(summary) {
        // If a runner does not know how much CPU its k6 used, k6 may have used all of it.
        sum += measured.cpu_use.unwrap_or(1.0);
    }
    sum > HIGH_CPU_SHARE
}

/// The first runner that was overloaded, killed or lost. If there is none, `NotStarted` if some runners never started.
fn first_missing_runner(summary: &Summary) -> Option<MissingRunner> {
    let mut exit_codes = summary.runners.iter().map(|row| row.exit_code);
    if exit_codes.any(|code| code == Some(exit::OVERLOADED)) {
        return Some(MissingRunner::Overloaded);
    }
    if let Some(lost) = summary.runners.iter().find(|row| is_lost(row)) {
        return Some(MissingRunner::Lost {
            runner: lost.runner.clone(),
            node: lost.node.clone(),
            status: lost.status.clone(),
        });
    }
    if let Some(absent) = summary.runners.iter().find(|row| was_absent(row, summary)) {
        return Some(MissingRunner::Lost {
            runner: absent.runner.clone(),
            node: absent.node.clone(),
            status: "did not report for a while".to_owned(),
        });
    }
    let Summary { started, wanted, .. } = *summary;
    if started < wanted {
        Some(MissingRunner::NotStarted { started, wanted })
    } else {
        None
    }
}

fn was_absent(row: &RunnerRow, summary: &Summary) -> bool {
    summary.findings.iter().any(|finding| {
        matches!(finding, Finding::Runner(name, RunnerFinding::Absent { .. }) if *name == row.runner)
    })
}

fn is_lost(row: &RunnerRow) -> bool {
    let was_stopped = match row.exit_code {
        Some(code) => ExitMeaning::from_code(code).was_stopped(),
        // The runner no longer reports anything.
        None => true,
    };
    // A runner that was stopped because another one failed has no problem of its own.
    row.has_problem && was_stopped
}

#[cfg(test)]
mod tests {
    use protocol::AddedThreshold;
    use results::{Context, fixtures};
    use serde_json::json;

    use super::*;

    #[test]
    fn an_overloaded_runner_is_the_limit_even_if_a_threshold_failed() {
        let orders = json!({"orders": {"count": 9, "rate": 3, "thresholds": {"count<5": true}}});
        let outcome = fixtures::outcome(vec![fixtures::finished("a", exit::OVERLOADED, orders)]);
        let measured = Measurements::from_summary(&fixtures::summary(&outcome)).unwrap();
        assert!(measured.failed_test.is_some());
        assert_eq!(measured.missing_runner, Some(MissingRunner::Overloaded));
    }

    #[test]
    fn a_threshold_on_exceptions_fails_a_trial_unless_all_runners_counted_none() {
        let own_metric = json!({"script_exceptions": {"count": 0, "rate": 0}});
        let thresholds = &[AddedThreshold {
            metric: "script_exceptions".to_owned(),
            expression: "count==0".to_owned(),
        }];
        for (counts, metrics, fails) in [
            ([Some(0), Some(0)], json!({}), false),
            ([Some(0), Some(2)], json!({}), true),
            ([Some(0), None], json!({}), true),
            ([Some(0), Some(2)], own_metric, false),
        ] {
            let runners = ["a", "b"].map(|name| fixtures::finished(name, 0, metrics.clone()));
            let mut outcome = fixtures::outcome(runners.into());
            for (result, count) in outcome.reported.results.values_mut().flatten().zip(counts) {
                result.exceptions = count;
            }
            let summary =
                fixtures::summary_in(&Context { thresholds, ..Context::default() }, &outcome);
            let measured = Measurements::from_summary(&summary).unwrap();
            assert_eq!(measured.failed_test.is_some(), fails, "{counts:?}");
        }
    }

    #[test]
    fn a_trial_without_samples_has_checked_only_a_limit_on_errors() {
        let rate = json!({"passes": 0, "fails": 0, "value": 0});
        let time = json!({"count": 0, "avg": 0, "min": 0, "max": 0, "distribution": vec![0; 10]});
        for (metric, expression, values, has_checked_nothing) in [
            ("http_req_duration{status:500}", "max>=0", &time, true),
            ("http_req_duration{status:500}", "max<50", &time, true),
            ("http_req_duration{status:429}", "max<50", &time, true),
            ("http_req_failed{status:500}", "rate>=0", &rate, true),
            ("http_req_failed{status:500}", "rate==0", &rate, false),
            ("errors", "rate<0.1", &rate, false),
        ] {
            let mut reported = values.clone();
            reported["thresholds"] = json!({expression: false});
            let outcome =
                fixtures::outcome(vec![fixtures::finished("a", 0, json!({metric: reported}))]);
            let measured = Measurements::from_summary(&fixtures::summary(&outcome)).unwrap();
            assert_eq!(measured.has_checked_nothing, has_checked_nothing, "{metric} {expression}");
        }
    }

    #[test]
    fn what_a_runner_uses_alone_is_due_to_its_load() {
        use Shortage::{NoCpuLeft, Ports};
        for (shortages, shortage, had_busy_neighbours) in [
            (vec![], None, false),
            (vec![NoCpuLeft], None, true),
            (vec![NoCpuLeft, Ports], Some(Ports), true),
        ] {
            let outcome = fixtures::outcome(vec![fixtures::finished("a", 0, json!({}))]);
            let mut summary = fixtures::summary(&outcome);
            let measured = summary.runners[0].measured.as_mut();
            let measured = measured.unwrap();
            measured.cpu_use = Some(0.1);
            summary.runners[0].shortages = shortages;
            let measured = Measurements::from_summary(&summary).unwrap();
            assert_eq!(measured.shortage, shortage);
            assert_eq!(measured.had_busy_neighbours, had_busy_neighbours);
        }
    }

    #[test]
    fn a_load_is_what_was_sent_and_served() {
        // k6 sent 100 requests in setup(), and then requests for 10 s.
        let metrics = json!({"http_reqs": {"count": 500, "rate": 12.5}});
        let mut summary =
            fixtures::summary(&fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]));
        for (end, requests, interrupted, sent_and_served) in [
            (10.0, 400, 0, (40.0, 40.0)),
            // The target needed twice the time, or never answered a quarter.
            (20.0, 400, 0, (40.0, 20.0)),
            (40.0, 300, 100, (40.0, 30.0)),
        ] {
            let planned_seconds = Some(10.0);
            fixtures::measured_mut(&mut summary).scenarios[0].load = Scenario {
                planned_seconds,
                end,
                requests,
                interrupted,
                stuck: interrupted,
                ..Scenario::default()
            };
            let measured = Measurements::from_summary(&summary).unwrap();
            assert_eq!((measured.sent_rate, measured.rate), sent_and_served);
        }
    }
}
