//! A pod, and the script that starts one agent after another in it.

use std::time::Duration;

use model::{AfterK6, NextK6, RunnerEnd, RunnerState, Status, Waiting};
use protocol::{RunnerName, exit};

use super::history::{EntrypointScript, Fault, Life};
use super::modelled_agent::ModelledAgent;
use super::modelled_test::Test;

const MAX_K6_START_DELAY: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub struct Pod {
    pub name: RunnerName,
    pub index: usize,
    pub life: Life,
    /// Before this time, it has no agent.
    pub starts_at: Duration,
    pub is_removed: bool,
    pub exit_code: Option<u8>,
    pub is_replaced: bool,
    /// None if the agent is the container's main process.
    script: Option<EntrypointScript>,
    begun_tests: usize,
    /// Whether a fault has hit the pod, and not only one of its agents.
    is_dead: bool,
}

impl Pod {
    pub fn new(name: String, index: usize, life: Life, script: Option<EntrypointScript>) -> Self {
        let name = RunnerName::new(name);
        Self {
            name,
            index,
            life,
            script,
            starts_at: Duration::ZERO,
            is_removed: false,
            exit_code: None,
            is_replaced: false,
            begun_tests: 0,
            is_dead: false,
        }
    }

    pub fn has_ended(&self) -> bool {
        self.is_dead || self.exit_code.is_some()
    }

    pub fn has_failed_by_itself(&self) -> bool {
        !self.is_removed && self.exit_code.is_some_and(|code| code > 0)
    }

    pub fn step(&mut self, now: Duration, tests: &mut [Test], can_reach_store: bool) {
        if self.has_ended() || now < self.starts_at {
            return;
        }
        if self.begun_tests == 0 {
            self.begin_test(self.life, tests);
        }
        self.suffer(now);
        let test = &mut tests[self.begun_tests - 1];
        let agent = test
            .agents
            .iter_mut()
            .find(|agent| agent.name == self.name)
            .unwrap();
        if self.is_dead {
            return agent.end_load(now);
        }
        agent.step(now, &test.delivered, can_reach_store);
        let (Some(script), Some(returned)) = (self.script, agent.returned) else {
            return;
        };
        if returned.code != 0 && script.ends_at_failure {
            self.exit_code = Some(returned.code);
        } else if now < returned.at + script.pause {
            // The commands after k6 are running.
        } else if self.begun_tests == script.tests {
            self.exit_code = Some(u8::from(script.fails_at_end));
        } else {
            let fault = self
                .life
                .fault
                .filter(|(fault, at)| *at > now || *fault == Fault::CutOff);
            self.begin_test(Life { ready_at: now + MAX_K6_START_DELAY, fault, ..self.life }, tests);
        }
    }

    fn begin_test(&mut self, life: Life, tests: &mut [Test]) {
        let test = &mut tests[self.begun_tests];
        test.agents.push(ModelledAgent::new(
            &test.stage,
            self.name.clone(),
            self.index,
            life,
            self.script,
        ));
        self.begun_tests += 1;
    }

    fn suffer(&mut self, now: Duration) {
        let Some((fault, at)) = self.life.fault.filter(|(_fault, at)| *at <= now) else {
            return;
        };
        self.is_removed = matches!(fault, Fault::Evicted(_));
        let is_killed = match fault {
            Fault::Evicted(grace) => now >= at + Duration::from_secs(grace),
            _ => fault == Fault::Killed,
        };
        self.exit_code = is_killed.then_some(exit::SIGKILLED);
        self.is_dead = is_killed || fault == Fault::Silent;
    }

    /// `tests`: the one that is asked for, and those after it.
    pub fn as_runner(&self, tests: &[Test]) -> RunnerState {
        let report_in = |test: &Test| {
            test.agents
                .iter()
                .find(|agent| agent.name == self.name)?
                .stored
                .clone()
        };
        let report = report_in(&tests[0]);
        let may_have_started = report
            .as_ref()
            .is_some_and(|report| report.phase >= protocol::Phase::Armed);
        let status = if self.exit_code.is_some() || (self.is_removed && !may_have_started) {
            Status::Ended(RunnerEnd::killed(None))
        } else {
            Status::Waiting(Waiting::NoReport)
        };
        RunnerState {
            was_removed: self.is_removed,
            next_k6: tests
                .get(1)
                .and_then(report_in)
                .map(|report| NextK6::from_report(&report)),
            ..RunnerState::new(&self.name, report, status)
        }
    }

    pub fn after_k6(&self, runner: &RunnerState) -> Option<AfterK6> {
        self.script?;
        runner.report.as_ref()?.end.exit_code?;
        match self.exit_code {
            Some(code) => runner.after_container_end(RunnerEnd { code, reason: None, at: None }),
            None => Some(AfterK6::StillRunning("k6".to_owned())),
        }
    }
}
