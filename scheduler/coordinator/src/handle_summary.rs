//! Makes one runner call the script's handleSummary() with the metrics of all runners, once all have ended.
//!
//! The runner is chosen before the test, and named in the start plan. After the test, it waits for a message with the
//! metrics, calls the function, and stores the return value for tminus to read.

use std::fmt::Display;
use std::time::Duration;

use model::{Error, NextK6, RunnerState, Status};
use protocol::measurements::deflate;
use protocol::store::{DataKey, DataOf};
use protocol::{Message, RunnerName, ScriptSummary, StageName};
use serde_json::Value;
use tokio::time::{sleep, timeout};

use crate::follow::LAST_REPORT_TIMEOUT;
use crate::{Backend, ConditionTimer, POLL_INTERVAL, STOPPED_BY_SIGNAL, StageRun};

/// How long to wait for the runner's answer. The runner gives handleSummary() 120 s, as k6 does, and the rest is for
/// the messages.
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(135);
/// The maximum size of the compressed metrics. All messages share a ConfigMap of at most 1 MiB.
const MAX_METRICS_BYTES: usize = 400_000;

/// Chooses the runner that will call handleSummary() for the whole test, from those that are ready for the start.
///
/// `script`: the runner's script. `None` if all runners have the same one.
pub fn choose_runner_for_summary(
    runners: &[RunnerState],
    script: Option<&str>,
) -> Option<RunnerName> {
    for runner in runners {
        if runner.status == Status::Ready && runner.script.as_deref() == script {
            return Some(runner.name.clone());
        }
    }
    None
}

impl<P: Backend> StageRun<'_, P> {
    /// Makes a runner call handleSummary(), and returns the result. `None` if no runner is waiting for that, for
    /// example if the script has no such function. A failure is returned as `ScriptSummary::Failed`, not as an error,
    /// because only the custom summary is lost.
    ///
    /// - `script`: the script's name. `None` if all runners have the same one.
    /// - `merge_metrics`: returns the metrics of all runners with this script. It is called only if they are needed.
    pub async fn call_handle_summary(
        &mut self,
        script: Option<&str>,
        merge_metrics: impl FnOnce() -> Value,
    ) -> Option<ScriptSummary> {
        let runner = self.runner_that_awaits_metrics(script)?;
        let json = merge_metrics().to_string();
        let metrics = match deflate(json.as_bytes()) {
            Ok(packed) => packed,
            Err(error) => return failed(error),
        };
        if metrics.len() > MAX_METRICS_BYTES {
            return failed(format!("the metrics are too large ({} bytes)", metrics.len()));
        }
        // With several scripts, each has its own metrics, so the message must name the runner that they are for.
        let message = match script {
            Some(_) => Message::MetricsOfScript { runner: runner.clone(), metrics },
            None => Message::MetricsOfAll(metrics),
        };
        let outcome = &self.outcome;
        let ask = async |backend: &mut P| {
            // Without a timeout, this would wait for as long as the API server is unreachable.
            timeout(SUMMARY_TIMEOUT, ask_runner(backend, &outcome.stage, &runner, message)).await
        };
        let answer = match self.run.unless_cancelled(outcome, ask).await {
            Some(Ok(answer)) => answer,
            Some(Err(_too_late)) => return failed(format!("{runner} did not respond")),
            None => return failed(STOPPED_BY_SIGNAL),
        };
        match answer {
            Ok(Some(summary)) => Some(summary),
            Ok(None) => failed(format!("{runner} exited without responding")),
            Err(error) => failed(error),
        }
    }

    /// The runner of this script that has ended and is waiting for the metrics of all runners.
    fn runner_that_awaits_metrics(&self, script: Option<&str>) -> Option<RunnerName> {
        let plan = self.outcome.plan.as_ref()?;
        for runner in &self.outcome.runners {
            if plan.is_chosen_for_summary(&runner.name)
                && runner.script.as_deref() == script
                && let Some(report) = &runner.report
                && report.end.awaits_metrics
            {
                return Some(runner.name.clone());
            }
        }
        None
    }
}

/// Makes a runner call handleSummary(), and returns the result. `None` if the runner is gone.
/// - `metrics`: the message with the metrics for the runner.
async fn ask_runner<P: Backend>(
    backend: &mut P,
    stage: &StageName,
    runner: &RunnerName,
    metrics: Message,
) -> Result<Option<ScriptSummary>, Error> {
    let runners = backend.poll(stage).await?.runners;
    let report = runners
        .iter()
        .find(|other| other.name == *runner)
        .and_then(|found| found.report.as_ref());
    // It may have answered an earlier scheduler.
    if report.is_some_and(|report| report.end.summary_parts.is_none()) {
        backend.publish(stage, metrics).await?;
    }
    let Some(number_of_parts) = wait_for_summary(backend, stage, runner).await else {
        return Ok(None);
    };
    let (messages, name_in_store) = backend.messages_of(runner);
    let key = DataKey { of: DataOf::Summary, stage, runner: &name_in_store };
    let json = messages.store.read_data(key, number_of_parts).await?;
    Ok(Some(ScriptSummary::read(&json)))
}

/// Waits until a runner has stored handleSummary()'s return value. A large value is split into parts, and this returns
/// their number. `None` if the runner is gone.
async fn wait_for_summary<P: Backend>(
    backend: &mut P,
    stage: &StageName,
    name: &RunnerName,
) -> Option<usize> {
    let mut ended_timer = ConditionTimer::default();
    loop {
        // An unreachable API server is no error here, but a deleted Job is.
        let snapshot = backend.poll(stage).await.ok()?;
        let runner = snapshot
            .runners
            .iter()
            .find(|candidate| candidate.name == *name)?;
        // The runner had a report before. If that is gone, the whole run was deleted.
        let report = runner.report.as_ref()?;
        if let Some(number_of_parts) = report.end.summary_parts {
            return Some(number_of_parts);
        }
        // If the runner's pod or process has ended, wait a little longer. Its last report may still be on its way.
        let has_ended = matches!(runner.status, Status::Ended(_))
            || runner.next_k6 == Some(NextK6::FurtherTest);
        let time_since_end = ended_timer.update(has_ended);
        if time_since_end > LAST_REPORT_TIMEOUT {
            return None;
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn failed(reason: impl Display) -> Option<ScriptSummary> {
    Some(ScriptSummary::Failed(reason.to_string()))
}

#[cfg(test)]
mod tests {
    use model::RunnerEnd;

    use super::*;

    #[test]
    fn one_ready_runner_calls_handle_summary_for_each_script() {
        let runner = |name: &str, script: Option<&str>, status| {
            let mut runner = RunnerState::new(&name.into(), None, status);
            runner.script = script.map(str::to_owned);
            runner
        };
        let lost = runner("a", None, Status::Ended(RunnerEnd::killed(None)));
        let ready = |name, script| runner(name, script, Status::Ready);
        for (runners, script, chosen) in [
            (vec![lost.clone(), ready("b", None), ready("c", None)], None, Some("b")),
            (vec![lost], None, None),
            (
                vec![ready("a", Some("search")), ready("b", Some("pay"))],
                Some("pay"),
                Some("b"),
            ),
            (vec![ready("a", Some("search"))], None, None),
        ] {
            assert_eq!(choose_runner_for_summary(&runners, script).as_deref(), chosen);
        }
    }
}
