//! The status of a runner.
//!
//! In each runner, an *agent* (tminus-agent) controls k6 and writes status reports. The status comes from the last
//! report, or from the pod or process if there is no report yet or the agent was killed.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use protocol::clean::{clean_text, first_clean_line};
use protocol::{
    CountedNumbers, ExitMeaning, MeasuredNumbers, OVERLOADED_FROM_LAG, Phase, RENEW_INTERVAL,
    Refusal, Report, RunnerName, Start, StartPlan, WorkOverTime, exit,
};

/// An agent renews its report every few seconds, even if nothing changed. A runner that misses this many renewals is
/// lost.
pub const RENEWALS_UNTIL_LOST: u32 = 3;
/// A runner is lost when its last report is this old.
pub const LOST_AFTER: Duration = RENEW_INTERVAL.saturating_mul(RENEWALS_UNTIL_LOST);

/// The status text for a container that exited successfully without ever reporting.
const WITHOUT_AGENT: &str = "ran without tminus-agent, or without `run` in its `args:`. Make the agent \
    the image's entrypoint, or create the Job with `tminus run -f` and start k6 by its plain name, `command: [k6]`";

#[derive(Debug, Clone, PartialEq)]
pub struct RunnerState {
    pub name: RunnerName,
    /// The kubeconfig context of the runner's cluster. `None` if all runners are in the same cluster.
    pub cluster: Option<String>,
    /// The Kubernetes node of the runner's pod. `None` outside a cluster, before the pod is scheduled, and if the pod
    /// was gone before `tminus` saw it.
    pub node: Option<String>,
    /// The name of the runner's script. `None` if all runners have the same one.
    pub script: Option<String>,
    /// The agent's last report. `None` if there is none yet.
    pub report: Option<Arc<Report>>,
    /// At first only the status of the pod or process. `update_status` adds what the report says.
    pub status: Status,
    /// Sentences that quote the end of a log, if it has failed without reporting why. They may have a secret, so they
    /// are only for the terminal.
    pub ends_of_logs: Vec<String>,
    /// Why Kubernetes removed the runner's pod, or stopped its container. `None` if it did not.
    pub removal_reason: Option<String>,
    /// Set if a signal has stopped it, and its node may still give a `removal_reason` within this time.
    pub reason_comes_within: Option<Duration>,
    /// Whether its pod was taken away, and had not failed by itself before.
    pub was_removed: bool,
    /// Whether it has no report, although its container has ended as k6 does after a test.
    pub has_ended_like_k6: bool,
    /// Whether its container's command can start k6 without the agent.
    pub can_bypass_agent: bool,
    /// `None` until its container comes to another `k6 run`.
    pub next_k6: Option<NextK6>,
    /// How far its clock is ahead of the other runners', if it turned out to be wrong after the start time was set.
    pub clock_ahead: Option<TimeDelta>,
    /// The times in which it was lost while others reported, each from its last report to its next, by its own clock.
    pub absences: Vec<Range<DateTime<Utc>>>,
}

/// How a runner ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunnerEnd {
    /// The exit code.
    pub code: u8,
    pub reason: Option<String>,
    /// By the clock of the runner's machine, unless the runner has reported its end. See [`RunnerState::ended_at`].
    pub at: Option<DateTime<Utc>>,
}

impl RunnerEnd {
    /// The end of a runner whose pod or process is gone. It could not report an exit code, so it gets SIGKILL's.
    pub fn killed(reason: Option<String>) -> Self {
        Self { code: exit::SIGKILLED, reason, at: None }
    }

    pub fn meaning(&self) -> ExitMeaning {
        ExitMeaning::from_code(self.code)
    }
}

/// What went wrong in a runner's command or container after its agent had reported its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AfterK6 {
    /// A later step failed, such as an upload.
    Failed(RunnerEnd),
    /// This has not ended: `the container main`, or `the command`.
    StillRunning(String),
    /// The same, and nothing shows that it has run its last test.
    MayRunTest(String),
    /// Its pod was taken away, for this reason.
    Removed(String),
    /// The agent refused a further `k6 run`.
    Refused(Refusal),
}

impl AfterK6 {
    /// For `filter_map`: the runner, and what is still running in it.
    pub fn running((runner, after): (RunnerName, Self)) -> Option<(RunnerName, String)> {
        match after {
            Self::StillRunning(container) => Some((runner, container)),
            _ => None,
        }
    }
}

/// What became of the `k6 run` that follows a runner's test in its container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NextK6 {
    FurtherTest,
    Refused(Refusal),
}

impl NextK6 {
    pub fn from_report(report: &Report) -> Self {
        report.end.refusal.map_or(Self::FurtherTest, Self::Refused)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    /// The runner is not ready yet.
    Waiting(Waiting),
    /// The runner will not become ready unless something is changed.
    Stuck(Stuck),
    /// k6 is paused, and can start the test at any time.
    Ready,
    /// The runner is ready, and knows the start time.
    Armed,
    Running,
    Ended(RunnerEnd),
    /// The runner stopped renewing its report. It wrote the last one at this time.
    Lost(DateTime<Utc>),
    /// A report has this name, but the test has no such runner. The report may be forged, so it is ignored.
    Unexpected,
}

/// Why a runner is not ready yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Waiting {
    /// The container that runs k6 has not started yet.
    ContainerNotStarted,
    /// That container has been running for a while, and its agent should have reported by now.
    RunningWithoutReport(AgentSource),
    /// Kubernetes is pulling an image or starting a container for the pod.
    Starting,
    /// An init container has been running for a while. `may_be_stage`: whether `--stage` could make it one.
    InitContainer { name: String, may_be_stage: bool },
    /// A pull has failed, and Kubernetes is repeating it. Contains the image, and the reason of that failure.
    PullingAgain(String),
    /// The agent's process is running, but no report says yet what the runner is waiting for.
    NoReport,
    /// The runner is ready except for setup(), which runs once the others are ready too.
    Setup,
    /// Waiting for this reason, in the words of Kubernetes or the agent.
    Because(String),
}

/// How the agent gets into a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AgentSource {
    /// `tminus run` has put it there.
    Shipped,
    /// The image should contain it.
    Image,
}

/// Why a runner will not become ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stuck {
    /// The problem may pass when Kubernetes retries, for example a registry that does not respond.
    MayRecover(String),
    /// Something that the pod needs is missing or forbidden, and has to be changed first.
    NeedsChange(String),
}

impl RunnerState {
    pub fn new(name: &RunnerName, report: Option<Arc<Report>>, mut status: Status) -> Self {
        status.clean();
        Self {
            name: name.clone(),
            cluster: None,
            node: None,
            script: None,
            report,
            status,
            ends_of_logs: Vec::new(),
            removal_reason: None,
            reason_comes_within: None,
            was_removed: false,
            has_ended_like_k6: false,
            can_bypass_agent: false,
            next_k6: None,
            clock_ahead: None,
            absences: Vec::new(),
        }
    }

    /// The start of the test according to the runner's last report, by the clocks of the others. `None` if it has not
    /// reported one.
    pub fn reported_start(&self) -> Option<Start> {
        let start = self.report.as_ref()?.start?;
        let Some(ahead) = self.clock_ahead else {
            return Some(start);
        };
        // The difference is known only roughly, so the finer times and the clock's own error are worthless.
        Some(Start { at: start.at - ahead, ..Start::default() })
    }

    /// When the runner wrote its last report, by its own clock. `None` if that is unknown.
    pub fn reported_at(&self) -> Option<DateTime<Utc>> {
        self.report.as_ref()?.clock.written_at
    }

    /// When the runner ended, by its own clock. `None` if it has not, or if that is unknown.
    pub fn ended_at(&self) -> Option<DateTime<Utc>> {
        let Status::Ended(end) = &self.status else {
            return None;
        };
        match &self.report {
            Some(report) if report.phase != Phase::Finished => {
                Some(end.at? + report.clock_correction())
            }
            _ => end.at,
        }
    }

    /// How long after the start time the runner is due to start, so that its arrivals interleave with the others'.
    pub fn offset(&self) -> Duration {
        self.report.as_ref().map_or_default(|report| report.offset)
    }

    /// When the runner is due to start: at the start time, plus its offset.
    pub fn due_at(&self, plan: &StartPlan) -> DateTime<Utc> {
        plan.start_at + self.offset()
    }

    /// Whether the runner started the test.
    ///
    /// `plan`: the start plan, which contains the start time. `None` if `tminus` has not published one.
    pub fn has_started(&self, plan: Option<&StartPlan>) -> bool {
        if self.reported_start().is_some() {
            return true;
        }
        plan.is_some_and(|plan| self.was_killed_at_its_start(plan))
    }

    /// Whether the runner last reported that it has the start time. It then starts even if it can no longer report that.
    pub fn is_armed(&self) -> bool {
        let last_phase = self.report.as_ref().map(|report| report.phase);
        matches!(self.status, Status::Armed | Status::Lost(_)) && last_phase == Some(Phase::Armed)
    }

    /// Whether one of the test's runners sends load, is about to, or may have done so.
    pub fn may_send_load(&self, plan: Option<&StartPlan>) -> bool {
        self.status != Status::Unexpected && (self.has_started(plan) || self.is_armed())
    }

    /// Whether its container may have run k6 without the agent.
    pub fn may_have_bypassed_agent(&self) -> bool {
        let is_overdue = matches!(self.status, Status::Waiting(Waiting::RunningWithoutReport(_)));
        self.has_ended_like_k6 || (is_overdue && self.can_bypass_agent)
    }

    /// Whether its load has yet to end.
    pub fn is_in_load(&self) -> bool {
        matches!(self.status, Status::Armed | Status::Running) && !self.has_reported_end_of_load()
    }

    pub fn measured(&self) -> Option<&MeasuredNumbers> {
        self.report.as_ref()?.numbers.measured()
    }

    pub fn counted(&self) -> Option<&CountedNumbers> {
        self.report.as_ref()?.numbers.counted()
    }

    pub fn counters(&self) -> Option<&WorkOverTime> {
        self.counted()?.counters.as_ref()
    }

    pub fn has_reported_end_of_load(&self) -> bool {
        let report = self.report.as_ref();
        report.is_some_and(|report| report.end.is_past_load || report.has_ended_load())
    }

    /// Whether the runner started, and was killed before it could report that.
    ///
    /// Its last report then says that it is waiting for the start time, but it ended after that.
    fn was_killed_at_its_start(&self, plan: &StartPlan) -> bool {
        let Some(report) = &self.report else {
            return false;
        };
        let Status::Ended(end) = &self.status else {
            return false;
        };
        let Some(ended_at) = self.ended_at() else {
            return false;
        };
        let was_waiting_for_start_time = report.phase == Phase::Armed;
        // Some exit codes rule out that the test began, such as the one for a runner that came too late.
        let may_have_made_load = end.meaning().can_follow_a_load();
        was_waiting_for_start_time && may_have_made_load && ended_at > self.due_at(plan)
    }

    /// Whether a threshold with abortOnFail stopped the runner's k6 early.
    pub fn ended_by_threshold(&self) -> bool {
        self.report
            .as_ref()
            .is_some_and(|report| report.end.ended_by_threshold)
    }

    /// Whether k6's samples reach the runner's agent too late at the moment.
    pub fn is_overloaded(&self) -> bool {
        let lag = self.measured().map(|numbers| numbers.lag);
        self.status == Status::Running && lag.is_some_and(|lag| lag >= OVERLOADED_FROM_LAG)
    }

    /// Whether the runner ended its load early, because it was overloaded.
    pub fn ended_by_overload(&self) -> bool {
        self.report
            .as_ref()
            .is_some_and(|report| report.ended_by_overload())
    }

    /// Whether the runner's script called `exec.test.abort()`.
    pub fn ended_by_script_abort(&self) -> bool {
        self.report
            .as_ref()
            .is_some_and(|report| report.ended_by_script_abort())
    }

    /// Whether teardown() had not reached its end when the runner last reported.
    pub fn is_in_teardown(&self) -> bool {
        self.report
            .as_ref()
            .is_some_and(|report| report.end.is_in_teardown)
    }

    /// Whether the runner is ready, and its container is known to go on after k6.
    pub fn is_ready_behind_script(&self) -> bool {
        let Some(report) = self
            .report
            .as_ref()
            .filter(|_| self.status == Status::Ready)
        else {
            return false;
        };
        !report.process.is_main_process
    }

    pub fn has_ended_without_abort(&self) -> bool {
        matches!(&self.status, Status::Ended(end) if end.meaning() != ExitMeaning::Aborted)
    }

    /// Whether the runner itself failed. A failed threshold does not count.
    pub fn has_failed(&self) -> bool {
        match &self.status {
            Status::Ended(end) => end.meaning().is_failure(),
            _ => false,
        }
    }

    /// The exit code that the agent has reported after running its test. `None` if it has not got that far.
    pub fn code_after_test(&self) -> Option<u8> {
        let report = self.report.as_ref()?;
        let has_finished_test = report.phase == Phase::Finished && report.start.is_some();
        report.end.exit_code.filter(|_| has_finished_test)
    }

    /// Whether this exit code of the runner's command means that a step after k6 failed, because k6 does not explain it.
    pub fn is_failure_after_k6(&self, code_of_command: u8) -> bool {
        let is_other_code = self
            .code_after_test()
            .is_some_and(|code| code != code_of_command);
        code_of_command != 0 && is_other_code
    }

    /// What it means that the runner's container has ended so. `None` if it has ended as its k6 did.
    pub fn after_container_end(&self, end: RunnerEnd) -> Option<AfterK6> {
        if !self.is_failure_after_k6(end.code) {
            None
        } else if self.was_removed {
            Some(AfterK6::Removed(self.removal_reason.clone().unwrap_or("pod gone".to_owned())))
        } else {
            Some(AfterK6::Failed(end))
        }
    }

    /// Why a further `k6 run` in its container was refused.
    pub fn refusal(&self) -> Option<Refusal> {
        match self.next_k6? {
            NextK6::Refused(refusal) => Some(refusal),
            NextK6::FurtherTest => None,
        }
    }

    pub fn has_setup_failed(&self) -> bool {
        self.report
            .as_ref()
            .is_some_and(|report| report.end.has_setup_failed)
    }

    pub fn script_file(&self) -> Option<&str> {
        self.report.as_ref()?.script.script_file.as_deref()
    }

    /// Adds the report's information to the status, which so far only reflects the pod or process.
    ///
    /// `report_cutoff`: the runner is lost if it wrote its last report before this time. `None` to skip this check.
    pub fn update_status(&mut self, report_cutoff: Option<DateTime<Utc>>) {
        self.add_report(report_cutoff);
        self.explain_end();
    }

    /// Call this when `removal_reason` has changed.
    pub fn explain_end(&mut self) {
        // A script that traps the signal can exit with any code.
        let has_reported_end = self
            .report
            .as_ref()
            .is_some_and(|report| report.phase == Phase::Finished);
        let was_cut_off = self.was_removed && !has_reported_end;
        if let Status::Ended(end) = &mut self.status
            && (end.meaning().was_stopped() || was_cut_off)
            && self.removal_reason.is_some()
        {
            // Prefer Kubernetes' reason, such as an eviction, because the agent only knows that it received a signal.
            end.reason.clone_from(&self.removal_reason);
        }
    }

    /// The order of the checks matters: an end that the agent reported takes precedence over the end of the pod or
    /// process, and a runner that has ended never counts as lost for its old report.
    fn add_report(&mut self, report_cutoff: Option<DateTime<Utc>>) {
        let Some(report) = &self.report else {
            if let Status::Ended(end) = &self.status
                && end.meaning() == ExitMeaning::Passed
            {
                // The container exited with 0 but never reported. If it has a reason, the agent failed and wrote that
                // to the termination log, but a shell hid its exit code, as in `k6 run a.js; echo done`. Without a
                // reason, there was no agent.
                let why = end.reason.as_deref().unwrap_or(WITHOUT_AGENT);
                self.status = Status::Stuck(Stuck::NeedsChange(why.to_owned()));
            }
            return;
        };
        if report.phase == Phase::Finished {
            self.status = reported_status(report);
            return;
        }
        if let Status::Ended(_) = self.status {
            // The runner was killed before it could report its end. Keep the status from its pod or process.
            return;
        }
        if let Some(report_cutoff) = report_cutoff
            && let Some(written_at) = report.clock.written_at
            && written_at < report_cutoff
        {
            self.status = Status::Lost(written_at);
            return;
        }
        self.status = reported_status(report);
    }
}

fn reported_status(report: &Report) -> Status {
    match report.phase {
        Phase::Starting => Status::Waiting(why_not_ready(report)),
        Phase::Ready => Status::Ready,
        Phase::Armed => Status::Armed,
        Phase::Running => Status::Running,
        Phase::Finished => Status::Ended(RunnerEnd {
            // A finished agent always reports its exit code.
            code: report.end.exit_code.unwrap_or(0),
            reason: report.reason.clone(),
            at: report.clock.written_at,
        }),
    }
}

/// What a runner that is still starting is waiting for.
fn why_not_ready(report: &Report) -> Waiting {
    // With `--setup once`, a runner sets only `setup.parts`.
    let awaits_setup = report.setup.is_awaited || report.setup.parts.is_some();
    if awaits_setup {
        return Waiting::Setup;
    }
    match &report.reason {
        Some(reason) => Waiting::Because(reason.clone()),
        // The agent has only just started, and its first report gives no reason yet.
        None => Waiting::NoReport,
    }
}

impl Status {
    /// Makes a status text safe to display. It may come from a container's termination log, which a script can write
    /// to.
    fn clean(&mut self) {
        match self {
            Self::Waiting(Waiting::Because(text) | Waiting::PullingAgain(text))
            | Self::Stuck(Stuck::MayRecover(text) | Stuck::NeedsChange(text)) => {
                *text = clean_text(text);
            }
            Self::Ended(RunnerEnd { reason: Some(reason), .. }) => {
                *reason = first_clean_line(reason)
            }
            _ => {}
        }
    }

    /// The status text of a runner that has not started its test.
    pub fn text_if_not_started(&self) -> String {
        // With `--late skip`, a runner that is too late exits with 0. Show its reason, because the normal text for that
        // exit code, `finished`, would hide that it ran no test.
        if let Self::Ended(end) = self
            && end.meaning() == ExitMeaning::Passed
            && let Some(reason) = &end.reason
        {
            return reason.clone();
        }
        self.to_string()
    }

    /// Whether the runner can start the test at any time, or is running it.
    pub fn is_ready_or_running(&self) -> bool {
        matches!(self, Self::Ready | Self::Armed | Self::Running)
    }

    /// Whether the runner was ended from outside: its process was killed, or its pod or node is gone.
    pub fn is_lost(&self) -> bool {
        match self {
            Self::Lost(_) => true,
            Self::Ended(end) => end.meaning().was_stopped(),
            _ => false,
        }
    }
}

/// The text must read well after one runner's name and after a count: `load-3: finished`, `12 runners: finished`.
impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Waiting(waiting) => waiting.fmt(f),
            Self::Stuck(Stuck::MayRecover(reason) | Stuck::NeedsChange(reason)) => {
                f.write_str(reason)
            }
            Self::Ready => f.write_str("ready"),
            Self::Armed => f.write_str("waiting for the start time"),
            Self::Running => f.write_str("running"),
            Self::Lost(_) => f.write_str("stopped reporting"),
            Self::Unexpected => f.write_str("results ignored: no runner has this name"),
            Self::Ended(end) => end.fmt(f),
        }
    }
}

/// `finished`, or `exit code 107: ReferenceError: x is not defined`
impl fmt::Display for RunnerEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.meaning() == ExitMeaning::Passed {
            return f.write_str("finished");
        }
        write!(f, "exit code {}", self.code)?;
        match self.reason.as_deref() {
            None | Some("") => Ok(()),
            Some(reason) => write!(f, ": {reason}"),
        }
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::InitContainer { name, may_be_stage } => {
                write!(f, "the init container {name} is still running")?;
                if *may_be_stage {
                    write!(f, ": if it runs k6, add --stage warmup={name}")?;
                }
                return Ok(());
            }
            Self::ContainerNotStarted => "container not started yet",
            Self::RunningWithoutReport(AgentSource::Image) => {
                "no report from tminus-agent yet: check that it is the image's entrypoint, and that no `command:` \
                 replaces it. If so, the pod may not reach the API server"
            }
            Self::RunningWithoutReport(AgentSource::Shipped) => {
                "no report from tminus-agent yet: the container's shell may still be busy, or the pod cannot reach \
                 the API server"
            }
            Self::Starting => "starting",
            Self::NoReport => "no report yet",
            Self::Setup => "ready for setup()",
            Self::Because(reason) | Self::PullingAgain(reason) => reason,
        })
    }
}

#[cfg(test)]
mod tests {
    use protocol::StageName;
    use std::assert_matches;

    use super::*;

    /// A runner's status according to its report and its container. `age`: how many seconds ago it wrote the report.
    /// `None` if unknown.
    fn status(phase: Phase, container: Status, age: Option<u64>) -> Status {
        let mut report = Report::new(&StageName::main(), &"a".into());
        report.phase = phase;
        report.clock.written_at = Some(DateTime::UNIX_EPOCH);
        let mut runner = RunnerState::new(&"a".into(), Some(Arc::new(report)), container);
        let report_cutoff =
            age.map(|age| DateTime::UNIX_EPOCH + Duration::from_secs(age) - LOST_AFTER);
        runner.update_status(report_cutoff);
        runner.status
    }

    #[test]
    fn a_container_without_a_report_says_why_if_it_can() {
        for (reason, expected) in [(Some("no such user"), "no such user"), (None, WITHOUT_AGENT)] {
            let reason = reason.map(str::to_owned);
            let ended = Status::Ended(RunnerEnd { code: 0, reason, at: None });
            let mut runner = RunnerState::new(&"a".into(), None, ended);
            runner.update_status(None);
            assert_eq!(runner.status.to_string(), expected);
            assert_matches!(runner.status, Status::Stuck(_));
        }
    }

    #[test]
    fn a_runner_whose_pod_was_taken_away_says_why() {
        for (code, expected) in [
            (exit::INTERRUPTED, "exit code 105: evicted"),
            (exit::SIGKILLED, "exit code 137: evicted"),
            (exit::SCRIPT_THREW, "exit code 107: its own reason"),
        ] {
            let mut report = Report::new(&StageName::main(), &"a".into());
            report.phase = Phase::Finished;
            report.end.exit_code = Some(code);
            report.reason = Some("its own reason".to_owned());
            let gone = Status::Ended(RunnerEnd::killed(None));
            let mut runner = RunnerState::new(&"a".into(), Some(Arc::new(report)), gone);
            runner.removal_reason = Some("evicted".to_owned());
            runner.update_status(None);
            assert_eq!(runner.status.to_string(), expected);
        }
    }

    #[test]
    fn a_killed_container_outranks_its_last_report() {
        let killed = Status::Ended(RunnerEnd::killed(None));
        let status = status(Phase::Running, killed, None);
        assert!(status.is_lost(), "{status:?}");
    }

    #[test]
    fn a_runner_is_lost_after_three_renewals() {
        let runs = || Status::Waiting(Waiting::NoReport);
        assert_eq!(status(Phase::Running, runs(), Some(30)), Status::Running);
        assert!(status(Phase::Running, runs(), Some(31)).is_lost());
        assert_matches!(status(Phase::Finished, runs(), Some(31)), Status::Ended(_));
    }
}
