//! What happens to a runner whose clock disagrees with those of the others, whenever it arrives.

use chrono::TimeDelta;
use model::{Error, RunnerState, Status, Stuck};
use program::units::ahead_or_behind;
use protocol::{Message, Published, WrongClock};

use crate::{Backend, StageRun};

impl<P: Backend> StageRun<'_, P> {
    /// Records in a runner that its clock is wrong, if it is. One that has not started then does not count as ready,
    /// and is not waited for.
    pub fn mark_wrong_clock(&self, runner: &mut RunnerState, published: &Published) {
        let announced = published.wrong_clock_of(&runner.name);
        runner.clock_ahead = announced
            .map(WrongClock::ahead)
            .or_else(|| self.time.contradiction_of_latecomer(runner));
        if runner.reported_start().is_some() {
            return;
        }

        let is_past_start = self
            .since_start()
            .is_some_and(|time| time > TimeDelta::zero());
        let should_not_wait = match runner.status {
            Status::Ready => true,
            // With a right clock, it would have started by now.
            Status::Armed => is_past_start || runner.clock_ahead.is_some(),
            _ => false,
        };
        if should_not_wait
            && let Some(ahead) = runner.clock_ahead.or(self.time.contradiction(&runner.name))
        {
            runner.status = Status::Stuck(Stuck::MayRecover(clock_text(ahead)));
        } else if let Status::Ended(end) = &mut runner.status
            && let Some(ahead) = runner.clock_ahead
        {
            // The runner itself may believe that it was an hour late.
            end.reason = Some(clock_text(ahead));
        }
    }

    /// Tells the latecomers with wrong clocks not to start. That is stored, so a later scheduler knows it too.
    pub async fn announce_wrong_clocks(&mut self) -> Result<(), Error> {
        let unannounced: Vec<_> = self
            .outcome
            .runners
            .iter()
            .filter(|runner| self.published.wrong_clock_of(&runner.name).is_none())
            .filter_map(|runner| {
                let milliseconds_ahead = runner.clock_ahead?.num_milliseconds();
                Some(WrongClock { runner: runner.name.clone(), milliseconds_ahead })
            })
            .collect();
        for clock in unannounced {
            let number = self.published.wrong_clocks.len();
            self.publish(Message::WrongClock { number, clock }).await?;
        }
        Ok(())
    }
}

/// `its clock is 7m0s ahead, compared with the others`
fn clock_text(ahead: TimeDelta) -> String {
    // The difference is accurate only to some tenths of a second.
    let difference = ahead_or_behind(ahead.as_seconds_f64().round());
    // A report that is held up looks the same as one from a clock that is behind.
    let other_cause = if ahead < TimeDelta::zero() {
        ", or its reports are late"
    } else {
        ""
    };
    format!("its clock is {difference}, compared with the others{other_cause}")
}
