//! Adds up the records of requests: by name, by protocol, by scenario and by group.

use std::collections::BTreeMap;

use protocol::measurements::{Breakdown, GroupSums, RequestSums};
use protocol::{
    Attempts, Failure, FollowedNames, Interval, LatencyHistogram, LiveMetrics, Metric, OTHERS,
    Protocol, RunnerShortage,
};

use super::by_name::{ByName, MAX_NAMES, Sums};
use super::request::Request;
use super::{Distribution, TestTime};
use crate::health::MissingConnections;
use crate::steady_time::SteadyTime;

/// How many failure reasons are kept for one name.
const MAX_REASONS: usize = 20;
/// The percentiles of the tables, which are reported without rounding.
const SHOWN_PERCENTILES: [f64; 3] = [90.0, 95.0, 99.0];

#[derive(Default)]
pub struct Requests {
    /// By names such as `GET /orders`.
    by_name: ByName<NameTotals>,
    followed_names: FollowedNames,
    by_protocol: BTreeMap<Protocol, Totals>,
    by_scenario: ByName<Totals>,
    by_group: ByName<GroupTotals>,
    /// Counts the requests that failed because the runner itself could not open a connection.
    missing_connections: MissingConnections,
}

#[derive(Default)]
struct Totals {
    failed: u64,
    durations: Distribution,
}

#[derive(Default)]
struct NameTotals {
    /// This interval spans the whole test.
    counts: Interval,
    durations: Distribution,
    /// By reasons such as `status 503`.
    failures: BTreeMap<String, FailuresWithReason>,
}

/// The requests that failed for one reason.
#[derive(Clone, Copy)]
struct FailuresWithReason {
    count: u64,
    first_at: SteadyTime,
}

#[derive(Default)]
struct GroupTotals {
    /// When a VU first entered the group.
    first_at: Option<SteadyTime>,
    durations: Distribution,
    requests: Totals,
}

impl Requests {
    /// `second`: the totals of the second in which the request finished. None before the start time.
    pub fn add(&mut self, request: &Request, second: Option<&mut Interval>) {
        let tags = &*request.tags;
        let bucket = LatencyHistogram::bucket_of(request.milliseconds);
        self.by_name
            .change(&tags.name, |totals| totals.add(request, bucket));
        let of_protocol = self.by_protocol.entry(tags.protocol);
        of_protocol.or_insert_with(Totals::precise).add(request);
        if let Some(scenario) = &tags.scenario {
            self.by_scenario
                .change(scenario, |totals| totals.add(request));
        }
        if let Some(group) = &tags.group {
            self.by_group
                .change(group, |totals| totals.add_request(request));
        }
        if let Some(shortage) = request.failure().and_then(|failure| failure.shortage) {
            self.missing_connections.count(shortage);
        }
        if let Some(second) = second {
            second.count_request(request.milliseconds, bucket);
            second.failed += u64::from(request.has_failed);
            second.unanswered += u64::from(
                request
                    .failure()
                    .is_some_and(|failure| failure.is_unanswered),
            );
            if self.followed_names.follow(&tags.name) {
                second.count_name(&tags.name, bucket);
                if request.has_failed {
                    second.count_failure_of(&tags.name);
                }
            }
        }
    }

    /// Counts that a VU left a group at this time.
    pub fn add_group_duration(&mut self, group: &str, at: SteadyTime, milliseconds: f64) {
        self.by_group.change(group, |totals| {
            totals.enter(at.minus_milliseconds(milliseconds));
            totals.durations.add(milliseconds);
        });
    }

    /// The requests of all protocols together.
    pub fn attempts(&self) -> Attempts {
        let mut all = Attempts::default();
        for totals in self.by_protocol.values() {
            all.requests += totals.count();
            all.failed += totals.failed;
        }
        all
    }

    /// Each name with its totals so far.
    pub fn totals_by_name(&self) -> Vec<(&String, &Interval)> {
        let names = self.by_name.all().iter();
        names.map(|(name, totals)| (name, &totals.counts)).collect()
    }

    /// Each name and reason with which requests have failed, and when that first happened.
    pub fn first_failures(&self) -> Vec<(String, SteadyTime)> {
        let mut first_failures = Vec::new();
        for (name, totals) in self.by_name.all() {
            for (reason, failures) in &totals.failures {
                first_failures.push((format!("{name}: {reason}"), failures.first_at));
            }
        }
        first_failures
    }

    /// Leaves as many names as a runner reports.
    pub fn merge_unimportant_names(&mut self) {
        self.by_name.merge_unimportant_names();
        self.by_scenario.merge_unimportant_names();
        self.by_group.merge_unimportant_names();
    }

    /// Fills in the requests, the most frequent failures, and whether the runner was short of connections.
    pub fn write_to(
        &self,
        live: &mut LiveMetrics,
        seconds_after_start: impl Fn(SteadyTime) -> f64,
    ) {
        for (name, totals) in self.by_name.all() {
            live.requests.insert(name.clone(), totals.counts.clone());
            for (reason, failures) in &totals.failures {
                let failure = Failure::from(format!("{name}: {reason}"));
                let first_at = seconds_after_start(failures.first_at);
                live.first_failures.insert(failure.clone(), first_at);
                live.failures.insert(failure, failures.count);
            }
        }
        live.keep_frequent_names();
        live.keep_frequent_failures(MAX_NAMES);
        for (protocol, totals) in &self.by_protocol {
            let attempts = Attempts { requests: totals.count(), failed: totals.failed };
            live.protocols.add(*protocol, attempts);
        }
    }

    pub fn shortage_of_connections(&self) -> Option<RunnerShortage> {
        self.missing_connections.shortage(self.attempts().failed)
    }

    /// A Trend for each name.
    pub fn durations_by_name(&self) -> BTreeMap<String, Metric> {
        self.by_name
            .all()
            .iter()
            .map(|(name, totals)| (name.clone(), totals.durations.trend(&SHOWN_PERCENTILES)))
            .collect()
    }

    pub fn breakdown(&self, time: TestTime) -> Breakdown {
        let mut breakdown = Breakdown::default();
        for (protocol, totals) in &self.by_protocol {
            breakdown
                .protocols
                .insert(protocol.key().to_owned(), totals.reported());
        }
        for (scenario, totals) in self.by_scenario.all() {
            breakdown
                .scenarios
                .insert(scenario.clone(), totals.reported());
        }
        for (group, totals) in self.by_group.all() {
            breakdown
                .groups
                .insert(group.clone(), totals.reported(time));
        }
        breakdown.late_names = &self.by_name.late_names | &self.by_group.late_names;
        breakdown
    }
}

impl Totals {
    fn precise() -> Self {
        Self { failed: 0, durations: Distribution::precise() }
    }

    fn add(&mut self, request: &Request) {
        self.failed += u64::from(request.has_failed);
        self.durations.add(request.milliseconds);
    }

    fn reported(&self) -> RequestSums {
        RequestSums {
            failed: self.failed,
            durations: self.durations.trend(&SHOWN_PERCENTILES),
        }
    }
}

impl Sums for Totals {
    fn add_all(&mut self, other: &Self) {
        self.failed += other.failed;
        self.durations.add_all(&other.durations);
    }

    fn count(&self) -> u64 {
        self.durations.count
    }

    fn slowness(&self) -> f64 {
        self.durations.average()
    }

    fn has_mostly_failed(&self) -> bool {
        2 * self.failed > self.count()
    }
}

impl NameTotals {
    fn add(&mut self, request: &Request, bucket: i16) {
        self.counts.count_request(request.milliseconds, bucket);
        self.durations.add(request.milliseconds);
        if let Some(failure) = request.failure() {
            self.counts.failed += 1;
            self.add_failures(
                &failure.reason,
                FailuresWithReason { count: 1, first_at: request.at },
            );
        }
    }

    fn add_failures(&mut self, reason: &str, failures: FailuresWithReason) {
        let has_room = self.failures.len() < MAX_REASONS || self.failures.contains_key(reason);
        let kept_reason = if has_room { reason } else { OTHERS };
        if let Some(sum) = self.failures.get_mut(kept_reason) {
            sum.count += failures.count;
            sum.first_at = sum.first_at.min(failures.first_at);
        } else {
            self.failures.insert(kept_reason.to_owned(), failures);
        }
    }
}

impl Sums for NameTotals {
    fn add_all(&mut self, other: &Self) {
        self.counts.add_same_runner(&other.counts);
        self.durations.add_all(&other.durations);
        for (reason, failures) in &other.failures {
            self.add_failures(reason, *failures);
        }
    }

    fn count(&self) -> u64 {
        self.counts.requests
    }

    fn slowness(&self) -> f64 {
        self.counts.percentile(95.0).unwrap_or_default()
    }

    fn has_mostly_failed(&self) -> bool {
        2 * self.counts.failed > self.count()
    }
}

impl GroupTotals {
    fn enter(&mut self, at: SteadyTime) {
        self.first_at = Some(self.first_at.map_or(at, |first_at| first_at.min(at)));
    }

    fn add_request(&mut self, request: &Request) {
        // A request's own tag can name a group that has no duration.
        self.enter(request.at);
        self.requests.add(request);
    }

    fn reported(&self, time: TestTime) -> GroupSums {
        let has_durations = self.durations.count > 0;
        let has_requests = self.requests.count() > 0;
        GroupSums {
            first_at: self.first_at.map_or_default(|at| time.seconds_until(at)),
            durations: has_durations.then(|| self.durations.trend(&SHOWN_PERCENTILES)),
            requests: has_requests.then(|| self.requests.reported()),
        }
    }
}

impl Sums for GroupTotals {
    fn add_all(&mut self, other: &Self) {
        if let Some(at) = other.first_at {
            self.enter(at);
        }
        self.durations.add_all(&other.durations);
        self.requests.add_all(&other.requests);
    }

    fn count(&self) -> u64 {
        self.durations.count.max(self.requests.count())
    }

    fn slowness(&self) -> f64 {
        self.durations.average().max(self.requests.slowness())
    }

    fn has_mostly_failed(&self) -> bool {
        self.requests.has_mostly_failed()
    }
}
