//! Asks the API server for its time, which carries the time of the run from node to node.
//!
//! Most nodes have the server's time, so a runner first tries to confirm its own clock. That takes one tick.
//! Only a clock in doubt is measured over several ticks.
//!
//! Each connection may lead to another server of the control plane. An answer counts only if it has the name that the
//! scheduler has published. Servers can also share a name, so further connections check a clock in doubt.

use std::future::pending;
use std::time::Duration;

use chrono::TimeDelta;
use futures_util::future::{join, join_all};
use program::warn_once;
use protocol::{ApiServerClock, NodeClock, NodeOffset, ReportedClock, Uncompared};
use rand::RngExt;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::api_progress::{Progress, State};
use super::api_request::NoSample;
use super::host::Host;
use super::measurement::{ClockError, Measurement};
use super::source::Source;
use super::ticks::{CLOSELY_CONFIRMED, MIN_REQUESTS, REQUESTS_OF_CHECK, next_tick, own_tick};
use super::{DEFAULT_MAX_ERROR, pacing};

/// The further ones are for requests that had to wait for the CPU.
const TICKS_TO_CONFIRM: usize = 3;
/// These narrow a second to 2 ms.
const FIRST_TICKS: usize = 3;
/// Runners whose clocks are confirmed check no other connection, so these may be the only checks of a start.
const CHECKING_CONNECTIONS: usize = 7;
/// While a runner waits for others, the requests at one tick are nearly always enough.
const WHILE_WAITING: Effort =
    Effort { requests_at_tick: 8, sufficient_width: TimeDelta::milliseconds(20) };
/// The last measurement has time for only one or two ticks, which would not be enough for a wider range.
const AFTER_PLAN: Effort = Effort { requests_at_tick: usize::MAX, ..WHILE_WAITING };
/// A narrower range is not worth delaying the start.
const BEFORE_READY: Effort = Effort {
    requests_at_tick: usize::MAX,
    sufficient_width: TimeDelta::milliseconds(8),
};
const EXACT: Effort = Effort { requests_at_tick: usize::MAX, sufficient_width: TimeDelta::zero() };
/// More runners take turns. Otherwise their handshakes and requests could keep the server from answering their reports.
const RUNNERS_AT_ONCE: usize = 100;
const TIME_FOR_FURTHER_RUNNER: Duration = Duration::from_millis(100);
/// Confirming a clock takes a fraction of the requests, so its turns are shorter by this factor.
const SHORTER_TURNS_TO_CONFIRM: u32 = 6;

/// How hard to try for a narrow range.
#[derive(Debug, Clone, Copy)]
struct Effort {
    requests_at_tick: usize,
    sufficient_width: TimeDelta,
}

#[derive(Debug)]
pub struct Client<H> {
    pub(super) host: H,
    pub(super) server: ApiServerClock,
    pub(super) state: watch::Sender<State>,
}

impl<H: Host> Source for Client<H> {
    async fn keep_measuring(&self) -> ! {
        tokio::select! {
            biased;
            () = self.wait_until(|state| state.progress == Progress::Stopped) => pending().await,
            never = self.measure_and_renew() => never,
        }
    }

    /// Never fails, because this source only improves a clock that the user is content with.
    async fn wait_until_ready(&self, explain: impl Fn(&str)) -> Result<(), ClockError> {
        if !self.state.borrow().is_past_first_measurement() {
            explain("measuring its clock");
        }
        tokio::select! {
            () = self.finish_measuring() => {}
            () = self.wait_out_delay() => {}
            // A latecomer goes on with a rough time, which then improves.
            () = self.wait_until(|state| state.is_latecomer && state.has_first_answer()) => {}
        }
        self.state
            .send_modify(|state| state.has_voted = state.time.server_time().is_some());
        self.warn_of_failure();
        Ok(())
    }

    /// From then on, the start does not need the API server.
    async fn measure_before_start(&self, time_left: Duration) {
        if !time_left.is_zero() && !self.takes_turns() {
            let _ = timeout(time_left, self.renew(EXACT)).await;
        }
        let now = self.host.read_both_clocks();
        self.state.send_modify(|state| {
            state.progress = Progress::Stopped;
            state.offset_at_start = state.time.corrected_offset(now);
        });
    }

    /// See [`run_time`](super::common_time::CommonTime::run_time).
    fn measurement(&self) -> Result<Measurement, ClockError> {
        let run_time = self.state.borrow().time.run_time();
        run_time.ok_or(ClockError::NotReadYet)
    }
}

impl<H: Host> Client<H> {
    /// It asks nothing without a `server`, or without other runners.
    pub fn new(host: H, server: Option<ApiServerClock>) -> Self {
        let server = server.unwrap_or_default();
        let state = if server.runners > 1 {
            State::new()
        } else {
            State::stopped(server.failure)
        };
        Self { host, server, state: watch::Sender::new(state) }
    }

    async fn measure_and_renew(&self) -> ! {
        if !self.state.borrow().is_past_first_measurement() {
            self.measure_for_first_time().await;
            self.state.send_modify(|state| {
                state.time.end_first_measurement();
                state.begin_step(Progress::Renewals);
            });
        }
        let pause = || pacing::time_until_stale(DEFAULT_MAX_ERROR, &mut self.host.random());
        let plan = || self.wait_until(|state| state.time.has_plan());
        while timeout(pause(), plan()).await.is_err() {
            self.renew(WHILE_WAITING).await;
        }
        if !self.takes_turns() {
            self.renew(AFTER_PLAN).await;
        }
        loop {
            sleep(pause()).await;
            self.renew(WHILE_WAITING).await;
        }
    }

    async fn measure_for_first_time(&self) {
        self.wait_for_turn().await;
        let confirming = self.on_some_connection(|connection| async move {
            self.confirm_own_clock(&connection).await
        });
        let is_in_doubt = confirming.await == Some(false);
        if is_in_doubt {
            self.state
                .send_modify(|state| state.begin_step(Progress::InDoubt));
            self.wait_for_turn().await;
            self.narrow_and_check().await;
        }
    }

    async fn wait_for_turn(&self) {
        let wait = self.random_wait_for_turn();
        if !wait.is_zero() {
            self.state
                .send_modify(|state| state.turn = Some(Instant::now() + wait));
            let _ = timeout(wait, self.wait_until(|state| state.is_latecomer)).await;
        }
    }

    /// Returns whether this machine's own clock has the server's time.
    async fn confirm_own_clock(&self, connection: &H::ApiConnection) -> Result<bool, NoSample> {
        // The connection's first round trip had a handshake.
        let sample = self.ask(connection).await?;
        self.spend_samples(1);
        self.change_time(|time, now| time.take_in(&[sample], now));

        for _ in 0..TICKS_TO_CONFIRM {
            let tick = {
                let time = &self.state.borrow().time;
                let now = self.host.read_both_clocks();
                if !time.allows_own_clock(now) || time.confirms_own_clock(now) {
                    break;
                }
                own_tick(now, time.round_trip())
            };
            self.ask_at(connection, &tick).await?;
        }
        let now = self.host.read_both_clocks();
        Ok(self.state.borrow().time.confirms_own_clock(now))
    }

    async fn narrow_and_check(&self) {
        let narrowing = self.on_some_connection(|connection| async move {
            self.narrow(&connection, FIRST_TICKS, EXACT).await?;
            Ok(connection)
        });
        // The other connections open meanwhile, so that they are ready for the next tick.
        let connecting = join_all((0..CHECKING_CONNECTIONS).map(|_| self.connect()));
        let (Some(connection), others) = join(narrowing, connecting).await else {
            return;
        };

        // At that tick, they check the range, and the first connection narrows it once more.
        let others = others.iter().flatten();
        let checking =
            join_all(others.map(|other| self.ask_at_next_tick(other, REQUESTS_OF_CHECK)));
        let narrowing_again = self.narrow(&connection, 1, EXACT);
        // The range stays as it is if these fail.
        let _ = join(checking, narrowing_again).await;
    }

    /// Waits for the first measurement, and improves it. While k6 was loading, the range may have grown, or the agent had
    /// no CPU time at the right moments.
    async fn finish_measuring(&self) {
        self.wait_until(State::is_past_first_measurement).await;
        let now = self.host.read_both_clocks();
        let is_confirmed = self
            .state
            .borrow()
            .time
            .proves_own_clock(CLOSELY_CONFIRMED, now);
        let is_good_enough = is_confirmed || !self.can_gain(BEFORE_READY);
        if !is_good_enough
            && let Some(connection) = self.connect().await
            && self.confirm_own_clock(&connection).await == Ok(false)
        {
            // The earlier range stays in use if this fails.
            let _ = self.narrow(&connection, usize::MAX, BEFORE_READY).await;
        }
    }

    fn warn_of_failure(&self) {
        let state = self.state.borrow();
        if state.time.is_contradicted() {
            warn_once("no clock is corrected: the API server's answers contradict each other");
        } else if state.time.server_time().is_none()
            && let Some(why) = &state.last_failure
        {
            warn_once(format!("this machine's clock is not measured: {why}"));
        }
    }

    async fn wait_out_delay(&self) {
        let since = Instant::now();
        let deadline = || self.state.borrow().end_of_delay(since);
        while Instant::now() < deadline() {
            sleep_until(deadline()).await;
        }
    }

    /// Such runners cannot all measure between the start plan and the start, so they keep what they know.
    fn takes_turns(&self) -> bool {
        self.server.runners > RUNNERS_AT_ONCE
    }

    fn time_of_all_turns(&self) -> Duration {
        let further = self.server.runners.saturating_sub(RUNNERS_AT_ONCE);
        TIME_FOR_FURTHER_RUNNER * u16::try_from(further).unwrap_or(u16::MAX).into()
    }

    pub(super) fn random_wait_for_turn(&self) -> Duration {
        let mut all_turns = self.time_of_all_turns();
        if self.state.borrow().progress == Progress::Confirming {
            all_turns /= SHORTER_TURNS_TO_CONFIRM;
        }
        self.host.random().random_range(Duration::ZERO..=all_turns)
    }

    /// Narrows a range that has grown with time. A first measurement that is still under way does that already.
    async fn renew(&self, effort: Effort) {
        if !self.state.borrow().is_past_first_measurement() {
            return self.wait_until(State::is_past_first_measurement).await;
        }
        self.state.send_modify(State::begin_renewal);
        // Only a new answer can show whether the server has become quicker, and so allows a narrower range.
        let is_wide = self
            .state
            .borrow()
            .time
            .is_wider_than(effort.sufficient_width, self.raw_now());
        if is_wide && let Some(connection) = self.connect().await {
            // The earlier range stays in use if this fails.
            let _ = self.narrow(&connection, usize::MAX, effort).await;
        }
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
            self.ask_at_next_tick(connection, effort.requests_at_tick)
                .await?;
        }
        Ok(())
    }

    fn can_gain(&self, effort: Effort) -> bool {
        let state = self.state.borrow();
        state.may_ask(MIN_REQUESTS) && state.time.can_gain(effort.sufficient_width, self.raw_now())
    }

    /// Sends up to `max_requests` around the server's next tick.
    async fn ask_at_next_tick(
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
        self.ask_at(connection, &tick).await
    }

    /// Takes the start plan's offset into account. Without one, no clock is corrected.
    pub fn adopt(&self, common_offset: Option<NodeOffset>) {
        let now = self.host.read_both_clocks();
        self.state.send_modify(|state| match common_offset {
            Some(offset) => state.time.adopt(offset, now),
            None => {
                // The scheduler drops the offsets that it has got only if they are not from one clock.
                let why = if state.has_voted {
                    Uncompared::Contradictory
                } else {
                    Uncompared::NoAnswer
                };
                let has_measured = state.time.server_time().is_some() && !state.is_latecomer;
                *state = State::stopped(state.why_uncompared().or(has_measured.then_some(why)));
            }
        });
    }

    /// Asks no more, and forgets what is known, because there is a better source.
    pub fn abandon(&self) {
        self.state.send_replace(State::stopped(None));
    }

    /// Call this if the start plan is there before this runner is ready. It then has no time to wait for its turn.
    pub fn hurry(&self) {
        self.state.send_modify(|state| state.is_latecomer = true);
    }

    /// Whether the server's time is known to about a second, or will not be soon.
    pub fn has_first_answer(&self) -> bool {
        self.state.borrow().has_first_answer()
    }

    /// What the scheduler needs to know of this measurement.
    pub fn findings(&self) -> ReportedClock {
        let now = self.host.read_both_clocks();
        let state = self.state.borrow();
        let mut node_clock = state.time.node_clock(now);
        if state.time.are_servers_apart() && !self.server.allows_distance {
            node_clock = node_clock.and(Some(NodeClock::Contradictory));
        }
        ReportedClock {
            node_clock,
            are_servers_apart: state.time.are_servers_apart(),
            corrected_offset: state
                .offset_at_start
                .or_else(|| state.time.corrected_offset(now)),
            uncompared: state.why_uncompared(),
            ..ReportedClock::default()
        }
    }

    async fn wait_until(&self, condition: impl Fn(&State) -> bool) {
        // The channel cannot close, because `self` has its sender.
        let _ = self.state.subscribe().wait_for(condition).await;
    }

    pub(super) fn raw_now(&self) -> TimeDelta {
        self.host.read_both_clocks().0
    }
}
