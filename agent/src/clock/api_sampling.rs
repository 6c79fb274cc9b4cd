//! Takes samples of the named server's time: connects to it, asks at the right moments, and connects again.

use std::time::Duration;

use protocol::store::jitter::with_jitter_from;
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use super::api_progress::Progress;
use super::api_request::NoSample;
use super::api_server::Client;
use super::common_time::CommonTime;
use super::host::Host;
use super::measurement::BothClocks;
use super::ticks::{Sample, Tick};

/// A server that refuses the request will most likely go on doing so.
const MAX_REFUSALS_IN_ROW: usize = 3;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_secs(2);
const RETRY_DELAY_AFTER_REFUSAL: Duration = Duration::from_millis(250);

impl<H: Host> Client<H> {
    /// Takes a `step`, and begins it again on a new connection if one breaks. None if no attempt is left.
    pub(super) async fn on_some_connection<T, F>(
        &self,
        step: impl Fn(H::ApiConnection) -> F,
    ) -> Option<T>
    where
        F: Future<Output = Result<T, NoSample>>,
    {
        loop {
            let failure = match step(self.connect().await?).await {
                Ok(value) => return Some(value),
                Err(failure) => failure,
            };
            if !self.wait_to_reconnect(failure).await {
                return None;
            }
        }
    }

    /// Returns a connection to the named server, after its first sample.
    pub(super) async fn connect(&self) -> Option<H::ApiConnection> {
        while self.state.borrow().may_ask(1) {
            let failure = match self.try_to_connect().await {
                Ok(connection) => return Some(connection),
                Err(failure) => failure,
            };
            if !self.wait_to_reconnect(failure).await {
                break;
            }
        }
        None
    }

    async fn try_to_connect(&self) -> Result<H::ApiConnection, NoSample> {
        let connection = self.host.connect_to_api_server()?;
        let sample = self.ask(&connection).await?;
        self.spend_samples(1);
        self.change_time(|time, now| time.take_in_first_of_connection(sample, now));
        Ok(connection)
    }

    /// Returns false at once if no attempt is left.
    async fn wait_to_reconnect(&self, failure: NoSample) -> bool {
        debug!("API server's time: {failure}");
        let pause = match failure {
            NoSample::OtherServer => Duration::ZERO,
            NoSample::Refused(_) => RETRY_DELAY_AFTER_REFUSAL,
            NoSample::Away(_) | NoSample::Busy | NoSample::Other(_) => {
                with_jitter_from(RETRY_DELAY, &mut self.host.random()) + self.random_wait_for_turn()
            }
        };
        let refusals_in_row = self.state.borrow().refusals_in_row
            + usize::from(matches!(failure, NoSample::Refused(_)));
        let is_allowed =
            self.state.borrow().reconnects_left > 0 && refusals_in_row < MAX_REFUSALS_IN_ROW;
        self.state.send_modify(|state| {
            if matches!(failure, NoSample::Away(_)) {
                state.turn = Some(Instant::now() + pause);
            }
            state.refusals_in_row = refusals_in_row;
            state.reconnects_left = state.reconnects_left.saturating_sub(1);
            state.last_failure = Some(failure);
        });
        if is_allowed {
            sleep(pause).await;
        }
        is_allowed
    }

    /// If the connection breaks, the samples from before still count.
    pub(super) async fn ask_at(
        &self,
        connection: &H::ApiConnection,
        tick: &Tick,
    ) -> Result<(), NoSample> {
        // Other connections may ask at the same tick, so these are set aside at once.
        self.spend_samples(tick.aims.len());
        let mut samples = Vec::new();
        let asked = self.ask_until_tick(connection, tick, &mut samples).await;
        let unused = tick.aims.len() - samples.len();
        self.state.send_modify(|state| state.samples_left += unused);
        debug!(?samples, ?asked, "API server's time");
        self.change_time(|time, now| time.take_in(&samples, now));
        asked
    }

    async fn ask_until_tick(
        &self,
        connection: &H::ApiConnection,
        tick: &Tick,
        samples: &mut Vec<Sample>,
    ) -> Result<(), NoSample> {
        for (position, aim) in tick.aims.iter().enumerate() {
            if let Ok(time_left) = (*aim - self.raw_now()).to_std() {
                sleep(time_left).await;
            }
            let next_aim = tick.aims.get(position + 1);
            let is_overtaken = next_aim.is_some_and(|next| *next <= self.raw_now());
            if is_overtaken {
                continue;
            }
            let sample = self.ask(connection).await?;
            samples.push(sample);
            if sample.date >= tick.date {
                break;
            }
        }
        Ok(())
    }

    pub(super) async fn ask(&self, connection: &H::ApiConnection) -> Result<Sample, NoSample> {
        let sent_at = self.raw_now();
        let answer = timeout(REQUEST_TIMEOUT, self.host.ask_api_server(connection))
            .await
            .map_err(|_elapsed| NoSample::Other("the API server is too slow".to_owned()))??;
        let received_at = self.raw_now();
        self.state.send_modify(|state| state.refusals_in_row = 0);
        if answer.name != self.server.server_name {
            return Err(NoSample::OtherServer);
        }
        let date = answer
            .date
            .ok_or_else(|| NoSample::Other("the API server sends no Date".to_owned()))?;
        Ok(Sample { sent_at, received_at, date })
    }

    pub(super) fn spend_samples(&self, count: usize) {
        self.state
            .send_modify(|state| state.samples_left = state.samples_left.saturating_sub(count));
    }

    /// A request that was under way when this client was stopped changes nothing.
    pub(super) fn change_time(&self, change: impl FnOnce(&mut CommonTime, BothClocks)) {
        let now = self.host.read_both_clocks();
        self.state.send_modify(|state| {
            if state.progress != Progress::Stopped {
                change(&mut state.time, now);
            }
        });
    }
}
