//! Has the runners run setup(). Its data, such as a token, may expire, so it waits for the quorum, and with `--at` until
//! shortly before the start.

use std::time::Duration;

use chrono::{DateTime, SecondsFormat, SubsecRound, TimeDelta, Utc};
use model::{Error, RunnerState, Status, Waiting};
use protocol::Message;
use tracing::info;

use crate::start::start_decision::TIME_AROUND_SETUP;
use crate::start::start_time::MIN_LEAD;
use crate::{Backend, StageRun, setup_turns};

impl<P: Backend> StageRun<'_, P> {
    /// Sends the next messages that the runners need for setup(). Call this after each poll until they have run it.
    pub(super) async fn run_setup(&mut self) -> Result<(), Error> {
        if !self.published.set_up_now {
            self.publish(Message::SetUpNow).await?;
        }
        let runners = &self.outcome.runners;
        // With `--setup once`, announce which runner runs setup(), and later where the others find its data.
        if let Some(message) = setup_turns::next_message_for_setup_once(runners, &self.published) {
            info!(?message);
            self.publish(message).await?;
        }
        Ok(())
    }

    pub(super) fn is_too_early_for_setup(&self) -> bool {
        let Some(setup_at) = self.setup_at() else {
            return false;
        };
        // If the runners' time is not known yet, their next reports show it.
        !self.published.set_up_now && self.now_for_runners().is_none_or(|now| now < setup_at)
    }

    pub(super) fn show_setup_time(&mut self) {
        let (Some(setup_at), Some(now)) = (self.setup_at(), self.now_for_runners()) else {
            return;
        };
        let time = setup_at.to_rfc3339_opts(SecondsFormat::Secs, true);
        let minutes = (setup_at - now).num_minutes() + 1;
        let line = format!(
            "setup() runs within {minutes} min, at {time}, to allow for its setupTimeout: keep tminus running"
        );
        // The line changes only once a minute.
        let log_every = Duration::ZERO;
        self.show_progress(&line, log_every);
    }

    /// None if setup() runs as soon as enough runners are ready.
    fn setup_at(&self) -> Option<DateTime<Utc>> {
        let lead = self.run.settings.options.lead.max(MIN_LEAD);
        Some(time_for_setup(&self.outcome.runners, self.start.at?, lead))
    }
}

/// The last moment from which even the slowest setup() ends in time.
fn time_for_setup(
    runners: &[RunnerState],
    start_at: DateTime<Utc>,
    lead: Duration,
) -> DateTime<Utc> {
    let longest = runners
        .iter()
        .filter(|runner| runner.status == Status::Waiting(Waiting::Setup))
        .filter_map(|runner| runner.report.as_ref()?.setup.timeout)
        .max()
        .unwrap_or_default();
    let needed = longest
        .saturating_add(lead)
        .saturating_add(TIME_AROUND_SETUP);
    let needed = TimeDelta::from_std(needed).unwrap_or(TimeDelta::MAX);
    let setup_at = start_at
        .checked_sub_signed(needed)
        .unwrap_or(DateTime::UNIX_EPOCH);
    setup_at.trunc_subsecs(0)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use protocol::{Report, StageName};

    use super::*;

    #[test]
    fn the_longest_timeout_decides_when_setup_runs() {
        let runner = |timeout: Option<u64>| {
            let mut report = Report::new(&StageName::main(), &"a".into());
            report.setup.timeout = timeout.map(Duration::from_secs);
            RunnerState::new(&"a".into(), Some(Arc::new(report)), Status::Waiting(Waiting::Setup))
        };
        let start_at = DateTime::UNIX_EPOCH + Duration::from_secs(1000);
        for (timeouts, expected) in [([Some(3), Some(60)], 930), ([Some(3), Some(u64::MAX)], 0)] {
            let setup_at = time_for_setup(&timeouts.map(runner), start_at, Duration::from_secs(5));
            assert_eq!(setup_at.timestamp(), expected, "{timeouts:?}");
        }
    }
}
