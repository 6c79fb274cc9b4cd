//! As much of an agent as the coordinator can see: it reads messages, and writes reports. What its `k6` returns is
//! the real agent's decision.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use chrono::{DateTime, Utc};
use model::fixtures;
use protocol::{
    EndedK6, K6Return, LatePolicy, Phase, Published, RENEW_INTERVAL, Report, RunnerName, StageName,
    Start, StartPlan, exit, report_interval_during_load,
};

use super::history::{EntrypointScript, Fault, Life};

/// It only reports this. A setup() that takes longer models a k6 that hangs.
pub const SETUP_TIMEOUT: Duration = Duration::from_mins(1);
const RESTART_TAKES: Duration = Duration::from_secs(2);
const DEADLINE: Duration = Duration::from_secs(200);
const LAST_REPORT_TIMEOUT: Duration = Duration::from_mins(2);

static PACKED_RESULT: LazyLock<Option<String>> = LazyLock::new(|| {
    let finished = fixtures::finished("a", 0, serde_json::json!({}));
    finished.measured()?.result.clone()
});

static RESULT_WITH_FAILED_THRESHOLD: LazyLock<Option<String>> = LazyLock::new(|| {
    let metrics =
        serde_json::json!({"errors": {"count": 9, "rate": 3, "thresholds": {"count<1": true}}});
    fixtures::finished("a", exit::THRESHOLDS, metrics)
        .measured()?
        .result
        .clone()
});

/// What `k6` has returned to a script.
#[derive(Debug, Clone, Copy)]
pub struct Returned {
    pub code: u8,
    pub at: Duration,
    pub knew_of_abort: bool,
    /// How long it had waited without a message.
    /// The same if the whole run was aborted, and otherwise zero.
    pub silence_after_abort: Duration,
}

#[derive(Clone)]
pub struct ModelledAgent {
    pub index: usize,
    pub returned: Option<Returned>,
    misses_threshold: bool,
    /// The messages that it has read.
    seen: Published,
    finished_at: Duration,
    /// Since when it has waited for the verdict without a message.
    waits_since: Option<Duration>,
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
    fixtures::start_at() + now
}

impl ModelledAgent {
    pub fn new(
        stage: &StageName,
        name: RunnerName,
        index: usize,
        life: Life,
        script: Option<EntrypointScript>,
    ) -> Self {
        let failing_test = script.and_then(|script| script.failing_test);
        let mut report = Report::new(stage, &name);
        report.process.is_main_process = script.is_none();
        Self {
            index,
            returned: None,
            misses_threshold: index == 0 && failing_test == Some(stage.test_number()),
            seen: Published::default(),
            finished_at: Duration::ZERO,
            waits_since: None,
            life,
            report,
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

    pub fn is_cut_off(&self) -> bool {
        self.fault == Some(Fault::CutOff)
    }

    /// Whether it has made load that misses a threshold, and its last report has reached the store.
    pub fn has_reported_missed_threshold(&self) -> bool {
        let stored_phase = self.stored.as_ref().map(|report| report.phase);
        self.misses_threshold
            && self.load_began_at.is_some()
            && stored_phase == Some(Phase::Finished)
    }

    pub fn step(&mut self, now: Duration, delivered: &Published, is_store_there: bool) {
        if self.returned.is_some() {
            return;
        }
        if let Some((fault, at)) = self.life.fault
            && at <= now
            && self.fault.is_none()
        {
            self.suffer(fault, now);
        }
        let can_reach_store = is_store_there && !self.is_cut_off();
        if can_reach_store && self.seen != *delivered {
            self.seen.clone_from(delivered);
            self.waits_since = None;
        }
        let messages = &self.seen.clone();
        let refusal = messages
            .further_tests
            .and(messages.refusal_of_test(self.report.stage.test_number()));
        if messages.max_wait.is_some() && !self.has_seen_max_wait {
            self.has_seen_max_wait = true;
            self.has_news |= self.report.phase != Phase::Finished;
        }
        match (self.report.phase, &messages.plan) {
            (Phase::Finished, _) => self.returned = self.wait_for_return(now),
            _ if messages.abort.is_some() => self.finish(exit::ABORTED, now),
            (_, None) if now > self.life.ready_at + DEADLINE => self.finish(exit::NO_PLAN, now),
            (Phase::Starting, _) if now < self.life.ready_at => {}
            (Phase::Starting, None) if refusal.is_some() => {
                self.report.end.refusal = refusal;
                self.finish(exit::ALREADY_STARTED, now);
            }
            (Phase::Starting, Some(_))
                if messages.is_load_over() || now > self.life.ready_at + DEADLINE =>
            {
                self.finish(exit::LATE, now)
            }
            (_, Some(plan)) if plan.left_out.contains(&self.name) => self.finish(exit::LATE, now),
            (Phase::Starting, _) => self.get_ready(now, messages),
            (Phase::Ready | Phase::Armed, Some(plan)) => self.wait_for_start(now, plan, messages),
            (Phase::Running, _) => self.make_load(now, messages),
            (Phase::Ready | Phase::Armed, None) => {}
        }
        if can_reach_store && (self.has_news || self.must_renew(now, messages)) {
            self.report.clock.written_at = Some(self.clock(now));
            self.stored = Some(Arc::new(self.report.clone()));
            self.stored_at = now;
            self.was_ready |= self.report.phase == Phase::Ready;
            self.has_news = false;
        }
    }

    fn ended_k6(&self) -> EndedK6 {
        EndedK6 {
            own_code: self.report.end.exit_code.unwrap(),
            is_behind_script: !self.report.process.is_main_process,
            has_sent_result: self
                .stored
                .as_ref()
                .is_some_and(|report| report.numbers.result().is_some()),
            ..EndedK6::default()
        }
    }

    fn wait_for_return(&mut self, now: Duration) -> Option<Returned> {
        if self.has_news && now < self.finished_at + LAST_REPORT_TIMEOUT {
            return None;
        }
        let silence = now - *self.waits_since.get_or_insert(now);
        let code = match self.ended_k6().k6_return(&self.seen) {
            K6Return::Now(code) => code,
            K6Return::AfterSilence { code, patience } => (silence >= patience).then_some(code)?,
        };
        let silence_after_abort = if self.seen.is_run_aborted { silence } else { Duration::ZERO };
        Some(Returned {
            code,
            at: now,
            knew_of_abort: self.seen.abort.is_some(),
            silence_after_abort,
        })
    }

    fn clock(&self, now: Duration) -> DateTime<Utc> {
        true_time(now) + self.life.clock_ahead
    }

    fn suffer(&mut self, fault: Fault, now: Duration) {
        self.fault = Some(fault);
        if !matches!(fault, Fault::Fails | Fault::Restarted) || self.report.phase == Phase::Finished
        {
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
            self.report.numbers.drop_result();
        } else {
            self.life.ready_at = self.life.ready_at.max(now + RESTART_TAKES);
            self.setup_began_at = None;
            self.report = Report {
                process: self.report.process.clone(),
                ..Report::new(&self.report.stage, &self.name)
            };
            self.has_news = true;
        }
    }

    fn get_ready(&mut self, now: Duration, messages: &Published) {
        if self.life.has_setup {
            self.has_news |= !self.report.setup.is_awaited;
            self.report.setup.is_awaited = true;
            self.report.setup.timeout = Some(SETUP_TIMEOUT);
            if !messages.set_up_now
                || now < *self.setup_began_at.get_or_insert(now) + self.life.setup_takes
            {
                return;
            }
            self.report.setup.is_awaited = false;
        }
        self.report.script.max_duration =
            Some(humantime::format_duration(self.life.load_takes).to_string());
        self.set_phase(Phase::Ready);
    }

    fn wait_for_start(&mut self, now: Duration, plan: &StartPlan, messages: &Published) {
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
        let began_at = self.load_began_at.unwrap();
        if now < began_at + self.life.load_takes {
            return;
        }
        self.end_load(now);
        self.has_made_whole_load = true;
        if self.life.has_setup && !messages.tear_down && now < began_at + DEADLINE {
            self.has_news |= !self.report.end.awaits_teardown;
            self.report.end.awaits_teardown = true;
        } else if self.misses_threshold {
            self.finish(exit::THRESHOLDS, now);
        } else {
            self.finish(0, now);
        }
    }

    pub fn end_load(&mut self, now: Duration) {
        if self.load_began_at.is_some() {
            self.load_ended_at.get_or_insert(now);
        }
    }

    fn finish(&mut self, code: u8, now: Duration) {
        self.end_load(now);
        if self.load_began_at.is_some() && self.fault != Some(Fault::LosesResult) {
            let result = if self.misses_threshold {
                &RESULT_WITH_FAILED_THRESHOLD
            } else {
                &PACKED_RESULT
            };
            fixtures::measured_in(&mut self.report)
                .result
                .clone_from(result);
        }
        self.report.end.awaits_teardown = false;
        self.report.end.exit_code = Some(code);
        self.finished_at = now;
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
            _ => RENEW_INTERVAL,
        };
        now >= self.stored_at + interval
    }
}
