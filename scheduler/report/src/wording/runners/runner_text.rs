//! Puts the findings about single runners into words.

use std::collections::HashMap;
use std::ops::Range;

use model::{GroupedRunners, RunnerEnd, Status};
use program::units::{ahead_or_behind, clock_text, counted, duration_text};
use protocol::{Attempts, ClockSteps, RunnerName, exit};
use record::RunnerRow;
use results::{AbortingThreshold, Loss, RunnerFinding};

use super::cpu_warnings::{ShortRunner, cpu_warnings};
use crate::wording::common::phrases::in_plural;

/// A line for each text, with the runners that it applies to, such as `runner-1, runner-2: started 2.0 s late`.
///
/// - `rows`: where the runners' nodes are found.
/// - `known_code`: an exit code that the reader has just been told, and that the lines need not repeat.
pub fn runner_lines<'a>(
    findings: impl IntoIterator<Item = (&'a RunnerName, &'a RunnerFinding)>,
    rows: &[RunnerRow],
    known_code: Option<u8>,
) -> Vec<String> {
    let nodes: HashMap<_, _> = rows
        .iter()
        .filter_map(|row| Some((&row.runner, row.node.as_deref()?)))
        .collect();
    let mut runners = GroupedRunners::default();
    let mut subjects = GroupedRunners::default();
    let mut short_of_cpu = Vec::new();
    for (runner, finding) in findings {
        if let RunnerFinding::Shortage(shortage) = finding
            && shortage.kind.is_of_cpu()
        {
            short_of_cpu.push(ShortRunner {
                name: runner,
                node: nodes.get(runner).copied(),
                shortage,
            });
        } else if let Some(text) = text(finding, known_code) {
            let group = if is_predicate(finding) { &mut subjects } else { &mut runners };
            group.add_by_name(runner, nodes.get(runner).copied(), text);
        }
    }
    let is_local = rows.iter().any(|row| row.is_local);
    let about_cpu = cpu_warnings(short_of_cpu, is_local)
        .into_iter()
        .map(|warning| warning.of_result)
        .collect();
    [runners.lines(), about_cpu, subjects.sentences(in_plural)].concat()
}

/// Whether the finding's text continues a sentence that begins with the runner's name.
fn is_predicate(finding: &RunnerFinding) -> bool {
    matches!(
        finding,
        RunnerFinding::Shortage(_)
            | RunnerFinding::Overloaded { .. }
            | RunnerFinding::HasMostFailures { .. }
    )
}

/// The line of one finding, with all runners of which the same can be said. None if there is nothing to say.
pub fn line_of_finding<'a>(
    finding: &RunnerFinding,
    all: impl Iterator<Item = (&'a RunnerName, &'a RunnerFinding)>,
    rows: &[RunnerRow],
    known_code: Option<u8>,
) -> Option<String> {
    let own_text = text(finding, known_code);
    let alike = all.filter(|(_runner, other)| text(other, known_code) == own_text);
    runner_lines(alike, rows, known_code).pop()
}

fn text(finding: &RunnerFinding, known_code: Option<u8>) -> Option<String> {
    Some(match finding {
        RunnerFinding::Unexpected => Status::Unexpected.to_string(),
        RunnerFinding::DidNotStart { status: Status::Ready, .. } => {
            "did not start: it was ready, but never received the start time".to_owned()
        }
        RunnerFinding::DidNotStart { status, may_have_bypassed_agent: true, .. } => {
            format!("k6 may have sent its load without tminus: {}", why_not_started(status, known_code))
        }
        RunnerFinding::DidNotStart { status, .. } => {
            format!("did not start: {}{}", why_not_started(status, known_code), advice(status))
        }
        RunnerFinding::Lost(loss) => loss_text(loss, known_code),
        RunnerFinding::Absent { times } => absence_text(times),
        RunnerFinding::EndedByThreshold { seconds, thresholds } => {
            early_end_text(*seconds, thresholds)
        }
        RunnerFinding::Failed(end) | RunnerFinding::CommandFailed(end) | RunnerFinding::IgnoredThresholds(end) => end_text(end, known_code)?,
        RunnerFinding::StillRunning(container) => {
            format!("{container} is still running after k6: its later commands may yet fail, and no further test will start in it. If it has more tests, give their number with --tests")
        }
        RunnerFinding::MayRunTest(container) => {
            format!("{container} is still running after k6, so a test may be missing: raise --max-wait. If it never ends, give the number of tests with --tests N")
        }
        RunnerFinding::RemovedAfterTest(reason) => {
            format!("the result is complete, but any later commands or tests were cut off: {reason}")
        }
        RunnerFinding::RefusedTest(refusal) => format!("the container starts k6 more than once, but {refusal}"),
        RunnerFinding::TeardownCutOff => "teardown() was cut off, so test data may be left".to_owned(),
        RunnerFinding::MissedWarmUp(cause) => text(cause, known_code)?,
        RunnerFinding::CutShort => {
            "cut short by exec.test.abort() in another runner. If that only ends its test data, use \
             `--on-failure continue`"
                .to_owned()
        }
        RunnerFinding::Late { seconds } => format!("started {seconds:.1} s late"),
        RunnerFinding::ResumedLate { seconds } => {
            format!("k6 resumed {seconds:.1} s late (--late-tolerance): it may have had no CPU time")
        }
        RunnerFinding::NoResult(why) => format!("no result: {why}"),
        RunnerFinding::Unfinished { has_partial_result: true } => {
            "ended without a result: only its requests, failures, latencies and iterations up to its last report are \
             included"
                .to_owned()
        }
        RunnerFinding::Unfinished { has_partial_result: false } => {
            "ended without a result, and none of its measurements are known".to_owned()
        }
        RunnerFinding::ThresholdsUnknown(reason) => format!(
            "its thresholds were evaluated for this runner only, and not for all together, because `k6 archive` \
             failed: {reason}"
        ),
        RunnerFinding::InfiniteValues(metric) => format!(
            "the thresholds on {metric} cannot be evaluated for all runners together, because it has infinite values"
        ),
        RunnerFinding::TypeOfThresholdUnknown { metric, reason } => {
            format!("the thresholds on {metric} cannot be evaluated, because its type is unknown: {reason}")
        }
        RunnerFinding::TypesUnknown { metrics, reason } => {
            format!("its result lacks {}, because the type is unknown: {reason}", metrics.join(", "))
        }
        RunnerFinding::Shortage(shortage) => shortage.sentence.clone(),
        RunnerFinding::Overloaded { lag_seconds } => format!(
            "was overloaded, and its samples came up to {lag_seconds} s late: use more runners, with less load on each, or --start-only"
        ),
        RunnerFinding::HasMostFailures { here, elsewhere } => most_failures_text(*here, *elsewhere),
        RunnerFinding::ManySeries => {
            "k6 kept over 100,000 time series in memory: give requests with an ID in their URL the tag `name`, and \
             keep IDs out of tags"
                .to_owned()
        }
        RunnerFinding::ClockSet(steps) => clock_steps_text(steps),
        RunnerFinding::WrongClock { seconds_ahead } => format!(
            "its clock is {}, compared with the others, {}so its load is missing from the charts: set NTP servers \
             with --ntp",
            ahead_or_behind(seconds_ahead.round()),
            if *seconds_ahead < 0.0 { "or its reports were late, " } else { "" }
        ),
        RunnerFinding::Remark(remark) => remark.clone(),
    })
}

/// `had all the failures: 30 of 30 requests failed there, and 0 of 60 elsewhere. The cause may be…`
fn most_failures_text(here: Attempts, elsewhere: Attempts) -> String {
    let nearly = if elsewhere.failed > 0 { "nearly " } else { "" };
    format!(
        "had {nearly}all the failures: {} of {} requests failed there, and {} of {} elsewhere. The cause may be \
         the network, or a balancer that sends these requests to a broken backend",
        here.failed, here.requests, elsewhere.failed, elsewhere.requests
    )
}

/// The end of the line about a runner that did not start. Empty if its own reason says all that is known.
fn advice(status: &Status) -> &'static str {
    match status {
        Status::Ended(end) if lacks_remote_module(end) => {
            ". If the runners cannot reach this module, pack it with `k6 archive SCRIPT` and your -e and k6 flags, and \
             run archive.tar instead of the script"
        }
        _ => "",
    }
}

fn why_not_started(status: &Status, known_code: Option<u8>) -> String {
    // No process has exited with this code, which would read as a lack of memory: the runner's pod is gone.
    if let Status::Ended(RunnerEnd { code: exit::SIGKILLED, reason: Some(reason), at: None }) =
        status
    {
        return reason.clone();
    }
    reason_alone(status, known_code).unwrap_or(status.text_if_not_started())
}

/// Whether k6 could not download a module that the script imports by URL. Only k6's message shows that.
fn lacks_remote_module(end: &RunnerEnd) -> bool {
    let reason = end.reason.as_deref().unwrap_or_default();
    // k6 v1.2 passes on the bare error of its request. In an exception, that would be one of setup()'s requests.
    let has_bare_error = reason.contains("Get \"https://") && end.code != exit::SCRIPT_THREW;
    has_bare_error || reason.contains("couldn't be retrieved from the resolved url")
}

/// `its clock was set back by 30s at 0:02, …`
fn clock_steps_text(steps: &ClockSteps) -> String {
    let direction = if steps.largest_milliseconds < 0 { "back" } else { "forward" };
    let size = duration_text(steps.largest_milliseconds.unsigned_abs() as f64);
    let mut text = format!("its clock was set {direction} by {size}");
    if steps.largest_at_second < 0 {
        return text + " before the start, which does not affect the test";
    }
    text += &format!(" at {}", clock_text(steps.largest_at_second));
    if steps.count > 1 {
        text += &format!(" (the largest of {} steps)", steps.count);
    }
    text += ", so durations that were being measured at that moment may be wrong";
    if steps.unplaced_samples > 0 {
        let samples = counted(steps.unplaced_samples as usize, "sample");
        text += &format!(", and the time of {samples} is unknown");
    }
    text
}

/// `exit code 107: no such file`. None if the code is known, and there is no reason.
fn end_text(end: &RunnerEnd, known_code: Option<u8>) -> Option<String> {
    if known_code == Some(end.code) {
        end.reason.clone().filter(|reason| !reason.is_empty())
    } else {
        Some(end.to_string())
    }
}

/// Why a runner ended, if it did so with the known code.
fn reason_alone(status: &Status, known_code: Option<u8>) -> Option<String> {
    match status {
        Status::Ended(end) if known_code == Some(end.code) => end_text(end, known_code),
        _ => None,
    }
}

/// `lost 9 s after the start, with 33.3% of the load (exit code 137: OOMKilled)`
fn loss_text(loss: &Loss, known_code: Option<u8>) -> String {
    let Loss { seconds_after_start: seconds, percent_of_load: percent, .. } = loss;
    let load = match &loss.script {
        Some(script) => format!("the load of {script}"),
        None => "the load".to_owned(),
    };
    let status = reason_alone(&loss.status, known_code).unwrap_or(loss.status.to_string());
    let mut text =
        format!("lost {seconds} s after the start, with {percent:.1}% of {load} ({status})");
    if loss.had_teardown {
        // One that had the time to report a result has run teardown() if the others finished soon enough.
        let did_not = if loss.has_result { "may not have run" } else { "did not run" };
        text +=
            &format!("; teardown() {did_not}, because this runner was supposed to run it for all");
    }
    text
}

/// `did not report from 0:10 to 0:55, …`
fn absence_text(times: &[Range<i64>]) -> String {
    let texts: Vec<_> = times
        .iter()
        .map(|time| format!("from {} to {}", clock_text(time.start), clock_text(time.end)))
        .collect();
    format!(
        "did not report {}, while others did: its own node or network may have caused slow, failed or missing requests",
        texts.join(" and ")
    )
}

/// `ended early after 2.5 s by checks rate>0.9, which was 60.00%`
fn early_end_text(seconds: Option<f64>, thresholds: &[AbortingThreshold]) -> String {
    // The list is empty if the runner has no result, or if its last samples made the threshold pass again.
    if thresholds.is_empty() {
        return "ended early by a threshold with abortOnFail".to_owned();
    }
    let texts: Vec<_> = thresholds
        .iter()
        .map(|AbortingThreshold { metric, expression, value }| match value {
            Some(value) => format!("{metric} {expression}, which was {value}"),
            None => format!("{metric} {expression}"),
        })
        .collect();
    let time = seconds.map(|seconds| format!(" after {seconds:.1} s"));
    format!("ended early{} by {}", time.unwrap_or_default(), texts.join(", and "))
}

#[cfg(test)]
mod tests {
    use protocol::{RunnerShortage, Shortage};

    use super::*;

    #[test]
    fn a_module_that_cannot_be_downloaded_is_told_from_other_errors() {
        let refused = r#"Get "https://a/b.js": connection refused"#;
        let of_k6_2 =
            r#"The moduleSpecifier "https://a/b.js" couldn't be retrieved from the resolved url"#;
        for (code, reason, expected) in [
            (107, of_k6_2.to_owned(), true),
            (255, format!("a.js:1:7 {refused}"), true),
            (107, format!("setup() failed: {refused}"), false),
            (
                107,
                r#"The moduleSpecifier "./b.js" couldn't be found on local disk"#.to_owned(),
                false,
            ),
        ] {
            let end = RunnerEnd { code, reason: Some(reason), at: None };
            assert_eq!(lacks_remote_module(&end), expected, "{end}");
        }
    }

    #[test]
    fn a_shortage_is_a_sentence_for_any_number_of_runners() {
        let names = ["a", "b", "c"].map(RunnerName::new);
        let memory = "was short of memory: raise its limit";
        for (runners, sentence, expected) in [
            (1, memory, "a was short of memory: raise its limit"),
            (2, memory, "a and b were short of memory: raise their limit"),
        ] {
            let finding =
                RunnerFinding::Shortage(RunnerShortage::new(Shortage::Memory, sentence.to_owned()));
            let findings = names[..runners].iter().map(|name| (name, &finding));
            assert_eq!(runner_lines(findings, &[], None), [expected]);
        }
    }
}
