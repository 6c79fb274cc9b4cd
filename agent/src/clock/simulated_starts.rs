//! Runners wait for their start in simulated time. Each has the agent's own [`UtcSource`]. Only its [`Host`] is a model: the
//! raw clock, the network and the servers.

use std::cell::RefCell;
use std::future::pending;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use protocol::store::kubernetes::server_answer::ServerAnswer;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep_until};

use super::api_request::NoSample;
use super::error_parts::ErrorParts;
use super::host::Host;
use super::ntp_answer::Answer;
use super::pacing::NoTime;
use super::source::Source;
use super::utc_source::UtcSource;
use super::{Bounds, ClockError, DEFAULT_MAX_ERROR, ResumedAt};
use crate::agent_options::{ClockSource, TimeSource};

const STARTS: u64 = 500;

#[derive(Debug, Clone, Copy)]
enum Network {
    Works,
    LosesOneInTen,
    /// For 10 s, within the last two minutes.
    HasOutage,
    /// All runners have one address, and the server has NTPsec's default limit.
    LimitsRate,
}

/// Where an address of the server's name leads.
#[derive(Debug, Clone, Copy)]
enum Route {
    ToServer,
    Refused,
    Silent,
}

/// What a server answers.
#[derive(Debug, Clone, Copy)]
enum Says {
    Right,
    /// A time that is 0.6 s ahead.
    Wrong,
    /// A time that is this many milliseconds ahead.
    Ahead(u32),
    Nothing,
}

/// What a server says before the world's `change_at`, and from then on.
type Server = (Says, Says);

const RIGHT: Server = (Says::Right, Says::Right);
const WRONG: Server = (Says::Wrong, Says::Wrong);
const DEAD: Server = (Says::Nothing, Says::Nothing);
const AHEAD_12: Server = (Says::Ahead(12), Says::Ahead(12));
const AHEAD_40: Server = (Says::Ahead(40), Says::Ahead(40));
const AHEAD_70: Server = (Says::Ahead(70), Says::Ahead(70));
const AHEAD_120: Server = (Says::Ahead(120), Says::Ahead(120));

/// What the runners of one start share. All times are true seconds since `origin`.
struct World {
    origin: Instant,
    start_at: f64,
    network: Network,
    /// Each one's name is an IP address that ends with its position here.
    servers: &'static [Server],
    change_at: f64,
    /// One for each address, whose port is its position here.
    routes: &'static [Route],
    outage: Range<f64>,
    /// What the server admits to.
    server_error: f64,
    /// How far it really is ahead.
    server_offset: f64,
    requests: RefCell<Requests>,
    random: RefCell<SmallRng>,
}

/// The requests that were sent to the server.
#[derive(Default)]
struct Requests {
    count: usize,
    /// NTPsec's count of recent ones.
    score: f64,
    last_at: f64,
}

impl World {
    fn new(network: Network, server_error: f64, seed: u64) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let start_at = random.random_range(60.0..420.0);
        let outage_from = start_at - random.random_range(0.0..120.0);
        Self {
            origin: Instant::now(),
            start_at,
            network,
            servers: &[RIGHT],
            change_at: start_at / 2.0,
            routes: &[Route::ToServer],
            outage: outage_from..outage_from + 10.0,
            server_error,
            server_offset: random.random_range(-server_error..server_error),
            requests: RefCell::default(),
            random: RefCell::new(random),
        }
    }

    fn now(&self) -> f64 {
        self.origin.elapsed().as_secs_f64()
    }

    async fn sleep_until(&self, time: f64) {
        sleep_until(self.origin + Duration::from_secs_f64(time)).await;
    }

    fn pick(&self, range: Range<f64>) -> f64 {
        self.random.borrow_mut().random_range(range)
    }

    /// Never returns if the request or its reply is lost.
    async fn send_request(&self) -> Result<(), NoTime> {
        let now = self.now();
        let score = self.requests.borrow_mut().add(now);
        match self.network {
            Network::LosesOneInTen if self.pick(0.0..1.0) < 0.1 => pending().await,
            Network::HasOutage if self.outage.contains(&now) => pending().await,
            Network::LimitsRate if score >= 30.0 => pending().await,
            Network::LimitsRate if score >= 20.0 => Err(NoTime::RateLimited),
            _ => Ok(()),
        }
    }

    fn what_server_says(&self, address: &SocketAddr) -> Says {
        let SocketAddr::V4(address) = address else { unreachable!() };
        let [.., position] = address.ip().octets();
        let (before, after) = self.servers[usize::from(position)];
        if self.now() < self.change_at { before } else { after }
    }

    fn new_clock(&self, resumed_at: ResumedAt) -> UtcSource<SimulatedHost<'_>> {
        let names = (0..self.servers.len()).map(|position| format!("127.0.0.{position}"));
        let options = ClockSource {
            ntp: TimeSource::Servers(names.collect()),
            max_clock_error: None,
            require_ntp: false,
            api_server: None,
        };
        let speed = 1.0 + self.pick(-499e-6..499e-6);
        UtcSource::new(&options, SimulatedHost { world: self, speed }, resumed_at)
    }
}

impl Requests {
    /// Returns the new score.
    fn add(&mut self, now: f64) -> f64 {
        self.count += 1;
        self.score = 1.0 + self.score * ((self.last_at - now) / 20.0).exp();
        self.last_at = now;
        self.score
    }
}

#[derive(Clone)]
struct SimulatedHost<'a> {
    world: &'a World,
    /// Of its raw clock.
    speed: f64,
}

impl Host for SimulatedHost<'_> {
    type Socket = SocketAddr;
    type ApiConnection = !;

    fn read_both_clocks(&self) -> (TimeDelta, DateTime<Utc>) {
        // The machine's own clock is of no use.
        (seconds(self.world.now() * self.speed), DateTime::<Utc>::MIN_UTC)
    }

    fn random(&self) -> impl RngExt {
        SmallRng::seed_from_u64(self.world.random.borrow_mut().random())
    }

    async fn resolve(&self, server: &str) -> io::Result<Vec<SocketAddr>> {
        let ip: Ipv4Addr = server.parse().unwrap();
        let ports = 0..self.world.routes.len() as u16;
        Ok(ports.map(|port| (ip, port).into()).collect())
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<SocketAddr> {
        Ok(address)
    }

    async fn ask_once(&self, address: &SocketAddr) -> Result<Answer, NoTime> {
        let world = self.world;
        match world.routes[usize::from(address.port())] {
            Route::ToServer => world.send_request().await?,
            Route::Refused => return Err(io::Error::from(io::ErrorKind::ConnectionRefused).into()),
            Route::Silent => pending().await,
        }
        let ahead = match world.what_server_says(address) {
            Says::Right => world.server_offset,
            Says::Wrong => 0.6,
            Says::Ahead(milliseconds) => world.server_offset + f64::from(milliseconds) / 1000.0,
            Says::Nothing => pending().await,
        };
        let middle = world.now() * (1.0 - self.speed) + ahead;
        let delay = world.pick(0.0002..0.0004);
        let error = world.server_error + delay;
        Ok(Answer {
            zero_time: utc(middle - error)..=utc(middle + error),
            error_parts: ErrorParts { round_trip: seconds(delay), ..ErrorParts::default() },
        })
    }

    fn connect_to_api_server(&self) -> Result<!, NoSample> {
        unreachable!("a runner with named servers asks no API server")
    }

    async fn ask_api_server(&self, connection: &!) -> Result<ServerAnswer, NoSample> {
        *connection
    }
}

fn seconds(seconds: f64) -> TimeDelta {
    TimeDelta::nanoseconds((seconds * 1e9) as i64)
}

fn utc(time: f64) -> DateTime<Utc> {
    DateTime::UNIX_EPOCH + seconds(time)
}

/// Fails if a runner would refuse to start, and panics if its bounds miss the true time.
async fn wait_for_start(world: &World) -> Result<(), ClockError> {
    let bounds = read_clock_at_start(world).await?;
    let true_time = utc(world.now());
    assert!(
        (bounds.earliest..=bounds.latest).contains(&true_time),
        "{bounds:?} at {true_time}"
    );
    bounds.within(DEFAULT_MAX_ERROR).map(drop)
}

/// Uses a clock as a runner does.
async fn read_clock_at_start(world: &World) -> Result<Bounds, ClockError> {
    let clock = world.new_clock(ResumedAt::default());
    world.sleep_until(world.pick(0.0..5.0)).await;
    clock.measure_for_first_time().await;
    let last_measurement = async {
        world
            .sleep_until(world.start_at - world.pick(1.5..2.2))
            .await;
        clock.measure_before_start(Duration::MAX).await;
    };
    tokio::select! {
        biased;
        () = last_measurement => {}
        never = clock.keep_measuring() => match never {},
    }
    // The trigger keeps the last measurement.
    world.sleep_until(world.start_at).await;
    Ok(clock.now_by(&clock.measurement()?))
}

async fn does_start_fail(runners: usize, world: &World) -> bool {
    let waiting: FuturesUnordered<_> = (0..runners).map(|_| wait_for_start(world)).collect();
    let results: Vec<_> = waiting.collect().await;
    results.iter().any(Result::is_err)
}

#[tokio::test(start_paused = true)]
async fn a_start_survives_lost_packets_and_a_rate_limit() {
    let mut too_many_failures = Vec::new();
    for (runners, server_error, network, allowed_percent) in [
        (10, 0.001, Network::LosesOneInTen, 1.0),
        (10, 0.030, Network::LosesOneInTen, 1.0),
        (10, 0.030, Network::HasOutage, 3.0),
        (15, 0.025, Network::LimitsRate, 1.0),
    ] {
        let mut failed = 0;
        for seed in 0..STARTS {
            if does_start_fail(runners, &World::new(network, server_error, seed)).await {
                failed += 1;
            }
        }
        let percent = 100.0 * f64::from(failed) / STARTS as f64;
        let row = format!("{runners} runners, {server_error} s, {network:?}: {percent}% fail");
        println!("{row}");
        if percent > allowed_percent {
            too_many_failures.push(row);
        }
    }
    assert!(too_many_failures.is_empty(), "{too_many_failures:#?}");
}

#[tokio::test(start_paused = true)]
async fn only_an_exact_measurement_repeats_its_request_to_a_near_server() {
    let world = World::new(Network::Works, 0.001, 0);
    world
        .new_clock(ResumedAt::default())
        .measure_for_first_time()
        .await;
    assert_eq!(world.requests.take().count, 1);
    world
        .new_clock(ResumedAt::default())
        .measure_before_start(Duration::MAX)
        .await;
    assert!(world.requests.take().count > 1);
}

#[tokio::test(start_paused = true)]
async fn one_address_that_leads_to_the_server_is_enough() {
    for (routes, is_fit, seconds) in [
        (&[Route::ToServer, Route::Silent][..], true, 0),
        (&[Route::Refused, Route::Refused, Route::ToServer], true, 0),
        (&[Route::Silent, Route::ToServer], true, 1),
        (&[Route::Refused, Route::Silent], false, 1),
    ] {
        let world = World { routes, ..World::new(Network::Works, 0.030, 0) };
        let clock = world.new_clock(ResumedAt::default());
        clock.measure_once().await;
        assert_eq!(clock.check().is_ok(), is_fit, "{routes:?}");
        assert_eq!(world.origin.elapsed().as_secs(), seconds, "{routes:?}");
        assert_eq!(wait_for_start(&world).await.is_ok(), is_fit, "{routes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_busy_server_gets_no_more_requests_for_having_more_addresses() {
    let count_requests = async |routes| {
        let world = World { routes, ..World::new(Network::LimitsRate, 0.025, 0) };
        does_start_fail(40, &world).await;
        world.requests.take().count
    };
    assert_eq!(
        count_requests(&[Route::ToServer; 4]).await,
        count_requests(&[Route::ToServer]).await
    );
}

/// `wait_for_start` checks that each start is by the right time.
#[tokio::test(start_paused = true)]
async fn a_runner_starts_only_if_the_last_answers_have_a_majority_or_are_close() {
    use Says::{Ahead, Nothing, Right, Wrong};
    for (servers, starts) in [
        (&[RIGHT, RIGHT, WRONG][..], true),
        (&[RIGHT, RIGHT, DEAD, DEAD], true),
        (&[RIGHT, (Right, Nothing)], true),
        (&[RIGHT, (Right, Nothing), (Right, Nothing)], true),
        (&[RIGHT, (Right, Nothing), WRONG], true),
        (&[RIGHT, RIGHT, (Right, Wrong)], true),
        (&[RIGHT, WRONG, (Nothing, Right)], true),
        (&[(Wrong, Right), DEAD], true),
        (&[(Wrong, Nothing), (Nothing, Right), (Nothing, Right)], true),
        (&[RIGHT, AHEAD_12], true),
        (&[RIGHT, AHEAD_70], true),
        (&[RIGHT, AHEAD_12, AHEAD_40], true),
        (&[RIGHT, RIGHT, AHEAD_12, AHEAD_12], true),
        (&[RIGHT, AHEAD_12, DEAD], true),
        (&[RIGHT, (Right, Ahead(12))], true),
        (&[RIGHT, (Nothing, Ahead(12))], true),
        (&[AHEAD_70, (Nothing, Right)], true),
        (&[WRONG, DEAD, DEAD], false),
        (&[WRONG, WRONG, RIGHT, DEAD, DEAD], false),
        (&[RIGHT, AHEAD_12, DEAD, DEAD, DEAD], false),
        (&[RIGHT, AHEAD_120], false),
        (&[RIGHT, AHEAD_12, WRONG], false),
        (&[RIGHT, WRONG, DEAD], false),
        (&[RIGHT, (Right, Wrong)], false),
        (&[(Right, Nothing), (Nothing, Wrong), DEAD], false),
        (&[(Wrong, Nothing), (Nothing, Right), DEAD], false),
    ] {
        for seed in 0..20 {
            let world = World { servers, ..World::new(Network::Works, 0.001, seed) };
            let result = wait_for_start(&world).await;
            assert_eq!(result.is_ok(), starts, "{servers:?}, seed {seed}: {result:?}");
        }
    }
}

/// A runner that has never heard the right server cannot know that the other one is wrong.
#[tokio::test(start_paused = true)]
async fn lost_packets_rarely_change_what_servers_without_a_majority_decide() {
    use Says::{Nothing, Right};
    // The servers, and at most how many percent of the starts are refused, and are too far off.
    for (servers, max_refused, max_wrong) in [
        (&[RIGHT, AHEAD_12][..], 0, 0),
        (&[RIGHT, AHEAD_40], 1, 0),
        (&[RIGHT, RIGHT, AHEAD_12, AHEAD_12], 0, 0),
        (&[RIGHT, AHEAD_70], 10, 1),
        (&[AHEAD_70, (Nothing, Right)], 10, 4),
        (&[RIGHT, AHEAD_120], 100, 1),
    ] {
        let mut refused = 0;
        let mut wrong = 0;
        for seed in 0..STARTS {
            let world = World { servers, ..World::new(Network::LosesOneInTen, 0.001, seed) };
            let reading = read_clock_at_start(&world).await;
            let Ok(bounds) = reading.and_then(|bounds| bounds.within(DEFAULT_MAX_ERROR)) else {
                refused += 1;
                continue;
            };
            let error = (bounds.best_guess() - utc(world.now())).abs();
            if error.to_std().unwrap() > DEFAULT_MAX_ERROR {
                wrong += 1;
            }
        }
        let row = format!("{servers:?}: {refused} refused and {wrong} wrong of {STARTS}");
        println!("{row}");
        assert!(refused * 100 <= max_refused * STARTS, "{row}");
        assert!(wrong * 100 <= max_wrong * STARTS, "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_says_how_far_apart_the_servers_are() {
    let world = World {
        servers: &[RIGHT, WRONG],
        server_offset: 0.0,
        ..World::new(Network::Works, 0.001, 0)
    };
    let refusal = wait_for_start(&world).await.unwrap_err().to_string();
    assert!(refusal.contains("127.0.0.0, 127.0.0.1 are 600.0ms apart"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn a_wrong_answer_never_moves_the_time_of_a_running_test() {
    use Says::{Ahead, Nothing, Right, Wrong};
    for servers in [
        &[(Right, Nothing), (Right, Nothing), WRONG][..],
        &[(Right, Nothing), (Nothing, Wrong)],
        &[RIGHT, (Right, Ahead(12))],
    ] {
        let world = World { servers, change_at: 10.0, ..World::new(Network::Works, 0.001, 0) };
        let resumed_at = ResumedAt::default();
        let clock = world.new_clock(resumed_at.clone());
        clock.measure_for_first_time().await;
        let at_start = clock.measurement();
        *resumed_at.lock() = Some(clock.check().unwrap());
        tokio::select! {
            () = world.sleep_until(600.0) => {}
            never = clock.keep_measuring() => match never {},
        }
        assert!(world.requests.take().count > servers.len(), "{servers:?}");
        assert_eq!(clock.measurement(), at_start, "{servers:?}");
    }
}
