//! How a run ended.

use std::rc::Rc;

use program::terminal::print_error_line;
use report::StageResult;
use results::{Aftermath, ExitReason, Summary, Verdict, judge_aftermath};

use super::agenda::Agenda;
use super::stage_delivery::{Place, deliver_stage};
use super::suite::Suite;

/// A run whose runners have ended. The caller adds what it knows to `aftermath`, and then delivers it.
pub struct RunEnd {
    /// The results of the stages that ran before the last one. They are delivered.
    pub earlier: Vec<Rc<Summary>>,
    /// The result of the last stage, even if that never started. Its findings include the earlier stages.
    pub last: StageResult,
    pub aftermath: Aftermath,
    /// Set if `last` is the last of several tests in its container. It has then been delivered as such.
    pub(super) suite: Option<Suite>,
    /// Whether something has ended the run early, so that no other stage can start.
    pub was_cut_short: bool,
    /// Whether the last stage precedes the main test, and `--on-failure continue` lets that follow in any case.
    pub(super) is_failure_accepted: bool,
}

impl RunEnd {
    pub fn deliver(mut self, agenda: &Agenda) -> Self {
        if self.suite.is_none() {
            judge_aftermath(&mut self.last.summary, &self.aftermath);
        }
        if self.goes_on() && self.last.summary.verdict().has_failed() {
            print_error_line(
                "--on-failure continue: this command exits with 0, and the one that waits for the main test fails",
            );
        }
        match &mut self.suite {
            Some(suite) => suite.deliver(&self.last.summary, &self.aftermath, &agenda.options),
            None => deliver_stage(&mut self.last, Place::Last { earlier: &self.earlier }, agenda),
        }
        self
    }

    pub fn verdict(&self) -> Verdict {
        let of_suite = self.suite.as_ref().and_then(|suite| suite.verdict);
        of_suite.unwrap_or(self.last.summary.verdict())
    }

    /// False if a later command may still have to write the result.
    pub fn is_saved(&self) -> bool {
        self.verdict().reason() != ExitReason::NotSaved
    }

    /// The command that starts the main test gives the run's verdict. A shell with `-e` must get there.
    pub fn exit_reason(&self) -> ExitReason {
        // The next command cannot know of a result that this one has lost.
        let is_last_saved = self.last.summary.verdict().reason() != ExitReason::NotSaved;
        if self.goes_on() && is_last_saved {
            ExitReason::Passed
        } else {
            self.verdict().reason()
        }
    }

    /// Whether another command is to start the main test.
    fn goes_on(&self) -> bool {
        self.is_failure_accepted && !self.was_cut_short
    }
}
