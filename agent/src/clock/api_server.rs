//! Asks the API server for its time, which carries the time of the run from node to node.
//!
//! Each connection may lead to another server of the control plane. An answer counts only if it has the name that the
//! scheduler has published. Servers can also share a name, so two more connections check the result.

use std::future::pending;
use std::time::Duration;

use chrono::TimeDelta;
use futures_util::future::{join, join_all};
use program::warn_once;
use protocol::store::jitter::with_jitter_from;
use protocol::{ApiServerClock, NodeClock, NodeOffset};
use rand::RngExt;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::debug;

use super::common_time::{BothClocks, CommonTime};
use super::host::Host;
use super::measurement::Measurement;
use super::ticks::{MIN_REQUESTS, NoSample, Sample, Tick, next_tick};
use super::{DEFAULT_MAX_ERROR, pacing};

/// Until the runner is ready. With one renewal right before the start, a start takes at most 40 samples.
const FIRST_SAMPLES: usize = 30;
const SAMPLES_OF_RENEWAL: usize = 10;
const MAX_RECONNECTS: usize = 20;
/// These narrow a second to 2 ms.
const FIRST_TICKS: usize = 3;
const CHECKING_CONNECTIONS: usize = 2;
/// One on each side of the range.
const REQUESTS_OF_CHECK: usize = 2;
/// While a runner waits for others, the requests at one tick are nearly always enough.
const WHILE_WAITING: Effort =
    Effort { requests_at_tick: 6, sufficient_width: TimeDelta::milliseconds(20) };
/// A narrower range is not worth delaying the start.
const BEFORE_READY: Effort = Effort {
    requests_at_tick: usize::MAX,
    sufficient_width: TimeDelta::milliseconds(8),
};
const EXACT: Effort = Effort { requests_at_tick: usize::MAX, sufficient_width: TimeDelta::zero() };
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// More runners take turns. Otherwise their handshakes and requests could keep the server from answering their reports.
const RUNNERS_AT_ONCE: usize = 100;
const TIME_FOR_FURTHER_RUNNER: Duration = Duration::from_millis(100);
/// How long a runner that is otherwise ready waits for this measurement. The first ticks and the check take 3 to 4 s.
/// k6 loads during a part of that time. With the scheduler's next poll, a start is at most 4 s later.
const MAX_DELAY: Duration = Duration::from_millis(3700);

/// How hard to try for a narrow range.
#[derive(Debug, Clone, Copy)]
struct Effort {
    requests_at_tick: usize,
    sufficient_width: TimeDelta,
}

#[derive(Debug)]
pub struct Client<H> {
    host: H,
    server: ApiServerClock,
    state: watch::Sender<State>,
}

#[derive(Debug, Default)]
struct State {
    time: CommonTime,
    progress: Progress,
    samples_left: usize,
    reconnects_left: usize,
    last_failure: Option<NoSample>,
    /// When this runner may first ask, or ask again after the server was away.
    turn: Option<Instant>,
    is_latecomer: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    #[default]
    FirstMeasurement,
    Renewals,
    /// No further requests are sent.
    Stopped,
}

impl State {
    fn has_first_answer(&self) -> bool {
        let has_failed = self
            .last_failure
            .as_ref()
            .is_some_and(|why| *why != NoSample::OtherServer);
        self.time.server_time().is_some()
            || has_failed
            || self.progress > Progress::FirstMeasurement
    }

    fn may_ask(&self, requests: usize) -> bool {
        self.samples_left >= requests
            && self.progress != Progress::Stopped
            && !self.time.is_contradicted()
    }
}

impl<H: Host> Client<H> {
    pub fn new(host: H, server: ApiServerClock) -> Self {
        let state = State {
            samples_left: FIRST_SAMPLES,
            reconnects_left: MAX_RECONNECTS,
            ..State::default()
        };
        Self { host, server, state: watch::Sender::new(state) }
    }

    /// Measures, and renews the result now and then, until [`stop`](Self::stop) is called.
    pub async fn keep_measuring(&self) -> ! {
        tokio::select! {
            biased;
            () = self.wait_until(|state| state.progress == Progress::Stopped) => pending().await,
            never = self.measure_and_renew() => never,
        }
    }

    async fn measure_and_renew(&self) -> ! {
        if self.state.borrow().progress == Progress::FirstMeasurement {
            self.wait_for_first_turn().await;
            self.measure_for_first_time().await;
            self.state.send_modify(|state| {
                state.time.end_first_measurement();
                state.progress = state.progress.max(Progress::Renewals);
            });
        }
        loop {
            let pause = pacing::time_until_stale(DEFAULT_MAX_ERROR, &mut self.host.random());
            sleep(pause).await;
            self.renew(WHILE_WAITING).await;
        }
    }

    async fn wait_for_first_turn(&self) {
        let wait = self.random_wait_for_turn();
        if !wait.is_zero() {
            self.state
                .send_modify(|state| state.turn = Some(Instant::now() + wait));
            let _ = timeout(wait, self.wait_until(|state| state.is_latecomer)).await;
        }
    }

    /// Begins again on a new connection if one breaks.
    async fn measure_for_first_time(&self) {
        while let Some(connection) = self.connect().await {
            let Err(failure) = self.narrow_and_check(&connection).await else {
                return;
            };
            if !self.wait_to_reconnect(failure).await {
                return;
            }
        }
    }

    async fn narrow_and_check(&self, connection: &H::ApiConnection) -> Result<(), NoSample> {
        // The other connections open meanwhile, so that they are ready for the next tick.
        let narrowing = self.narrow(connection, FIRST_TICKS, EXACT);
        let connecting = join_all((0..CHECKING_CONNECTIONS).map(|_| self.connect()));
        let (narrowed, others) = join(narrowing, connecting).await;
        narrowed?;

        // At that tick, they check the range, and the first connection narrows it once more.
        let others = others.iter().flatten();
        let checking = join_all(others.map(|other| self.ask_at_tick(other, REQUESTS_OF_CHECK)));
        let narrowing_again = self.narrow(connection, 1, EXACT);
        // The range stays as it is if these fail.
        let _ = join(checking, narrowing_again).await;
        Ok(())
    }

    /// Waits until the range is good enough to report as ready, but not for long.
    pub async fn finish_measuring(&self) {
        let finishing = async {
            self.wait_for_first_measurement().await;
            // While k6 was loading, the range has grown, or the agent had no CPU time at the right moments.
            self.reconnect_and_narrow(BEFORE_READY).await;
        };
        tokio::select! {
            () = finishing => {}
            () = self.wait_out_delay() => {}
        }
        let state = self.state.borrow();
        if state.time.is_contradicted() {
            warn_once("no clock is corrected: the API server's answers contradict each other");
        } else if state.time.server_time().is_none()
            && let Some(why) = &state.last_failure
        {
            warn_once(format!("this machine's clock is not measured: {why}"));
        }
    }

    /// Sleeps for [`MAX_DELAY`], which begins anew with this runner's turn.
    async fn wait_out_delay(&self) {
        let mut since = Instant::now();
        loop {
            sleep_until(since + MAX_DELAY).await;
            match self.state.borrow().turn {
                Some(turn) if turn > since => since = turn,
                _ => return,
            }
        }
    }

    /// Runners that take turns cannot all do that right before the start, so they keep what they know.
    pub async fn renew_exactly(&self) {
        if self.time_of_all_turns().is_zero() {
            self.renew(EXACT).await;
        }
    }

    fn time_of_all_turns(&self) -> Duration {
        let further = self.server.runners.saturating_sub(RUNNERS_AT_ONCE);
        TIME_FOR_FURTHER_RUNNER * u16::try_from(further).unwrap_or(u16::MAX).into()
    }

    fn random_wait_for_turn(&self) -> Duration {
        self.host
            .random()
            .random_range(Duration::ZERO..=self.time_of_all_turns())
    }

    /// Narrows a range that has grown with time. A first measurement that is still under way does that already.
    async fn renew(&self, effort: Effort) {
        if self.state.borrow().progress == Progress::FirstMeasurement {
            return self.wait_for_first_measurement().await;
        }
        self.state.send_modify(|state| {
            state.samples_left = SAMPLES_OF_RENEWAL;
            state.reconnects_left = MAX_RECONNECTS;
        });
        self.reconnect_and_narrow(effort).await;
    }

    async fn reconnect_and_narrow(&self, effort: Effort) {
        if self.can_gain(effort)
            && let Some(connection) = self.connect().await
        {
            // The earlier range stays in use if this fails.
            let _ = self.narrow(&connection, usize::MAX, effort).await;
        }
    }

    /// Returns a connection to the named server, after its first sample.
    async fn connect(&self) -> Option<H::ApiConnection> {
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
        let pause = if failure == NoSample::OtherServer {
            Duration::ZERO
        } else {
            with_jitter_from(RETRY_DELAY, &mut self.host.random()) + self.random_wait_for_turn()
        };
        let is_allowed = self.state.borrow().reconnects_left > 0;
        self.state.send_modify(|state| {
            if matches!(failure, NoSample::Away(_)) {
                state.turn = Some(Instant::now() + pause);
            }
            state.last_failure = Some(failure);
            state.reconnects_left = state.reconnects_left.saturating_sub(1);
        });
        if is_allowed {
            sleep(pause).await;
        }
        is_allowed
    }

    /// Asks at up to `ticks` of the server's ticks, while that can gain anything.
    async fn narrow(
        &self,
        connection: &H::ApiConnection,
        ticks: usize,
        effort: Effort,
    ) -> Result<(), NoSample> {
        for _ in 0..ticks {
            if !self.can_gain(effort) {
                break;
            }
            self.ask_at_tick(connection, effort.requests_at_tick)
                .await?;
        }
        Ok(())
    }

    fn can_gain(&self, effort: Effort) -> bool {
        let state = self.state.borrow();
        state.may_ask(MIN_REQUESTS) && state.time.can_gain(effort.sufficient_width, self.raw_now())
    }

    /// Sends up to `max_requests` around the server's next tick. Their samples count only together, because only the
    /// first or the last one may show that the server's clock was set.
    async fn ask_at_tick(
        &self,
        connection: &H::ApiConnection,
        max_requests: usize,
    ) -> Result<(), NoSample> {
        let tick = {
            let state = self.state.borrow();
            let server_time = state.time.server_time();
            let Some(server_time) = server_time.filter(|_| state.may_ask(REQUESTS_OF_CHECK)) else {
                return Ok(());
            };
            let requests = max_requests.min(state.samples_left);
            next_tick(server_time, self.raw_now(), state.time.round_trip(), requests)
        };
        // Other connections may ask at the same tick, so these are set aside at once.
        self.spend_samples(tick.aims.len());
        let mut samples = Vec::new();
        let asked = self.ask_until_tick(connection, &tick, &mut samples).await;
        let unused = tick.aims.len() - samples.len();
        self.state.send_modify(|state| state.samples_left += unused);
        debug!(?samples, ?asked, "API server's time");
        asked?;
        self.change_time(|time, now| time.take_in(&samples, now));
        Ok(())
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

    async fn ask(&self, connection: &H::ApiConnection) -> Result<Sample, NoSample> {
        let sent_at = self.raw_now();
        let answer = timeout(REQUEST_TIMEOUT, self.host.ask_api_server(connection))
            .await
            .map_err(|_elapsed| NoSample::Other("the API server is too slow".to_owned()))??;
        let received_at = self.raw_now();
        if answer.name != self.server.server_name {
            return Err(NoSample::OtherServer);
        }
        let date = answer
            .date
            .ok_or_else(|| NoSample::Other("the API server sends no Date".to_owned()))?;
        Ok(Sample { sent_at, received_at, date })
    }

    fn spend_samples(&self, count: usize) {
        self.state
            .send_modify(|state| state.samples_left = state.samples_left.saturating_sub(count));
    }

    /// A request that was under way when this client was stopped changes nothing.
    fn change_time(&self, change: impl FnOnce(&mut CommonTime, BothClocks)) {
        let now = self.host.read_both_clocks();
        self.state.send_modify(|state| {
            if state.progress != Progress::Stopped {
                change(&mut state.time, now);
            }
        });
    }

    /// Takes the start plan's offset into account. Without one, no clock is corrected.
    pub fn adopt(&self, common_offset: Option<NodeOffset>) {
        let Some(offset) = common_offset else {
            return self.abandon();
        };
        let now = self.host.read_both_clocks();
        self.state
            .send_modify(|state| state.time.adopt(offset, now));
    }

    /// Asks no more, and keeps what is known.
    pub fn stop(&self) {
        self.state
            .send_modify(|state| state.progress = Progress::Stopped);
    }

    /// Asks no more, and forgets what is known.
    pub fn abandon(&self) {
        self.state
            .send_replace(State { progress: Progress::Stopped, ..State::default() });
    }

    /// See [`CommonTime::run_time`].
    pub fn run_time(&self) -> Option<Measurement> {
        self.state.borrow().time.run_time()
    }

    /// See [`CommonTime::node_clock`].
    pub fn node_clock(&self) -> Option<NodeClock> {
        let now = self.host.read_both_clocks();
        self.state.borrow().time.node_clock(now)
    }

    /// Whether the server's time is known to about a second, or will not be soon.
    pub fn has_first_answer(&self) -> bool {
        self.state.borrow().has_first_answer()
    }

    /// For a latecomer, which has no time to wait for its turn.
    pub async fn get_first_answer(&self) {
        self.state.send_modify(|state| state.is_latecomer = true);
        self.wait_until(State::has_first_answer).await;
    }

    async fn wait_for_first_measurement(&self) {
        self.wait_until(|state| state.progress > Progress::FirstMeasurement)
            .await;
    }

    async fn wait_until(&self, condition: impl Fn(&State) -> bool) {
        // The channel cannot close, because `self` has its sender.
        let _ = self.state.subscribe().wait_for(condition).await;
    }

    fn raw_now(&self) -> TimeDelta {
        self.host.read_both_clocks().0
    }
}
