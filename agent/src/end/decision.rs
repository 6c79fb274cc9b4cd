//! Decides how a runner has ended, from all that is known once its k6 has exited.

use protocol::exit;

use super::EndReason;
use crate::k6::{K6Error, K6Exit};

pub struct EndFacts {
    /// What happened first. Unless that is k6's exit, the agent then stopped k6.
    pub cause: EndReason,
    pub k6_exit: K6Exit,
    /// Whether k6 exited by itself right after a request to it had failed.
    pub has_k6_died: bool,
    /// Whether a lingering k6 had ended its load with an error.
    pub has_k6_failed: bool,
    pub teardown: TeardownEnd,
    /// Whether only a threshold that aborted k6 counts: in the stage of `--warm-up`, or if k6 has judged wrong rates.
    pub ignores_missed_thresholds: bool,
    /// Whether the agent has read k6's log.
    pub reads_log: bool,
    /// The thresholds with abortOnFail that fail for this runner's samples, such as `checks rate>0.9`.
    pub failed_aborting_thresholds: Vec<String>,
    /// Whether the agent evaluates the thresholds instead of k6, and one failed or cannot be evaluated.
    pub agent_finds_failed_threshold: bool,
}

pub enum TeardownEnd {
    /// k6 ran it by itself, or it did not run to its end.
    NotByAgent,
    Passed,
    Failed {
        exit_code: u8,
        error: K6Error,
    },
}

pub struct End {
    pub reason: EndReason,
    pub exit_code: u8,
    /// None for a signal that came too late to stop anything: if a runner passed, its reason counts as an error of k6.
    pub reason_in_report: Option<String>,
    /// The error of k6, or of a function that the agent has run in it.
    pub k6_error: K6Error,
}

pub fn decide_end(facts: EndFacts) -> End {
    let k6_exit = exit_of_plain_k6(&facts);
    let reason = if was_ended_by_threshold(&facts, &k6_exit) {
        // This outranks even an abort. The scheduler aborts all runners when a threshold stops one of them, so the
        // abort may have arrived while the same threshold was already stopping k6 here.
        EndReason::Threshold(facts.failed_aborting_thresholds.join(", "))
    } else if !is_told_by_k6(&facts) {
        facts.cause
    } else if k6_exit.code == 0 && facts.agent_finds_failed_threshold {
        EndReason::FailedThresholds
    } else {
        EndReason::K6Exited(k6_exit.clone())
    };
    let exit_code = match reason.exit_code(k6_exit.code) {
        0 if facts.agent_finds_failed_threshold => exit::THRESHOLDS,
        code => code,
    };
    let is_harmless_signal = matches!(reason, EndReason::Signal(_)) && exit_code == 0;
    let reason_in_report = reason.explanation().filter(|_| !is_harmless_signal);
    let k6_error = match &reason {
        EndReason::Setup(failure) => failure.error.after("setup() failed"),
        _ => *k6_exit.error,
    };
    End { reason, exit_code, reason_in_report, k6_error }
}

/// Whether k6's exit says more than what happened first.
fn is_told_by_k6(facts: &EndFacts) -> bool {
    match facts.cause {
        EndReason::K6Exited(_) | EndReason::TimeOver => true,
        // The abort may be the scheduler's answer to this k6's failure, and must not hide it.
        EndReason::Aborted(_) => facts.has_k6_failed || facts.k6_exit.code == exit::SCRIPT_ABORTED,
        _ => facts.has_k6_died,
    }
}

fn was_ended_by_threshold(facts: &EndFacts, k6_exit: &K6Exit) -> bool {
    // k6 has the same exit code if a threshold failed after the whole test, and only its log shows the difference.
    // Without the log, assume that any failed threshold with abortOnFail stopped k6.
    let may_have_aborted = k6_exit.ended_by_threshold || !facts.reads_log;
    k6_exit.code == exit::THRESHOLDS
        && may_have_aborted
        && !facts.failed_aborting_thresholds.is_empty()
}

/// How k6 would have exited if it had ended a planned stop, and had run teardown(), by itself.
fn exit_of_plain_k6(facts: &EndFacts) -> K6Exit {
    let mut k6_exit = facts.k6_exit.clone();
    let is_planned_stop =
        matches!(facts.cause, EndReason::TimeOver) && k6_exit.code == exit::STOPPED_BY_API;
    let is_ignored_miss = facts.ignores_missed_thresholds
        && k6_exit.code == exit::THRESHOLDS
        && !k6_exit.ended_by_threshold;
    if is_planned_stop || is_ignored_miss {
        k6_exit.code = if k6_exit.is_marked_as_failed { exit::SCRIPT_FAILED } else { 0 };
        *k6_exit.error = K6Error::default();
    }
    let has_completed_load = !k6_exit.ended_by_threshold
        && matches!(k6_exit.code, 0 | exit::THRESHOLDS | exit::SCRIPT_FAILED);
    if !has_completed_load {
        // In k6, too, the reason for an early end comes before that of teardown().
        return k6_exit;
    }
    // k6 decides on its exit code before it lingers, so that code knows nothing of the agent's teardown().
    match &facts.teardown {
        TeardownEnd::Failed { exit_code, error } => {
            k6_exit.code = *exit_code;
            *k6_exit.error = error.after("teardown() failed");
        }
        TeardownEnd::Passed if k6_exit.is_marked_as_failed => k6_exit.code = exit::SCRIPT_FAILED,
        TeardownEnd::Passed | TeardownEnd::NotByAgent => {}
    }
    k6_exit
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use nix::sys::signal::Signal;

    use super::*;

    /// `also`: words for the facts that are true.
    fn facts(cause: EndReason, k6_code: u8, also: &str) -> EndFacts {
        let has = |fact: &str| also.split(' ').any(|word| word == fact);
        let teardown = if has("teardown-threw") {
            TeardownEnd::Failed { exit_code: exit::SCRIPT_THREW, error: K6Error::of_k6("no cart") }
        } else if has("teardown") {
            TeardownEnd::Passed
        } else {
            TeardownEnd::NotByAgent
        };
        let k6_exit = K6Exit {
            code: k6_code,
            error: Box::new(K6Error::of_k6(if k6_code == 0 { "" } else { "k6's error" })),
            ended_by_threshold: has("logged-abort"),
            is_marked_as_failed: has("marked"),
            ..K6Exit::default()
        };
        EndFacts {
            ignores_missed_thresholds: false,
            cause,
            k6_exit,
            has_k6_died: has("died"),
            has_k6_failed: has("failed"),
            teardown,
            reads_log: !has("no-log"),
            failed_aborting_thresholds: has("aborting")
                .then(|| "checks".to_owned())
                .into_iter()
                .collect(),
            agent_finds_failed_threshold: has("threshold"),
        }
    }

    #[test]
    fn each_end_has_one_reason_and_one_exit_code() {
        let exited = || EndReason::K6Exited(K6Exit::default());
        let time_over = || EndReason::TimeOver;
        let aborted = || EndReason::Aborted("enough".to_owned());
        let signal = || EndReason::Signal(Signal::SIGTERM);
        let not_resumed = || EndReason::NotResumed("refused".to_owned());
        let by_threshold = "aborted by the threshold checks (abortOnFail)";
        for (cause, k6_code, also, exit_code, reason) in [
            (exited(), 0, "", 0, ""),
            (exited(), 107, "", 107, "k6's error"),
            (exited(), 0, "threshold", 99, "thresholds failed"),
            (exited(), 108, "threshold", 108, "k6's error"),
            (exited(), 99, "aborting", 99, "k6's error"),
            (exited(), 99, "aborting logged-abort", 99, by_threshold),
            (exited(), 99, "aborting no-log", 99, by_threshold),
            (exited(), 99, "no-log", 99, "k6's error"),
            (exited(), 0, "teardown marked", 110, "the script failed the test"),
            (exited(), 0, "teardown-threw threshold", 107, "teardown() failed: no cart"),
            (
                exited(),
                99,
                "teardown-threw aborting no-log",
                107,
                "teardown() failed: no cart",
            ),
            (exited(), 99, "teardown-threw aborting logged-abort", 99, by_threshold),
            (exited(), 108, "teardown-threw", 108, "k6's error"),
            (time_over(), 103, "", 0, ""),
            (time_over(), 103, "marked", 110, "the script failed the test"),
            (time_over(), 103, "teardown-threw", 107, "teardown() failed: no cart"),
            (time_over(), 137, "", 137, "k6's error"),
            (aborted(), 103, "threshold", 76, "the run was aborted: enough"),
            (aborted(), 110, "failed", 110, "k6's error"),
            (aborted(), 108, "", 108, "k6's error"),
            (aborted(), 99, "aborting logged-abort", 99, by_threshold),
            (signal(), 103, "teardown", 105, "stopped by SIGTERM"),
            (signal(), 0, "teardown", 0, ""),
            (signal(), 137, "", 137, "stopped by SIGTERM"),
            (not_resumed(), 105, "", 73, "k6 did not resume: refused"),
            (not_resumed(), 137, "died", 137, "k6's error"),
            (EndReason::Threshold("checks".to_owned()), 103, "threshold", 99, by_threshold),
            (EndReason::Hung(Duration::ZERO), 137, "", 70, "k6 hung"),
            (
                EndReason::HungAfterTest(Duration::ZERO),
                137,
                "",
                70,
                "k6 hung: it was stopped 0ns after its test. A slow output",
            ),
            (EndReason::Overloaded, 103, "threshold", exit::OVERLOADED, "overloaded"),
        ] {
            let case = format!("{cause}, {k6_code}, {also}");
            let end = decide_end(facts(cause, k6_code, also));
            let explanation = end.reason_in_report.unwrap_or_default();
            assert_eq!(end.exit_code, exit_code, "{case}");
            assert!(explanation.starts_with(reason), "{case}: {explanation}");
            assert_eq!(explanation.is_empty(), reason.is_empty(), "{case}: {explanation}");
        }
    }
}
