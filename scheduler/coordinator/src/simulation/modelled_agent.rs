//! As much of an agent as the coordinator can see: it reads messages, and writes reports.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use chrono::{DateTime, Utc};
use model::{Runner, RunnerEnd, Status, Waiting, samples};
use protocol::{
    LatePolicy, Phase, Plan, Published, RENEW_EVERY, Report, RunnerName, StageName, Start, exit,
    report_interval_during_load,
};

use super::history::{Fault, Life};

const SETUP_TAKES: Duration = Duration::from_millis(500);
const RESTART_TAKES: Duration = Duration::from_secs(2);

static PACKED_RESULT: LazyLock<Option<String>> = LazyLock::new(|| {
    let finished = samples::finished("a", 0, serde_json::json!({}));
    finished.report?.result.clone()
});

#[derive(Clone)]
pub struct Agent {
    pub life: Life,
    pub name: RunnerName,
    /// Whether a report has ever said that it is ready.
    pub was_ready: bool,
    pub load_began_at: Option<Duration>,
    pub load_ended_at: Option<Duration>,
    pub has_made_whole_load: bool,
    /// The last report that has reached the store.
    pub stored: Option<Arc<Report>>,
    stored_at: Duration,
    report: Report,
    has_news: bool,
    has_seen_max_wait: bool,
    setup_began_at: Option<Duration>,
    /// The fault that has hit it.
    fault: Option<Fault>,
}

/// What a right clock shows at this time of a history. This machine's clock is far from that.
pub fn true_time(now: Duration) -> DateTime<Utc> {
    samples::start_at() + now
}

impl Agent {
    pub fn new(name: RunnerName, life: Life) -> Self {
        Self {
            life,
            report: Report::new(&StageName::main(), &name),
            name,
            was_ready: false,
            load_began_at: None,
            load_ended_at: None,
            has_made_whole_load: false,
            stored: None,
            stored_at: Duration::ZERO,
            has_news: true,
            has_seen_max_wait: false,
            setup_began_at: None,
            fault: None,
        }
    }

    pub fn as_runner(&self) -> Runner {
        let status_of_pod = match self.fault {
            Some(Fault::Killed) => Status::Ended(RunnerEnd::killed(None)),
            _ => Status::Waiting(Waiting::NoReport),
        };
        Runner::new(&self.name, self.stored.clone(), status_of_pod)
    }

    /// `messages`: those that it could read so far.
    pub fn step(&mut self, now: Duration, messages: &Published, can_reach_store: bool) {
        if let Some((fault, at)) = self.life.fault
            && at <= now
            && self.fault.is_none()
        {
            self.suffer(fault, now);
        }
        if matches!(self.fault, Some(Fault::Killed | Fault::Silent)) {
            return;
        }
        if messages.max_wait.is_some() && !self.has_seen_max_wait {
            self.has_seen_max_wait = true;
            self.has_news |= self.report.phase != Phase::Finished;
        }
        match (self.report.phase, &messages.plan) {
            (Phase::Finished, _) => {}
            _ if messages.abort.is_some() => self.finish(exit::ABORTED, now),
            (Phase::Starting, _) => self.get_ready(now, messages),
            (Phase::Ready | Phase::Armed, Some(plan)) => self.wait_for_start(now, plan, messages),
            (Phase::Running, _) => self.make_load(now, messages),
            (Phase::Ready | Phase::Armed, None) => {}
        }
        if can_reach_store && (self.has_news || self.must_renew(now, messages)) {
            self.report.written_at = Some(self.clock(now));
            self.stored = Some(Arc::new(self.report.clone()));
            self.stored_at = now;
            self.was_ready |= self.report.phase == Phase::Ready;
            self.has_news = false;
        }
    }

    fn clock(&self, now: Duration) -> DateTime<Utc> {
        true_time(now) + self.life.clock_ahead
    }

    fn suffer(&mut self, fault: Fault, now: Duration) {
        self.fault = Some(fault);
        if fault == Fault::LosesResult || self.report.phase == Phase::Finished {
            return;
        }
        self.end_load(now);
        if fault == Fault::Fails {
            self.finish(exit::SCRIPT_THREW, now);
        }
        if fault != Fault::Restarted {
            return;
        }
        if self.load_began_at.is_some() {
            self.finish(exit::ALREADY_STARTED, now);
            self.report.result = None;
        } else {
            self.life.ready_at = self.life.ready_at.max(now + RESTART_TAKES);
            self.setup_began_at = None;
            self.report = Report::new(&StageName::main(), &self.name);
            self.has_news = true;
        }
    }

    fn get_ready(&mut self, now: Duration, messages: &Published) {
        if now < self.life.ready_at {
            return;
        }
        if self.life.has_setup {
            self.has_news |= !self.report.awaits_setup;
            self.report.awaits_setup = true;
            if !messages.set_up_now || now < *self.setup_began_at.get_or_insert(now) + SETUP_TAKES {
                return;
            }
            self.report.awaits_setup = false;
        }
        self.report.max_duration =
            Some(humantime::format_duration(self.life.load_takes).to_string());
        self.set_phase(Phase::Ready);
    }

    fn wait_for_start(&mut self, now: Duration, plan: &Plan, messages: &Published) {
        let has_wrong_clock =
            plan.wrong_clocks.contains(&self.name) || messages.wrong_clock_of(&self.name).is_some();
        let Ok(delay) = (self.clock(now) - plan.start_at).to_std() else {
            return self.stay_armed(now, has_wrong_clock, messages);
        };
        let is_late = delay > plan.late_tolerance;
        match plan.late {
            _ if has_wrong_clock => self.finish(exit::CLOCK, now),
            _ if messages.is_over || messages.tear_down => self.finish(exit::LATE, now),
            LatePolicy::Refuse if is_late => self.finish(exit::LATE, now),
            LatePolicy::Skip if is_late => self.finish(0, now),
            _ => {
                self.load_began_at = Some(now);
                self.report.start = Some(Start { at: self.clock(now), ..Start::default() });
                self.set_phase(Phase::Running);
            }
        }
    }

    fn stay_armed(&mut self, now: Duration, has_wrong_clock: bool, messages: &Published) {
        if has_wrong_clock {
            self.finish(exit::CLOCK, now);
        } else if messages.is_over {
            self.finish(exit::LATE, now);
        } else {
            self.set_phase(Phase::Armed);
        }
    }

    fn make_load(&mut self, now: Duration, messages: &Published) {
        let began_at = self.load_began_at.expect("it is running");
        if now < began_at + self.life.load_takes {
            return;
        }
        self.end_load(now);
        self.has_made_whole_load = true;
        if self.life.has_setup && !messages.tear_down {
            self.has_news |= !self.report.awaits_teardown;
            self.report.awaits_teardown = true;
        } else {
            self.finish(0, now);
        }
    }

    fn end_load(&mut self, now: Duration) {
        if self.load_began_at.is_some() {
            self.load_ended_at.get_or_insert(now);
        }
    }

    fn finish(&mut self, code: u8, now: Duration) {
        self.end_load(now);
        if self.load_began_at.is_some() && self.fault != Some(Fault::LosesResult) {
            self.report.result.clone_from(&PACKED_RESULT);
        }
        self.report.awaits_teardown = false;
        self.report.exit_code = Some(code);
        self.set_phase(Phase::Finished);
    }

    fn set_phase(&mut self, phase: Phase) {
        self.has_news |= self.report.phase != phase;
        self.report.phase = phase;
    }

    fn must_renew(&self, now: Duration, messages: &Published) -> bool {
        let interval = match (self.report.phase, &messages.plan) {
            (Phase::Finished, _) => return false,
            (Phase::Running, Some(plan)) => report_interval_during_load(plan),
            _ => RENEW_EVERY,
        };
        now >= self.stored_at + interval
    }
}
