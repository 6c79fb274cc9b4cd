//! The findings about a command such as `make load`, or a container's script, in which each `k6 run` is a test.

use model::AfterK6;
use program::posing::K6_IS_OUT_OF_REACH;
use protocol::{RunnerName, exit};
use record::VainAttempts;
use serde::{Deserialize, Serialize};

use crate::findings::runner_finding::RunnerFinding;
use crate::verdict::exit_reason::ExitReason;
use crate::verdict::{Severity, Verdict};

/// How the user's command ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandEnd {
    Exited(u8),
    /// tminus got the signal with this name, and passed it on.
    Stopped(String),
    /// `error` names the program.
    CannotRun {
        was_found: bool,
        error: String,
    },
}

/// What a `k6 run` was to run, as hashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallId {
    /// The same for all paths to one script.
    pub script: u64,
    /// The values of `-e` and `--scenario`, with which one script can be several tests.
    pub choices: u64,
    /// Its whole command line and its environment, which may choose a test too, or only count the attempts.
    pub whole: u64,
}

/// What a command's verdict needs to know about one of its tests.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct JudgedTest {
    pub verdict: Verdict,
    /// Whether any runner has sent its load.
    pub has_run: bool,
    /// None if its script is unknown, and in a suite.
    pub call: Option<CallId>,
    /// Whether `--threshold`, `--min-load` or `--baseline-fail` is given.
    pub has_gates: bool,
    /// Whether `--threshold`, `--min-load`, `--baseline-fail` and `--stop-if-missed` were evaluated and passed, if given.
    pub has_passed_gates: bool,
    pub has_excuse_at_limit: bool,
    /// Whether `--baseline-fail` has taken it for a new test.
    pub lacks_baseline: bool,
}

impl JudgedTest {
    pub fn new(verdict: Verdict) -> Self {
        Self {
            verdict,
            has_run: false,
            call: None,
            has_gates: false,
            has_passed_gates: true,
            has_excuse_at_limit: false,
            lacks_baseline: false,
        }
    }

    /// Whether it was to run the script of this call, and never started.
    pub fn is_vain_attempt_at(&self, call: Option<CallId>) -> bool {
        !self.has_run && self.has_script_of(call)
    }

    fn has_script_of(&self, call: Option<CallId>) -> bool {
        let calls = self.call.zip(call);
        calls.is_some_and(|(own, other)| own.script == other.script)
    }
}

/// The `earlier` tests that never started this call's script, except for those that the very same call has made up for
/// before any other test of that script. None if there are none.
pub fn vain_attempts(earlier: &[JudgedTest], call: Option<CallId>) -> Option<VainAttempts> {
    let mut attempts = Vec::new();
    let mut has_other_test_run = false;
    for test in earlier.iter().filter(|test| test.has_script_of(call)) {
        if !test.has_run {
            attempts.push(test.call);
        } else if has_other_test_run || attempts.iter().any(|attempt| *attempt != test.call) {
            has_other_test_run = true;
        } else {
            attempts.clear();
        }
    }
    let were_same_call = !has_other_test_run && attempts.iter().all(|attempt| *attempt == call);
    (!attempts.is_empty()).then_some(VainAttempts { count: attempts.len(), were_same_call })
}

/// Tests are identified by their index.
#[derive(Debug, Clone, PartialEq)]
pub enum CommandFinding {
    /// A test of a suite has failed, whatever the containers made of that.
    FailedTest {
        test: usize,
        reason: ExitReason,
    },
    /// What a container did after its last test.
    Runner(RunnerName, RunnerFinding),
    /// It has not ended. If that is all that a reader finds, it may have been killed.
    Unfinished,
    /// All pods of a suite were removed, so none can show that its last test has run.
    CutOff,
    /// Another command had already shown this suite's result when this one began.
    AlreadyDelivered,
    /// Fewer tests ran than `--tests` demands.
    MissingTests {
        ran: usize,
        wanted: usize,
    },
    /// `--baseline-fail` has judged nothing, because `--baseline` has none of these tests.
    OnlyNewTests,
    /// `--pass-at-limit` has excused several tests, which may not all be stress tests.
    SeveralAtLimit,
    CannotRun {
        was_found: bool,
        error: String,
    },
    Stopped(String),
    /// This error has kept the files of the whole command from being written.
    NotSaved(String),
    /// It exited with 0, but a run without a test must not pass.
    NoTest,
    /// tminus kept a k6 from running, for this reason. `code` is the command's, unless that is 0.
    RefusedK6 {
        reason: String,
        code: u8,
    },
    /// It exited with 0, although tminus refused a test for what was asked of it.
    RefusedTest {
        test: usize,
    },
    FailedBeforeTest(u8),
    Failed(u8),
    /// It exited with 0, although a test did not pass the gates that the user gave to tminus. The command can ignore
    /// only what plain k6 would have told it.
    IgnoredGate {
        test: usize,
        reason: ExitReason,
    },
    /// It exited with 0, although a test never sent its load, and its script did not run later either.
    IgnoredMissingTest {
        test: usize,
    },
    /// It exited with 0, although a test failed, as with `k6 run script.js || true`.
    IgnoredFailure {
        test: usize,
    },
    DoubtfulTest {
        test: usize,
    },
}

impl CommandFinding {
    pub fn severity(&self) -> Severity {
        let reason = match *self {
            Self::CannotRun { was_found: true, .. } => ExitReason::Runner(exit::CANNOT_RUN),
            Self::CannotRun { was_found: false, .. } => ExitReason::Runner(exit::NOT_FOUND),
            Self::Stopped(_) => ExitReason::Aborted,
            Self::NotSaved(_) => ExitReason::NotSaved,
            Self::NoTest | Self::RefusedTest { .. } => ExitReason::WrongUsage,
            Self::RefusedK6 { code, .. } | Self::FailedBeforeTest(code) | Self::Failed(code) => {
                ExitReason::Runner(code)
            }
            Self::IgnoredGate { reason, .. } | Self::FailedTest { reason, .. } => reason,
            Self::OnlyNewTests => ExitReason::ThresholdFailed,
            Self::Unfinished
            | Self::CutOff
            | Self::AlreadyDelivered
            | Self::MissingTests { .. }
            | Self::IgnoredMissingTest { .. } => ExitReason::Incomplete,
            Self::Runner(_, ref finding) => return finding.severity(),
            Self::IgnoredFailure { .. } | Self::DoubtfulTest { .. } | Self::SeveralAtLimit => {
                return Severity::Warning;
            }
        };
        Severity::Failure(reason)
    }
}

impl Verdict {
    pub fn for_command(findings: &[CommandFinding]) -> Self {
        Self::from_severities(findings.iter().map(CommandFinding::severity))
    }
}

/// `refusal`: why tminus kept a k6 in the command from running, if it has noticed that.
pub fn judge_command(
    end: CommandEnd,
    refusal: Option<String>,
    tests: &[JudgedTest],
) -> Vec<CommandFinding> {
    if let (CommandEnd::Exited(code), Some(reason)) = (&end, refusal) {
        let code = if *code == 0 { exit::WRONG_CONFIGURATION } else { *code };
        return vec![CommandFinding::RefusedK6 { reason, code }];
    }
    let failure = match end {
        CommandEnd::CannotRun { was_found, error } => {
            CommandFinding::CannotRun { was_found, error }
        }
        CommandEnd::Stopped(signal) => CommandFinding::Stopped(signal),
        CommandEnd::Exited(code) if tests.is_empty() => match code {
            0 => CommandFinding::NoTest,
            exit::WRONG_CONFIGURATION => {
                CommandFinding::RefusedK6 { reason: K6_IS_OUT_OF_REACH.to_owned(), code }
            }
            _ => CommandFinding::FailedBeforeTest(code),
        },
        CommandEnd::Exited(0) => return hidden_by_success(tests),
        CommandEnd::Exited(code) => CommandFinding::Failed(code),
    };
    vec![failure]
}

/// What is known about a suite's containers after their last test.
#[derive(Default)]
pub struct SuiteEnd {
    /// How many runners have started that test.
    pub started: usize,
    pub after_k6: Vec<(RunnerName, AfterK6)>,
    /// Whether the run was aborted while a further test could still have come.
    pub was_stopped: bool,
    pub was_delivered: bool,
    /// `--tests`
    pub wanted_tests: Option<usize>,
}

/// For a command or a suite that has not ended. `tests`: those that have.
pub fn judge_unfinished(tests: &[JudgedTest]) -> Vec<CommandFinding> {
    let mut findings = verdicts_of_tests(tests);
    findings.push(CommandFinding::Unfinished);
    findings
}

fn verdicts_of_tests(tests: &[JudgedTest]) -> Vec<CommandFinding> {
    let mut findings = Vec::new();
    for (test, judged) in tests.iter().enumerate() {
        match judged.verdict {
            Verdict::Passed => {}
            Verdict::Doubtful => findings.push(CommandFinding::DoubtfulTest { test }),
            Verdict::Failed(reason) if follows_failure(reason, &findings) => {}
            Verdict::Failed(reason) => findings.push(CommandFinding::FailedTest { test, reason }),
        }
    }
    findings
}

pub fn judge_suite(end: &SuiteEnd, tests: &[JudgedTest]) -> Vec<CommandFinding> {
    let mut findings = verdicts_of_tests(tests);
    if end.was_stopped {
        findings.push(CommandFinding::Stopped("an abort".to_owned()));
    }
    let verdict = Verdict::for_command(&findings);
    for (runner, after) in &end.after_k6 {
        let finding = RunnerFinding::after_k6(after, verdict);
        findings.extend(finding.map(|finding| CommandFinding::Runner(runner.clone(), finding)));
    }
    let removed = end
        .after_k6
        .iter()
        .filter(|(_runner, after)| matches!(after, AfterK6::Removed(_)));
    if !verdict.has_failed() && removed.count() >= end.started {
        findings.push(CommandFinding::CutOff);
    }
    findings.extend(judge_list_of_tests(tests, end.wanted_tests));
    if end.was_delivered {
        findings.push(CommandFinding::AlreadyDelivered);
    }
    findings
}

/// The first failure gives the exit code, because later ones may be its effects. A user's abort never is.
fn follows_failure(reason: ExitReason, earlier: &[CommandFinding]) -> bool {
    Verdict::for_command(earlier).has_failed() && reason != ExitReason::Aborted
}

/// What no single test shows. `wanted`: `--tests`.
pub fn judge_list_of_tests(tests: &[JudgedTest], wanted: Option<usize>) -> Vec<CommandFinding> {
    let mut findings = Vec::new();
    let ran = tests.iter().filter(|test| test.has_run).count();
    if let Some(wanted) = wanted
        && ran < wanted
    {
        findings.push(CommandFinding::MissingTests { ran, wanted });
    }
    if ran > 0 && tests.iter().all(|test| test.lacks_baseline) {
        findings.push(CommandFinding::OnlyNewTests);
    }
    if tests.iter().filter(|test| test.has_excuse_at_limit).count() > 1 {
        findings.push(CommandFinding::SeveralAtLimit);
    }
    findings
}

/// What the exit code 0 of a command does not tell about its tests.
fn hidden_by_success(tests: &[JudgedTest]) -> Vec<CommandFinding> {
    let mut findings = Vec::new();
    for (test, judged) in tests.iter().enumerate() {
        match judged.verdict {
            Verdict::Passed => {}
            Verdict::Doubtful => findings.push(CommandFinding::DoubtfulTest { test }),
            Verdict::Failed(reason) if follows_failure(reason, &findings) => {}
            Verdict::Failed(reason @ ExitReason::NotSaved) => {
                findings.push(CommandFinding::FailedTest { test, reason });
            }
            Verdict::Failed(reason) if reason.exit_code() == exit::USAGE => {
                findings.push(CommandFinding::RefusedTest { test });
            }
            Verdict::Failed(_) if is_made_up_for(judged, &tests[test + 1..]) => {
                findings.push(CommandFinding::IgnoredFailure { test });
            }
            Verdict::Failed(reason) => findings.push(if !judged.has_passed_gates {
                CommandFinding::IgnoredGate { test, reason }
            } else if !judged.has_run {
                CommandFinding::IgnoredMissingTest { test }
            } else {
                CommandFinding::IgnoredFailure { test }
            }),
        }
    }
    findings
}

/// Whether a test never started, but a retry did. That one is judged in its place.
///
/// With other choices, a later run may be another test. That must not pass the gates for this one.
fn is_made_up_for(test: &JudgedTest, later_tests: &[JudgedTest]) -> bool {
    let choices = |test: &JudgedTest| test.call.map(|call| call.choices);
    later_tests
        .iter()
        .filter(|later| later.has_run && test.is_vain_attempt_at(later.call))
        .any(|later| !test.has_gates || choices(later) == choices(test))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_can_ignore_a_failed_test_but_neither_a_gate_nor_a_warning() {
        use Verdict::{Doubtful, Failed, Passed};
        let test = |verdict| JudgedTest { has_run: true, ..JudgedTest::new(verdict) };
        let gated = |reason| JudgedTest { has_passed_gates: false, ..test(Failed(reason)) };
        let (threshold, crash) = (ExitReason::ThresholdFailed, ExitReason::Runner(107));
        for (code, tests, expected) in [
            (0, vec![test(Passed), test(Passed)], Passed),
            (0, vec![test(Passed), test(Doubtful)], Doubtful),
            (0, vec![test(Failed(threshold)), test(Passed)], Doubtful),
            (
                0,
                vec![JudgedTest::new(Failed(crash)), test(Passed)],
                Failed(ExitReason::Incomplete),
            ),
            (0, vec![gated(threshold), test(Passed)], Failed(threshold)),
            (0, vec![gated(threshold), gated(crash)], Failed(threshold)),
            (2, vec![gated(threshold)], Failed(ExitReason::Runner(2))),
            (3, vec![test(Passed)], Failed(ExitReason::Runner(3))),
            (0, vec![test(Failed(ExitReason::WrongUsage))], Failed(ExitReason::WrongUsage)),
            (0, vec![], Failed(ExitReason::WrongUsage)),
            (1, vec![], Failed(ExitReason::Runner(1))),
        ] {
            let findings = judge_command(CommandEnd::Exited(code), None, &tests);
            assert_eq!(Verdict::for_command(&findings), expected, "{code} {tests:?}");
        }
    }

    #[test]
    fn only_a_later_run_of_its_script_makes_up_for_a_test_that_never_started() {
        use Verdict::{Doubtful, Failed, Passed};
        let crash = Failed(ExitReason::Runner(107));
        let unstarted = |call| JudgedTest { call, ..JudgedTest::new(crash) };
        let passed = |call| JudgedTest { has_run: true, call, ..JudgedTest::new(Passed) };
        let gated = |test| JudgedTest { has_gates: true, has_passed_gates: false, ..test };
        let a = Some(CallId { script: 1, choices: 1, whole: 1 });
        let other_test_of_a = Some(CallId { script: 1, choices: 2, whole: 1 });
        let b = Some(CallId { script: 2, choices: 1, whole: 1 });
        let missing = Failed(ExitReason::Incomplete);
        for (tests, expected) in [
            (vec![unstarted(a), unstarted(a), passed(b), passed(a)], Doubtful),
            (vec![gated(unstarted(a)), passed(a)], Doubtful),
            (vec![unstarted(a), passed(other_test_of_a)], Doubtful),
            (vec![gated(unstarted(a)), passed(other_test_of_a)], crash),
            (vec![gated(unstarted(a)), passed(other_test_of_a), passed(a)], Doubtful),
            (vec![gated(JudgedTest { has_run: true, ..unstarted(a) }), passed(a)], crash),
            (vec![unstarted(a), unstarted(a)], missing),
            (vec![unstarted(a), passed(b)], missing),
            (vec![passed(a), unstarted(a)], missing),
            (vec![unstarted(None), passed(None)], missing),
        ] {
            let findings = judge_command(CommandEnd::Exited(0), None, &tests);
            assert_eq!(Verdict::for_command(&findings), expected, "{tests:?}");
        }
    }

    #[test]
    fn only_the_very_same_call_is_known_to_repeat_an_attempt() {
        // Each word has the digits of a script and of a whole call. One with a `!` never started. The last one is new.
        for (words, expected) in [
            ("11 11", None),
            ("21! 11", None),
            ("11! 11! 21 11", Some((2, true))),
            ("11! 12", Some((1, false))),
            ("11! 12! 12", Some((2, false))),
            ("11! 11 12", None),
            ("11! 11 12! 12", Some((1, true))),
            ("11! 12 11", Some((1, false))),
            ("11! 12 11 13", Some((1, false))),
        ] {
            let test = |word: &str| {
                let digit = |position: usize| u64::from(word.as_bytes()[position]);
                let call = Some(CallId { script: digit(0), choices: 0, whole: digit(1) });
                JudgedTest {
                    has_run: !word.ends_with('!'),
                    call,
                    ..JudgedTest::new(Verdict::Passed)
                }
            };
            let tests: Vec<_> = words.split(' ').map(test).collect();
            let (new, earlier) = tests.split_last().unwrap();
            let attempts = vain_attempts(earlier, new.call);
            assert_eq!(attempts.map(|all| (all.count, all.were_same_call)), expected, "{words}");
        }
    }

    #[test]
    fn an_unfinished_command_has_not_passed() {
        use Verdict::{Doubtful, Failed, Passed};
        for (verdicts, code) in [
            (&[][..], 78),
            (&[Passed, Doubtful], 78),
            (&[Passed, Failed(ExitReason::Aborted)], 76),
        ] {
            let tests: Vec<_> = verdicts.iter().copied().map(JudgedTest::new).collect();
            let verdict = Verdict::for_command(&judge_unfinished(&tests));
            assert_eq!(verdict.exit_code(), code, "{verdicts:?}");
        }
    }

    #[test]
    fn a_refused_k6_fails_the_command() {
        let passed = JudgedTest::new(Verdict::Passed);
        for (code, expected) in [(0, exit::WRONG_CONFIGURATION), (2, 2)] {
            let refusal = Some("it has a path".to_owned());
            let findings = judge_command(CommandEnd::Exited(code), refusal, &[passed]);
            assert_eq!(Verdict::for_command(&findings).exit_code(), expected);
        }
    }

    #[test]
    fn the_first_failure_of_a_suite_gives_its_exit_code() {
        use ExitReason::{Aborted, Incomplete, NoQuorum, Runner, ThresholdFailed};
        for (reasons, code) in [
            ([ThresholdFailed, NoQuorum], 99),
            ([ThresholdFailed, Runner(exit::NO_PLAN)], 99),
            ([Incomplete, Runner(137)], 78),
            ([Runner(107), ThresholdFailed], 107),
            ([ThresholdFailed, Aborted], 76),
        ] {
            let tests = reasons.map(|reason| JudgedTest::new(Verdict::Failed(reason)));
            let findings = judge_suite(&SuiteEnd::default(), &tests);
            assert_eq!(Verdict::for_command(&findings).exit_code(), code, "{reasons:?}");
        }
    }

    #[test]
    fn an_excuse_that_is_meant_for_one_test_does_not_quietly_cover_all() {
        let plain = JudgedTest { has_run: true, ..JudgedTest::new(Verdict::Passed) };
        let at_limit = JudgedTest { has_excuse_at_limit: true, ..plain };
        let new = JudgedTest { lacks_baseline: true, ..plain };
        assert_eq!(judge_list_of_tests(&[plain, at_limit, new], Some(3)), []);
        assert_eq!(
            judge_list_of_tests(&[at_limit, at_limit], None),
            [CommandFinding::SeveralAtLimit]
        );
        assert_eq!(judge_list_of_tests(&[new, new], None), [CommandFinding::OnlyNewTests]);
    }
}
