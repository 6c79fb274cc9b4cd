//! What the user must know before any load is generated.
//!
//! In: what the ready runners report about their script and settings. Out: warnings, or a refusal to start.

mod earlier_settings;
pub mod memory_notes;
mod repeated_numbers;
mod same_test;
mod service_links;
mod settings_check;
mod split_warnings;

use std::sync::Once;

use model::{Error, RunnerState, StageKind};
use program::warn_once;
use protocol::Format;

use crate::start::interleave;
use crate::start::start_decision::Decision;
use crate::{Backend, Event, StageRun};
use service_links::note_on_service_links;

impl<P: Backend> StageRun<'_, P> {
    /// Fails if the stage must not start, and warns of what may surprise the user. The closer `decision` is to the start,
    /// the more can be checked.
    pub(crate) fn check_before_start(
        &self,
        decision: Decision,
        has_read_messages: bool,
    ) -> Result<(), Error> {
        check_formats(&self.outcome.runners)?;
        if has_read_messages {
            same_test::check(&self.outcome)?;
        }
        match decision {
            Decision::GiveUp(_) => Ok(()),
            // Warnings wait for the quorum, so that each names all of its runners.
            Decision::WaitForRunners | Decision::TimeOut => self.check_settings(),
            Decision::WaitForSetupTime | Decision::RunSetup => self.check_test(),
            Decision::WaitForMessages | Decision::Publish => {
                self.check_test()?;
                self.ask_supervisor()
            }
        }
    }

    /// Checks the settings and the script, once enough runners have read them.
    fn check_test(&self) -> Result<(), Error> {
        let outcome = &self.outcome;
        self.check_settings()?;
        settings_check::check_thresholds(&outcome.runners)?;
        settings_check::check_requirements(outcome, &self.start.requirements)?;
        repeated_numbers::warnings(outcome)
            .into_iter()
            .chain(split_warnings::warnings(outcome))
            .chain(same_test::warning(outcome))
            .for_each(warn_once);
        Ok(())
    }

    /// Fails if a runner would not apply the settings.
    fn check_settings(&self) -> Result<(), Error> {
        let outcome = &self.outcome;
        if let Some(settings) = &self.run.settings.for_runners
            && let Some(handed) = &self.published.settings
        {
            earlier_settings::check(&outcome.kind.settings(settings), handed)?;
        }
        if let Some(skipped) = self.start.requirements.skip_first {
            settings_check::check_cut(&outcome.runners, outcome.kind, skipped)?;
        }
        Ok(())
    }

    fn ask_supervisor(&self) -> Result<(), Error> {
        match &self.run.settings.caller.supervisor {
            Some(supervisor) => supervisor.check_runners(&self.outcome),
            None => Ok(()),
        }
    }

    /// Says what the user must know about the runners, once it is certain which of them start.
    pub(crate) fn warn_after_publishing(&mut self) {
        self.warn_of_runners();
        self.warn_of_memory();
    }

    fn warn_of_runners(&mut self) {
        if let Some(note) = note_on_service_links(&self.outcome.runners) {
            // All stages have the same pods.
            static SAID: Once = Once::new();
            SAID.call_once(|| self.say(note));
        }
        if let Some(run) = self
            .outcome
            .kind
            .added_run(self.run.settings.caller.ends_after_k6)
            && self
                .outcome
                .runners
                .iter()
                .any(|runner| self.run.backend.has_hidden_script(runner))
        {
            warn_once(run.warning_of_later_steps());
        }
        if self.outcome.kind == StageKind::AddedWarmUp {
            for note in settings_check::warnings_of_warm_up(&self.outcome.runners) {
                warn_once(note);
            }
        }
        if !self.run.settings.options.no_interleave
            && let Some(note) = interleave::note_on_bursts(&self.outcome.runners)
        {
            warn_once(note);
        }
    }

    fn warn_of_memory(&mut self) {
        if self.run.settings.options.start_only {
            return;
        }
        for warning in memory_notes::warnings_of_kept_samples(&self.outcome.runners) {
            warn_once(warning);
        }
        if let Some(note) =
            memory_notes::note_on_missing_summaries(&self.outcome.runners, self.start.wait_for)
            && self.outcome.is_main_test()
        {
            self.tell(Event::Routine(&note));
        }
    }
}

/// Fails if an agent has another format, even if `--min-runners` could spare it.
fn check_formats(runners: &[RunnerState]) -> Result<(), Error> {
    for runner in runners {
        if let Some(report) = &runner.report
            && report.format != Format::CURRENT
        {
            let cure = report.reason.as_deref().unwrap_or_default();
            return Err(Error::Usage(format!("{} {cure}", runner.name)));
        }
    }
    Ok(())
}
