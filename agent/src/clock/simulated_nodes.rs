//! Runners on three nodes agree on a time through the API server, in simulated time. Each has the agent's own
//! [`Client`]. Only its [`Host`] is a model: the clocks, the network and the servers.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;
use std::{env, io};

use chrono::{DateTime, SubsecRound, TimeDelta, Utc};
use futures_util::future::join_all;
use protocol::store::kubernetes::server_answer::ServerAnswer;
use protocol::{ApiServerClock, MAX_SERVER_DISTANCE, NodeClock, NodeOffset, Uncompared};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep, sleep_until};

use super::Bounds;
use super::api_request::NoSample;
use super::api_server::Client;
use super::host::Host;
use super::ntp_answer::Answer;
use super::pacing::NoTime;
use super::source::Source;

const SEEDS: u64 = 50;
const WRONG_NODES: [f64; 3] = [0.0, 0.35, -0.45];
const SLIGHTLY_WRONG_NODES: [f64; 3] = [0.0, 0.03, -0.03];
const RIGHT_NODES: [f64; 3] = [0.0; 3];
const NAME: &str = "a";
const LEAD: f64 = 5.0;
/// For a start without a wait, as `SECURITY.md` says.
const MAX_REQUESTS: usize = 124;

/// All times are true seconds since the runners began.
#[derive(Debug, Clone)]
struct Cluster {
    runners: usize,
    /// How far each node's clock is ahead.
    nodes: [f64; 3],
    /// Each server's name, and how far its clock is ahead. A connection leads to any of them.
    servers: &'static [(&'static str, f64)],
    way_there: Range<f64>,
    way_back: Range<f64>,
    /// How much too fast or too slow a raw clock may run.
    drift: f64,
    /// The chance that a request breaks its connection.
    breaks: f64,
    outage: Range<f64>,
    /// What each way takes in addition, until the start plan.
    delay_before_plan: f64,
    /// The HTTP status that each request gets, while all other paths work.
    refusal: Option<u16>,
    /// Whether that happens only to a runner's first request.
    refuses_once: bool,
    /// When the servers' clocks are set, and by how much.
    step: (f64, f64),
    /// How long the ready runners wait for others.
    wait: f64,
}

const NEAR: Cluster = Cluster {
    runners: 6,
    nodes: WRONG_NODES,
    servers: &[(NAME, 0.0)],
    way_there: 0.0003..0.001,
    way_back: 0.0003..0.001,
    drift: 50e-6,
    breaks: 0.0,
    outage: 0.0..0.0,
    delay_before_plan: 0.0,
    refusal: None,
    refuses_once: false,
    step: (0.0, 0.0),
    wait: 0.0,
};

struct World {
    cluster: Cluster,
    origin: Instant,
    random: RefCell<SmallRng>,
    has_plan: Cell<bool>,
    requests_by_second: RefCell<BTreeMap<u64, usize>>,
}

impl World {
    fn new(cluster: Cluster, seed: u64) -> Self {
        let random = RefCell::new(SmallRng::seed_from_u64(seed));
        Self {
            cluster,
            origin: Instant::now(),
            random,
            has_plan: Cell::new(false),
            requests_by_second: RefCell::default(),
        }
    }

    fn now(&self) -> f64 {
        self.origin.elapsed().as_secs_f64()
    }

    fn pick(&self, range: Range<f64>) -> f64 {
        self.random.borrow_mut().random_range(range)
    }
}

struct Node<'a> {
    world: &'a World,
    ahead: f64,
    /// Of its raw clock.
    speed: f64,
    requests: Cell<usize>,
    connections: Cell<usize>,
}

impl<'a> Node<'a> {
    fn new(world: &'a World, ahead: f64) -> Self {
        let drift = world.cluster.drift;
        let speed = 1.0 + world.pick(-drift..drift);
        Self { world, ahead, speed, requests: Cell::new(0), connections: Cell::new(0) }
    }
}

impl Host for &Node<'_> {
    type Socket = !;
    /// The server's position.
    type ApiConnection = usize;

    fn read_both_clocks(&self) -> (TimeDelta, DateTime<Utc>) {
        let now = self.world.now();
        (seconds(now * self.speed), utc(now + self.ahead))
    }

    fn random(&self) -> impl RngExt {
        SmallRng::seed_from_u64(self.world.random.borrow_mut().random())
    }

    async fn resolve(&self, _server: &str) -> io::Result<Vec<SocketAddr>> {
        unreachable!("there is no NTP server")
    }

    async fn connect(&self, _address: SocketAddr) -> io::Result<!> {
        unreachable!("there is no NTP server")
    }

    async fn ask_once(&self, socket: &!) -> Result<Answer, NoTime> {
        *socket
    }

    fn connect_to_api_server(&self) -> Result<usize, NoSample> {
        self.connections.update(|count| count + 1);
        let servers = self.world.cluster.servers.len();
        Ok(self.world.random.borrow_mut().random_range(0..servers))
    }

    async fn ask_api_server(&self, server: &usize) -> Result<ServerAnswer, NoSample> {
        let World { cluster, .. } = self.world;
        let sent_at = self.world.now();
        *self
            .world
            .requests_by_second
            .borrow_mut()
            .entry(sent_at as u64)
            .or_default() += 1;
        if cluster.outage.contains(&sent_at) || self.world.pick(0.0..1.0) < cluster.breaks {
            return Err(NoSample::Away("connection refused".to_owned()));
        }
        if let Some(status) = cluster.refusal
            && (!cluster.refuses_once || self.connections.get() == 1)
        {
            return Err(NoSample::Refused(status));
        }
        let (name, ahead) = cluster.servers[*server];
        self.requests
            .update(|count| count + usize::from(name == NAME));
        let delay = if self.world.has_plan.get() {
            0.0
        } else {
            cluster.delay_before_plan
        };
        let way_there = self.world.pick(cluster.way_there.clone()) + delay;
        let way_back = self.world.pick(cluster.way_back.clone()) + delay;
        sleep(Duration::from_secs_f64(way_there + way_back)).await;
        let (set_at, step) = cluster.step;
        let answered_at = sent_at + way_there;
        let shown = answered_at + ahead + if answered_at > set_at { step } else { 0.0 };
        Ok(ServerAnswer { name: name.to_owned(), date: Some(utc(shown).trunc_subsecs(0)) })
    }
}

fn named_server(runners: usize) -> Option<ApiServerClock> {
    Some(ApiServerClock::new(Ok(NAME.to_owned()), runners))
}

fn seconds(seconds: f64) -> TimeDelta {
    TimeDelta::nanoseconds((seconds * 1e9) as i64)
}

/// The runners do not begin at a whole second.
fn utc(time: f64) -> DateTime<Utc> {
    DateTime::UNIX_EPOCH + seconds(1000.123 + time)
}

/// What became of one start.
struct Start {
    /// The cluster and the seed.
    case: String,
    /// How long after k6 had loaded the last runner was ready.
    ready_after: f64,
    /// What each runner's clock shows at the start time. None if that is its node's clock, unchecked.
    clocks: Vec<Option<Bounds>>,
    /// How far each of them is ahead of the true time, in milliseconds.
    errors: Vec<f64>,
    /// What the scheduler adds to each clock's error.
    server_distance: TimeDelta,
    uncompared: Vec<Uncompared>,
    /// What the runners report of their last measurements.
    offsets: Vec<NodeOffset>,
    /// The run's time at that moment, by the clock of the named server before any step. None if several have the name.
    run_time: Option<DateTime<Utc>>,
    most_requests: usize,
    most_connections: usize,
    /// Of all runners together.
    most_requests_in_second: usize,
}

impl Start {
    /// In milliseconds.
    fn spread(&self) -> f64 {
        let errors = self.errors.iter().copied();
        errors.clone().fold(f64::MIN, f64::max) - errors.fold(f64::MAX, f64::min)
    }

    fn is_any_corrected(&self) -> bool {
        let mut clocks = self.clocks.iter().flatten();
        clocks.any(|clock| clock.best_guess() != clock.machine_time)
    }

    /// All clocks that claim a bound must have one time in common, which is the run's.
    fn assert_bounds_hold(&self) {
        let with_bound = self
            .clocks
            .iter()
            .flatten()
            .filter(|clock| clock.reference.is_some());
        let earliest = with_bound
            .clone()
            .map(|clock| clock.earliest - self.server_distance);
        let latest = with_bound.map(|clock| clock.latest + self.server_distance);
        let holds = earliest.chain(self.run_time).max() <= latest.chain(self.run_time).min();
        assert!(holds, "{}: {:?}", self.case, self.clocks);
    }
}

/// Uses the clients as runners do.
async fn start(cluster: Cluster, seed: u64) -> Start {
    let world = World::new(cluster, seed);
    let cluster = &world.cluster;
    let nodes: Vec<_> = (0..cluster.runners)
        .map(|runner| Node::new(&world, cluster.nodes[runner % 3]))
        .collect();
    let clients: Vec<_> = nodes
        .iter()
        .map(|node| Client::new(node, named_server(nodes.len())))
        .collect();
    sleep(Duration::from_secs_f64(world.pick(0.0..1.0))).await;

    let starting = async {
        // k6 loads.
        sleep(Duration::from_millis(300)).await;
        let loaded_at = world.now();
        join_all(
            clients
                .iter()
                .map(|client| client.wait_until_ready(|_reason| {})),
        )
        .await;
        let ready_after = world.now() - loaded_at;
        sleep(Duration::from_secs_f64(cluster.wait)).await;
        world.has_plan.set(true);
        let server_distance = server_distance(&clients);
        let common_offset =
            median_offset(&clients).map(|offset| offset.widened_by(server_distance));
        let start_at = world.origin + Duration::from_secs_f64(world.now() + LEAD);
        join_all(clients.iter().map(async |client| {
            client.adopt(common_offset);
            sleep_until(start_at - Duration::from_secs_f64(world.pick(1.5..2.2))).await;
            let time_left = start_at - Instant::now() - Duration::from_millis(300);
            client.measure_before_start(time_left).await;
        }))
        .await;
        sleep_until(start_at).await;
        (ready_after, common_offset, server_distance)
    };
    let (ready_after, common_offset, server_distance) = tokio::select! {
        biased;
        started = starting => started,
        _ = join_all(clients.iter().map(Client::keep_measuring)) => unreachable!(),
    };

    let read_clock = |(client, node): (&Client<_>, &Node)| {
        let (raw, machine_time) = node.read_both_clocks();
        Some(client.measurement().ok()?.at(raw, machine_time))
    };
    let clocks: Vec<_> = clients.iter().zip(&nodes).map(read_clock).collect();
    let error = |(clock, node): (&Option<Bounds>, &Node)| {
        let correction = clock.map_or_default(|clock| clock.best_guess() - clock.machine_time);
        1e3 * (node.ahead + correction.as_seconds_f64())
    };
    let (_name, server_ahead) = cluster.servers[0];
    let is_name_unique = cluster.servers[1..]
        .iter()
        .all(|(name, _ahead)| *name != NAME);
    Start {
        case: format!("{cluster:?}, seed {seed}"),
        ready_after,
        most_requests_in_second: world
            .requests_by_second
            .take()
            .into_values()
            .max()
            .unwrap_or(0),
        errors: clocks.iter().zip(&nodes).map(error).collect(),
        clocks,
        server_distance,
        offsets: clients
            .iter()
            .filter_map(|client| client.findings().corrected_offset)
            .collect(),
        uncompared: clients
            .iter()
            .filter_map(|client| client.findings().uncompared)
            .collect(),
        run_time: common_offset
            .filter(|_| is_name_unique)
            .map(|offset| utc(world.now() + server_ahead) + offset.middle()),
        most_requests: nodes.iter().map(|node| node.requests.get()).max().unwrap(),
        most_connections: nodes
            .iter()
            .map(|node| node.connections.get())
            .max()
            .unwrap(),
    }
}

/// This and the next function do the scheduler's part.
fn server_distance(clients: &[Client<&Node>]) -> TimeDelta {
    let are_apart = clients
        .iter()
        .any(|client| client.findings().are_servers_apart);
    if are_apart { MAX_SERVER_DISTANCE } else { TimeDelta::zero() }
}

fn median_offset(clients: &[Client<&Node>]) -> Option<NodeOffset> {
    let mut offsets = Vec::new();
    for node_clock in clients
        .iter()
        .filter_map(|client| client.findings().node_clock)
    {
        let NodeClock::Offset(offset) = node_clock else {
            return None;
        };
        offsets.push(offset);
    }
    offsets.sort_by_key(|offset| offset.middle());
    offsets.get(offsets.len() / 2).copied()
}

#[tokio::test(start_paused = true)]
async fn wrong_nodes_start_together_soon_and_with_few_requests() {
    for cluster in [
        NEAR,
        Cluster { nodes: [0.0, 7.0, -11.0], ..NEAR },
        Cluster { servers: &[(NAME, 2.0)], ..NEAR },
        Cluster { servers: &[(NAME, 0.0), ("b", 0.3)], ..NEAR },
        Cluster {
            servers: &[(NAME, 0.0), ("b", 0.3)],
            refusal: Some(502),
            refuses_once: true,
            ..NEAR
        },
    ] {
        for seed in 0..SEEDS {
            let start = start(cluster.clone(), seed).await;
            start.assert_bounds_hold();
            assert!(start.spread() < 10.0, "seed {seed}: {} ms", start.spread());
            assert!(start.ready_after < 6.0, "seed {seed}: {} s", start.ready_after);
            assert!(start.most_requests <= 70, "seed {seed}: {}", start.most_requests);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_bound_holds_whatever_the_network_and_the_clocks_do() {
    for cluster in [
        Cluster { way_there: 0.04..0.05, ..NEAR },
        Cluster { way_back: 0.0..0.3, ..NEAR },
        Cluster { way_there: 0.5..1.5, ..NEAR },
        Cluster { breaks: 0.1, ..NEAR },
        Cluster { drift: 499e-6, ..NEAR },
        Cluster { drift: 499e-6, wait: 400.0, ..NEAR },
        Cluster { step: (6.0, 0.3), ..NEAR },
        Cluster { step: (6.0, -0.02), ..NEAR },
        Cluster { step: (50.0, 0.3), wait: 200.0, ..NEAR },
    ] {
        for seed in 0..SEEDS {
            let start = start(cluster.clone(), seed).await;
            start.assert_bounds_hold();
            assert!(cluster.wait > 0.0 || start.most_requests <= MAX_REQUESTS, "seed {seed}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn right_clocks_are_never_corrected() {
    let right = Cluster { nodes: RIGHT_NODES, ..NEAR };
    for cluster in [
        Cluster { servers: &[(NAME, 0.015)], ..right.clone() },
        Cluster { servers: &[(NAME, 2.0)], wait: 200.0, ..right.clone() },
        Cluster { servers: &[(NAME, 0.0), (NAME, 2.0)], ..right.clone() },
        Cluster { servers: &[(NAME, 0.0), (NAME, 0.3)], ..right.clone() },
        Cluster { servers: &[(NAME, 0.0), (NAME, 0.015)], ..right.clone() },
        Cluster { way_there: 0.1..0.2, ..right.clone() },
        Cluster { way_back: 0.0..3.0, ..right.clone() },
        Cluster { step: (2.0, 0.3), ..right.clone() },
        Cluster { step: (6.0, -2.0), ..right.clone() },
    ] {
        for seed in 0..SEEDS {
            let start = start(cluster.clone(), seed).await;
            assert!(!start.is_any_corrected(), "{:?}, seed {seed}", cluster.servers);
            assert!(start.ready_after < 15.1, "seed {seed}: {} s", start.ready_after);
        }
    }
}

/// With these seeds, the range that one server has left is wide, and the other server ticks just outside it.
#[tokio::test(start_paused = true)]
async fn a_miss_at_the_edge_of_a_wide_range_moves_no_right_clock() {
    let cluster = Cluster { nodes: RIGHT_NODES, servers: &[(NAME, 0.0), (NAME, 0.3)], ..NEAR };
    for seed in [58, 224, 323, 511] {
        let start = start(cluster.clone(), seed).await;
        assert!(!start.is_any_corrected(), "{}", start.case);
    }
}

/// If all runners first reach the server that confirms their clocks, none of them checks another connection.
#[tokio::test(start_paused = true)]
async fn another_server_of_the_name_moves_no_confirmed_clock_after_a_wait() {
    let right = Cluster { runners: 3, nodes: RIGHT_NODES, wait: 130.0, ..NEAR };
    for cluster in [
        Cluster { servers: &[(NAME, 0.0), (NAME, 0.02)], ..right.clone() },
        Cluster { servers: &[(NAME, 0.0), (NAME, 0.06)], ..right.clone() },
        Cluster {
            servers: &[(NAME, 0.0), (NAME, 0.02)],
            way_there: 0.004..0.006,
            way_back: 0.004..0.006,
            ..right.clone()
        },
    ] {
        for start in starts(&cluster, SEEDS).await {
            start.assert_bounds_hold();
            assert!(!start.is_any_corrected(), "{}", start.case);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_runners_stay_together_if_the_server_is_away_or_is_set_after_the_plan() {
    for cluster in [
        Cluster { outage: 0.0..12.0, ..NEAR },
        Cluster { outage: 2.0..12.0, ..NEAR },
        Cluster { outage: 6.6..100.0, ..NEAR },
        Cluster { step: (6.6, 0.3), ..NEAR },
        Cluster { step: (6.6, -2.0), ..NEAR },
    ] {
        for seed in 0..SEEDS {
            let spread = start(cluster.clone(), seed).await.spread();
            assert!(spread < 10.0, "{:?}, seed {seed}: {spread} ms", cluster.outage);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_runner_that_waits_asks_rarely_and_stays_exact() {
    for seed in 0..SEEDS {
        let start = start(Cluster { wait: 600.0, ..NEAR }, seed).await;
        // At most ten renewals.
        assert!(start.most_requests <= 70 + 10 * 7, "seed {seed}: {}", start.most_requests);
        assert!(start.spread() < 20.0, "seed {seed}: {} ms", start.spread());
    }
}

#[tokio::test(start_paused = true)]
async fn a_latecomer_corrects_its_clock_unless_its_check_fails() {
    for (servers, outage, is_corrected) in [
        (&[(NAME, 0.0)][..], 0.0..0.0, true),
        (
            &[(NAME, 0.0), (NAME, 2.0), (NAME, 4.0), (NAME, 6.0), (NAME, 8.0)],
            0.0..0.0,
            false,
        ),
        (&[(NAME, 0.0)], 0.0..100.0, false),
    ] {
        let world = World::new(Cluster { servers, outage, ..NEAR }, 0);
        let node = Node::new(&world, -11.0);
        // It does not wait for its turn.
        let client = Client::new(&node, named_server(1000));
        let coming_late = async {
            client.hurry();
            client.wait_until_ready(|_reason| {}).await.unwrap();
            assert!(world.now() < 0.1);
            client.adopt(Some(NodeOffset::from((-2_000, 2_000))));
            sleep(Duration::from_secs(5)).await;
        };
        tokio::select! {
            biased;
            () = coming_late => {}
            never = client.keep_measuring() => match never {},
        }
        assert_eq!(client.measurement().is_ok(), is_corrected, "{servers:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_thousand_runners_take_turns_and_start_together() {
    let start = start(Cluster { runners: 1000, ..NEAR }, 0).await;
    start.assert_bounds_hold();
    assert!(start.spread() < 20.0, "{} ms", start.spread());
    assert!(start.ready_after < 112.0, "{} s", start.ready_after);
    // That is what 100 runners send at their first tick.
    assert!(start.most_requests_in_second < 1000, "{}", start.most_requests_in_second);
}

#[tokio::test(start_paused = true)]
async fn a_runner_that_never_reaches_the_named_server_gives_up_for_good() {
    let start = start(Cluster { servers: &[("b", 0.0)], wait: 600.0, ..NEAR }, 0).await;
    assert_eq!(start.most_connections, 21);
    assert!(start.clocks.iter().all(Option::is_none));
    assert_eq!(start.uncompared, [Uncompared::OtherServers; 6]);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_refuses_only_this_request_costs_no_more_than_the_common_clock() {
    let start = start(Cluster { refusal: Some(503), ..NEAR }, 0).await;
    assert!(start.ready_after < 0.5, "{} s", start.ready_after);
    assert_eq!(start.uncompared, [Uncompared::Status(503); 6]);
}

#[tokio::test(start_paused = true)]
async fn all_runners_learn_that_servers_have_contradicted_each_other() {
    let start = start(Cluster { servers: &[(NAME, 0.0), (NAME, 0.3)], ..NEAR }, 0).await;
    assert_eq!(start.uncompared, [Uncompared::Contradictory; 6]);
}

#[tokio::test(start_paused = true)]
async fn the_last_measurements_show_how_far_apart_a_slow_server_has_left_the_clocks() {
    let cluster = Cluster { nodes: [0.0, 0.12, -0.12], delay_before_plan: 0.15, ..NEAR };
    for start in starts(&cluster, SEEDS).await {
        let highest = start
            .offsets
            .iter()
            .map(|offset| offset.at_least)
            .max()
            .unwrap();
        let lowest = start
            .offsets
            .iter()
            .map(|offset| offset.at_most)
            .min()
            .unwrap();
        let proven = 1e3 * (highest - lowest).as_seconds_f64();
        assert!(
            (start.spread() - 50.0..=start.spread()).contains(&proven),
            "{}: {proven} ms",
            start.case
        );
    }
}

#[tokio::test(start_paused = true)]
async fn right_clocks_do_not_wait_long_for_a_server_that_gives_no_sample() {
    let start = start(Cluster { nodes: RIGHT_NODES, way_back: 3.0..4.0, ..NEAR }, 0).await;
    assert!(start.ready_after < 4.0, "{} s", start.ready_after);
    assert_eq!(start.uncompared, [Uncompared::NoAnswer; 6]);
}

#[tokio::test(start_paused = true)]
async fn a_first_sample_that_comes_too_late_for_the_plan_is_no_contradiction() {
    let world = World::new(Cluster { delay_before_plan: 1.5, ..NEAR }, 0);
    let node = Node::new(&world, 0.0);
    let client = Client::new(&node, named_server(2));
    let getting_plan = async {
        client.wait_until_ready(|_reason| {}).await.unwrap();
        world.has_plan.set(true);
        sleep(Duration::from_secs(10)).await;
        assert!(client.findings().node_clock.is_some());
        client.adopt(None);
    };
    tokio::select! {
        () = getting_plan => {}
        never = client.keep_measuring() => match never {},
    }
    assert_eq!(client.findings().uncompared, Some(Uncompared::NoAnswer));
}

#[tokio::test(start_paused = true)]
async fn a_narrow_miss_is_a_contradiction_for_a_scheduler_that_would_not_allow_for_it() {
    for allows_distance in [false, true] {
        let world = World::new(Cluster { servers: &[(NAME, 0.0), (NAME, 0.03)], ..NEAR }, 0);
        let node = Node::new(&world, 0.35);
        let server = named_server(2).map(|server| ApiServerClock { allows_distance, ..server });
        let client = Client::new(&node, server);
        tokio::select! {
            ready = client.wait_until_ready(|_reason| {}) => ready.unwrap(),
            never = client.keep_measuring() => match never {},
        }
        let node_clock = client.findings().node_clock.unwrap();
        assert_eq!(node_clock != NodeClock::Contradictory, allows_distance);
    }
}

/// One start for each seed.
async fn starts(cluster: &Cluster, seeds: u64) -> Vec<Start> {
    let mut starts = Vec::new();
    for seed in 0..seeds {
        starts.push(start(cluster.clone(), seed).await);
    }
    starts
}

fn percentile(starts: &[Start], percent: usize, value: fn(&Start) -> f64) -> f64 {
    let mut values: Vec<_> = starts.iter().map(value).collect();
    values.sort_by(f64::total_cmp);
    values[(values.len() - 1) * percent / 100]
}

#[tokio::test(start_paused = true)]
async fn right_clocks_are_ready_at_once() {
    let few = starts(&Cluster { nodes: RIGHT_NODES, ..NEAR }, SEEDS).await;
    assert!(percentile(&few, 50, |start| start.ready_after) < 0.3);
    assert!(percentile(&few, 100, |start| start.ready_after) < 1.0);
    assert!(percentile(&few, 50, |start| start.most_requests as f64) <= 12.0);

    let many = start(Cluster { runners: 1000, nodes: RIGHT_NODES, ..NEAR }, 0).await;
    assert!(many.ready_after < 17.0, "{} s", many.ready_after);
    assert!(many.most_requests_in_second < 1000, "{}", many.most_requests_in_second);
}

#[tokio::test(start_paused = true)]
async fn wrong_clocks_start_together_in_a_bad_moment() {
    // The limits are in milliseconds: for the median, and for nine starts in ten.
    for (cluster, median, most) in [
        (Cluster { servers: &[(NAME, 0.0), (NAME, 0.005)], ..NEAR }, 5.0, 10.0),
        (Cluster { breaks: 0.2, ..NEAR }, 5.0, 25.0),
        (Cluster { nodes: SLIGHTLY_WRONG_NODES, wait: 130.0, ..NEAR }, 4.0, 10.0),
    ] {
        let starts = starts(&cluster, 2 * SEEDS).await;
        let found = [50, 90].map(|percent| percentile(&starts, percent, Start::spread));
        assert!(found[0] < median && found[1] < most, "{cluster:?}: {found:?}");
    }
}

/// With `--nocapture`, this also shows what a start costs, and how far apart the runners are. `TMINUS_ROUNDS`
/// sets the number of seeds.
#[tokio::test(start_paused = true)]
async fn in_any_cluster_right_clocks_are_kept_and_each_bound_holds() {
    let rounds = env::var("TMINUS_ROUNDS").map_or(10, |text| text.parse().unwrap());
    let away = |seconds: f64| {
        let way = 0.4 * seconds..0.6 * seconds;
        Cluster { way_there: way.clone(), way_back: way, ..NEAR }
    };
    let rows = [
        ("near", NEAR),
        ("10 ms away", away(0.01)),
        ("50 ms away", away(0.05)),
        ("150 ms away", away(0.15)),
        ("answers take 0-100 ms", Cluster { way_back: 0.0..0.1, ..NEAR }),
        ("10% of requests break", Cluster { breaks: 0.1, ..NEAR }),
        ("20% of requests break", Cluster { breaks: 0.2, ..NEAR }),
        ("outage from 1 to 4 s", Cluster { outage: 1.0..4.0, ..NEAR }),
        ("wait of 130 s", Cluster { wait: 130.0, ..NEAR }),
        ("wait of 600 s", Cluster { wait: 600.0, ..NEAR }),
        (
            "one name, 5 ms apart",
            Cluster { servers: &[(NAME, 0.0), (NAME, 0.005)], ..NEAR },
        ),
        (
            "one name, 15 ms apart",
            Cluster { servers: &[(NAME, 0.0), (NAME, 0.015)], ..NEAR },
        ),
        (
            "one name, 40 ms apart",
            Cluster { servers: &[(NAME, 0.0), (NAME, 0.04)], ..NEAR },
        ),
        (
            "one name, 0.3 s apart",
            Cluster { servers: &[(NAME, 0.0), (NAME, 0.3)], ..NEAR },
        ),
        ("server 2 s off", Cluster { servers: &[(NAME, 2.0)], ..NEAR }),
        ("1000 runners", Cluster { runners: 1000, ..NEAR }),
    ];
    println!(
        "cluster | nodes | ready after, s (median, most) | ms apart (median, 90%, most) | requests"
    );
    for (name, cluster) in rows {
        for nodes in [RIGHT_NODES, SLIGHTLY_WRONG_NODES, WRONG_NODES] {
            let seeds = if cluster.runners > NEAR.runners { 1 } else { rounds };
            let starts = starts(&Cluster { nodes, ..cluster.clone() }, seeds).await;
            let ready =
                [50, 100].map(|percent| percentile(&starts, percent, |start| start.ready_after));
            let apart = [50, 90, 100].map(|percent| percentile(&starts, percent, Start::spread));
            let requests = percentile(&starts, 50, |start| start.most_requests as f64);
            println!("{name} | {nodes:?} | {ready:.1?} | {apart:.1?} | {requests}");
            for start in starts {
                start.assert_bounds_hold();
                assert!(nodes != RIGHT_NODES || !start.is_any_corrected(), "{}", start.case);
            }
        }
    }
}
