//! Estimates the time on the runners' clocks. The start time must be in the future by these clocks, and this machine's
//! own clock may differ from them, for example if it is a laptop.
//!
//! tminus polls the runners' status reports. A report contains the time on the runner's clock when it was written. If a
//! report is new, it was written between the last poll and this one, which shows how far the runner's clock is ahead of
//! this machine's:
//!
//! | | |
//! |---|---|
//! | last poll, by this machine's clock | 12:00:00.0 |
//! | this poll, by this machine's clock | 12:00:00.2 |
//! | time in the new report | 12:00:07.0 |
//! | so the runner's clock is ahead by | 6.8 s to 7.0 s |
//!
//! A runner that will correct its clock by the start plan's common offset counts as if it had done that already.
//!
//! A report that arrives late makes a clock seem behind. But the runners that have measured their offsets will all have
//! one time, however late their reports are. The report that was held up least shows that time for all of them.

use std::collections::{BTreeMap, HashMap, HashSet};

use chrono::{DateTime, TimeDelta, Utc};
use model::{RunnerState, Status};
use protocol::{NodeClock, NodeOffset, Phase, Report, RunnerName};

/// A runner does not start if its clock differs from the median by more than this. `find_median` adds an allowance
/// for delayed reports.
const BASE_TOLERANCE: TimeDelta = TimeDelta::seconds(1);
/// The longest time that the API server needs per report. Even a busy one stores a hundred per second.
pub const MAX_WRITE_TIME: TimeDelta = TimeDelta::milliseconds(10);
/// If two polls are further apart than this, this process was suspended. Normally they are a fifth of a second apart,
/// or a few seconds if the API server is slow.
const SUSPENDED_AFTER: TimeDelta = TimeDelta::seconds(5);
/// If most reports seem later than this beside one runner's, that one's clock is wrong, whatever it has measured.
const MAX_LATENESS: TimeDelta = TimeDelta::seconds(30);
/// If a runner moves its clock by more than this, its earlier reports no longer show its time.
pub const MAX_CORRECTION_MILLISECONDS: u64 = 100;

/// What is known about the runners' clocks.
#[derive(Debug, Default)]
pub struct RunnersTime {
    /// When the reports were last polled, by this machine's clock.
    last_poll_at: Option<DateTime<Utc>>,
    /// During an outage, the last poll that reports are known to have reached. Later ones may have missed some.
    last_delivery_at: Option<DateTime<Utc>>,
    last_reports: HashMap<RunnerName, LastReport>,
    /// Contains only the runners that have written a new report between two polls.
    clocks: HashMap<RunnerName, RunnerClock>,
    /// The runners whose clocks count for the median. Empty if all do.
    reference: HashSet<RunnerName>,
    /// The runners whose clocks agreed when they were ready. Their agents ignore later steps of the clock, so they need
    /// not be compared again.
    agreed: HashSet<RunnerName>,
    /// The clock of all runners that have measured their offsets. `None` without a common offset.
    common_clock: Option<RunnerClock>,
    /// The offset of the median clock. `None` until a runner has written a new report.
    median: Option<ClockOffset>,
    /// How much a clock may differ from the median.
    tolerance: TimeDelta,
    /// That of the start plan, or the one that it would have now.
    common_offset: Option<NodeOffset>,
}

#[derive(Debug, Clone, Copy)]
struct LastReport {
    /// The time on the runner's clock.
    written_at: DateTime<Utc>,
    /// When a poll of the runners first found it, by this machine's clock.
    found_at: DateTime<Utc>,
    /// Zero for an agent that does not report this.
    clock_moved_milliseconds: i64,
    /// How far the runner's clock is ahead of its node's.
    clock_correction: TimeDelta,
    node_clock: Option<NodeClock>,
    /// Whether the runner has measured its offset from the API server.
    is_measured: bool,
}

impl LastReport {
    /// How far the runner will move its clock when it gets this offset.
    fn coming_correction(&self, common_offset: Option<NodeOffset>) -> TimeDelta {
        match (self.node_clock, common_offset) {
            (Some(NodeClock::Offset(own)), Some(common)) => {
                own.correction_to(common) - self.clock_correction
            }
            _ => TimeDelta::zero(),
        }
    }

    fn has_same_clock_as(&self, other: &Self) -> bool {
        let moved = self
            .clock_moved_milliseconds
            .abs_diff(other.clock_moved_milliseconds);
        moved <= MAX_CORRECTION_MILLISECONDS
    }
}

/// How far a runner's clock is ahead of this machine's. Negative if it is behind.
#[derive(Debug, Clone, Copy)]
struct ClockOffset {
    at_least: TimeDelta,
    at_most: TimeDelta,
}

/// What a runner's last two reports show about its clock.
#[derive(Debug, Clone, Copy)]
struct RunnerClock {
    by_last_report: ClockOffset,
    /// `None` until there is a second report.
    by_report_before: Option<ClockOffset>,
}

impl ClockOffset {
    fn moved_by(self, correction: TimeDelta) -> Self {
        Self {
            at_least: self.at_least + correction,
            at_most: self.at_most + correction,
        }
    }
}

impl RunnerClock {
    /// The best estimate of the offset. It takes the larger values of the two reports, because a delayed report makes
    /// the offset look too small, while nothing makes it look too large.
    fn offset(&self) -> ClockOffset {
        let last = self.by_last_report;
        let before = self.by_report_before.unwrap_or(last);
        ClockOffset {
            at_least: last.at_least.max(before.at_least),
            at_most: last.at_most.max(before.at_most),
        }
    }
}

impl RunnersTime {
    /// Like [`observe`](Self::observe), for a poll that may have missed reports, because the store is away or just was.
    pub fn observe_during_outage(&mut self, runners: &[RunnerState], now: DateTime<Utc>) {
        let last_delivery_at = self.last_delivery_at.or(self.last_poll_at);
        self.observe(runners, now);
        let has_new_report = self
            .last_reports
            .values()
            .any(|report| report.found_at == now);
        if !has_new_report {
            self.last_delivery_at = last_delivery_at;
        }
    }

    /// Learns from reports that are new since the last poll. `now`: the time of this poll, by this machine's clock.
    pub fn observe(&mut self, runners: &[RunnerState], now: DateTime<Utc>) {
        let last_poll_at = self.last_poll_at;
        self.last_poll_at = Some(now);
        let last_delivery_at = self.last_delivery_at.take().or(last_poll_at);
        for runner in runners {
            let Some(report) = &runner.report else {
                continue;
            };
            // A runner's reports contain no time until it has checked its clock.
            let Some(written_at) = report.clock.written_at else {
                continue;
            };
            let last_report = self.last_reports.get(&runner.name);
            let is_already_known = last_report.is_some_and(|last| last.written_at == written_at);
            if is_already_known {
                continue;
            }
            let new_report = LastReport {
                written_at,
                found_at: now,
                clock_moved_milliseconds: report.clock.moved_milliseconds.unwrap_or(0),
                clock_correction: report.clock_correction(),
                node_clock: report.clock.node_clock,
                is_measured: is_measured(report, last_report),
            };
            if last_report.is_some_and(|last| !last.has_same_clock_as(&new_report)) {
                // Otherwise, a clock that was set back would look like a delayed report, and be ignored.
                self.clocks.remove(&runner.name);
            }
            self.last_reports.insert(runner.name.clone(), new_report);
            // A report that an outage has held up makes a clock seem behind, and so the start time too early. That does
            // no harm if another report shows the same clock.
            let is_clock_known = self.clocks.contains_key(&runner.name);
            let written_after = if is_clock_known { last_poll_at } else { last_delivery_at };
            // Skip the very first poll, and the first one after a suspension, because the report may be of any age.
            if let Some(written_after) = written_after
                && now - written_after < SUSPENDED_AFTER
            {
                // The offset is smallest if the report was written just now, and largest if right after the last poll.
                let at_least = written_at - now;
                let at_most = written_at - written_after;
                self.add_offset(&runner.name, ClockOffset { at_least, at_most });
            }
        }
        self.compare_clocks();
    }

    /// Records the offset from a runner's new report, and forgets all older ones except the previous one.
    fn add_offset(&mut self, runner: &RunnerName, offset: ClockOffset) {
        let by_report_before = self.clocks.get(runner).map(|clock| clock.by_last_report);
        let clock = RunnerClock { by_last_report: offset, by_report_before };
        self.clocks.insert(runner.clone(), clock);
    }

    /// The runner's clock as it will be at the start.
    fn corrected_clock(&self, runner: &RunnerName) -> Option<RunnerClock> {
        let by_own_reports = self.clock_by_own_reports(runner)?;
        // A late report explains only a clock that seems behind.
        let is_ahead =
            |common: &RunnerClock| common.offset().at_least > by_own_reports.offset().at_least;
        let common_clock = self
            .common_clock
            .filter(|common| self.has_measured(runner) && is_ahead(common));
        Some(common_clock.unwrap_or(by_own_reports))
    }

    fn has_measured(&self, runner: &RunnerName) -> bool {
        self.last_reports
            .get(runner)
            .is_some_and(|last| last.is_measured)
    }

    /// The same as it seems by the arrival of the runner's reports.
    fn clock_by_own_reports(&self, runner: &RunnerName) -> Option<RunnerClock> {
        let clock = self.clocks.get(runner)?;
        let correction = self
            .last_reports
            .get(runner)?
            .coming_correction(self.common_offset);
        Some(RunnerClock {
            by_last_report: clock.by_last_report.moved_by(correction),
            by_report_before: clock
                .by_report_before
                .map(|before| before.moved_by(correction)),
        })
    }

    /// The offset for the start plan. `runners_now` is by the clocks that it gives the runners.
    pub fn common_offset(&self) -> Option<NodeOffset> {
        self.common_offset
    }

    pub fn set_common_offset(&mut self, offset: Option<NodeOffset>) {
        if self.common_offset != offset {
            self.common_offset = offset;
            self.compare_clocks();
        }
    }

    /// Takes this offset for the start plan, unless it would move a clock far away that agrees with the others. The
    /// runners have then measured different servers of one name, as each does if a balancer keeps a client with one.
    pub fn propose_common_offset(&mut self, offset: Option<NodeOffset>) {
        self.set_common_offset(None);
        if offset.is_none() {
            return;
        }
        let moves_far = |last: &LastReport| last.coming_correction(offset).abs() > BASE_TOLERANCE;
        let agreeing: Vec<_> = self
            .last_reports
            .iter()
            .filter(|(runner, last)| moves_far(last) && self.contradiction(runner).is_none())
            .map(|(runner, _last)| runner.clone())
            .collect();
        // Only their own reports can show that, so there is no common clock yet.
        self.common_offset = offset;
        self.find_median();
        if agreeing
            .iter()
            .any(|runner| self.contradiction(runner).is_some())
        {
            self.common_offset = None;
        }
        self.compare_clocks();
    }

    /// Call this when the start time is set. From then on, the clocks of the runners that take part define the time,
    /// however many others come.
    pub fn keep_reference(&mut self, runners: &[RunnerState]) {
        for runner in runners {
            // An earlier scheduler may have started it.
            if runner.reported_start().is_some() {
                self.agreed.insert(runner.name.clone());
            }
        }
        self.admit_agreeing_clocks(runners);
    }

    /// Call this after each poll once the start time is set.
    pub fn admit_agreeing_clocks(&mut self, runners: &[RunnerState]) {
        for runner in runners {
            let is_clock_known = self.clocks.contains_key(&runner.name);
            if has_been_ready(runner)
                && is_clock_known
                && self.contradiction(&runner.name).is_none()
            {
                self.agreed.insert(runner.name.clone());
            }
        }
        if self.reference.is_empty() {
            self.reference.clone_from(&self.agreed);
        }
    }

    fn compare_clocks(&mut self) {
        self.common_clock = None;
        self.find_median();
        let Some(median) = self.median.filter(|_| self.common_offset.is_some()) else {
            return;
        };
        self.common_clock = self
            .counting_runners()
            .filter(|runner| self.has_measured(runner))
            .filter_map(|runner| self.clock_by_own_reports(runner))
            .filter(|clock| clock.offset().at_least - median.at_most < MAX_LATENESS)
            .max_by_key(|clock| clock.offset().at_least);
        self.find_median();
    }

    /// The runners whose clocks define the time.
    fn counting_runners(&self) -> impl Iterator<Item = &RunnerName> {
        self.clocks
            .keys()
            .filter(|runner| self.reference.is_empty() || self.reference.contains(*runner))
    }

    /// Finds the median clock, and how much the others may differ from it.
    fn find_median(&mut self) {
        let mut clocks: Vec<_> = self
            .counting_runners()
            .filter_map(|runner| self.corrected_clock(runner))
            .map(|clock| clock.offset())
            .collect();
        if clocks.is_empty() {
            return;
        }
        clocks.sort_by_key(|clock| clock.at_most);
        // If there are two clocks in the middle, this is the one that is further ahead, because a start time that is
        // too late is better than one that is too early.
        let median = clocks[clocks.len() / 2];

        let mut differences: Vec<_> = clocks
            .iter()
            .map(|clock| (clock.at_most - median.at_most).abs())
            .collect();
        differences.sort();
        // If there are two differences in the middle, take the smaller one. Otherwise, with only two runners, the
        // tolerance would grow with the error of the wrong clock.
        let median_difference = differences[(differences.len() - 1) / 2];

        // A busy API server delays the reports of hundreds of runners, which makes correct clocks seem to differ. So
        // also tolerate four times the typical difference, up to the longest delay that the server can cause.
        let longest_delay = MAX_WRITE_TIME * clocks.len() as i32;
        let extra_tolerance = (median_difference * 4).min(longest_delay);
        self.tolerance = BASE_TOLERANCE + extra_tolerance;
        self.median = Some(median);
    }

    /// The latest time that the median of the runners' clocks can show now. `None` until a runner has written a new
    /// report.
    ///
    /// `now`: the time on this machine's clock.
    pub fn runners_now(&self, now: DateTime<Utc>) -> Option<DateTime<Utc>> {
        let median = self.median?;
        Some(now + median.at_most)
    }

    /// Whether the median may be the one clock that is wrong: this machine's clock contradicts it, and at least half of
    /// the ready runners have not shown theirs yet.
    pub fn is_in_doubt(&self, runners: &[RunnerState]) -> bool {
        let this_machine = ClockOffset { at_least: TimeDelta::zero(), at_most: TimeDelta::zero() };
        if self.difference_from_median(this_machine).is_none() {
            return false;
        }
        // A runner whose reports contain no time would be waited for in vain.
        let ready = runners
            .iter()
            .filter(|runner| runner.status == Status::Ready)
            .filter(|runner| self.last_reports.contains_key(&runner.name));
        let has_clock = |runner: &&RunnerState| self.clocks.contains_key(&runner.name);
        let known = ready.clone().filter(has_clock).count();
        let unknown = ready.count() - known;
        unknown > 0 && unknown >= known
    }

    /// The current time on a runner's clock, to calculate how old its last report is. `None` if it is unknown.
    ///
    /// `now`: the time on this machine's clock.
    pub fn now_by_clock_of(
        &self,
        runner: &RunnerName,
        now: DateTime<Utc>,
    ) -> Option<DateTime<Utc>> {
        // Add the time that has passed here since its last report. Even a wrong clock runs at the right speed.
        let by_last_report = self
            .last_reports
            .get(runner)
            .map(|last| last.written_at + (now - last.found_at));
        if self.clocks.contains_key(runner) {
            return by_last_report;
        }
        // The runner has not reported since the first poll, so its report may be much older. Assume that its clock is
        // not behind the others.
        let correction = self
            .last_reports
            .get(runner)
            .map_or_default(|last| last.coming_correction(self.common_offset));
        by_last_report.max(self.runners_now(now).map(|time| time - correction))
    }

    /// How far a runner's clock is ahead of the others'. Negative if it is behind. `None` if it agrees with them, or if
    /// nothing is known about it.
    pub fn contradiction(&self, runner: &RunnerName) -> Option<TimeDelta> {
        self.difference_from_median(self.corrected_clock(runner)?.offset())
    }

    fn difference_from_median(&self, clock: ClockOffset) -> Option<TimeDelta> {
        let median = self.median?;
        // Both offsets are ranges. Compare their nearest ends, so that only a certain difference counts.
        let is_ahead = clock.at_least > median.at_most + self.tolerance;
        let is_behind = clock.at_most < median.at_least - self.tolerance;
        (is_ahead || is_behind).then_some(clock.at_least - median.at_least)
    }

    /// The [`contradiction`](Self::contradiction) of a runner that became ready after the start time was set, once it
    /// is certain.
    pub fn contradiction_of_latecomer(&self, runner: &RunnerState) -> Option<TimeDelta> {
        let is_latecomer = !self.agreed.is_empty() && !self.agreed.contains(&runner.name);
        if !is_latecomer || !has_been_ready(runner) {
            return None;
        }
        let clock = self.corrected_clock(&runner.name)?;
        // A report that was held up looks like one from a clock that is behind, so wait for another if one can come.
        let has_ended = matches!(runner.status, Status::Ended(_));
        if clock.by_report_before.is_none() && !has_ended {
            return None;
        }
        // The clock may have been corrected since the report before.
        self.difference_from_median(clock.by_last_report)?;
        self.difference_from_median(clock.offset())
    }

    /// Lists the time in each cluster if their clocks disagree. `None` if they agree, or if there is only one cluster.
    ///
    /// `now`: the time on this machine's clock.
    pub fn contradiction_of_clusters(
        &self,
        runners: &[RunnerState],
        now: DateTime<Utc>,
    ) -> Option<String> {
        let mut times: BTreeMap<&str, DateTime<Utc>> = BTreeMap::new();
        for runner in runners {
            if let Some(cluster) = &runner.cluster
                && let Some(clock) = self.clocks.get(&runner.name)
            {
                // Keep the latest time in each cluster, because delayed reports make a clock seem to be behind.
                let time = now + clock.offset().at_most;
                let latest_in_cluster = times.entry(cluster).or_insert(time);
                *latest_in_cluster = time.max(*latest_in_cluster);
            }
        }
        let earliest = *times.values().min()?;
        let latest = *times.values().max()?;
        if latest - earliest <= self.tolerance {
            return None;
        }
        let texts: Vec<_> = times
            .iter()
            .map(|(cluster, time)| format!("{} in {cluster}", time.format("%H:%M:%S")))
            .collect();
        Some(texts.join(", "))
    }
}

fn is_measured(report: &Report, before: Option<&LastReport>) -> bool {
    // With a wider range, a clock may stay wrong by more than the tolerance.
    let is_narrow = |offset: NodeOffset| offset.width() < BASE_TOLERANCE;
    match report.clock.node_clock {
        Some(NodeClock::Offset(offset)) => is_narrow(offset),
        Some(NodeClock::Contradictory) => false,
        // The runner has taken the start plan's offset into account, or does not measure at all.
        None => {
            report.clock.corrected_offset.is_some_and(is_narrow)
                || before.is_some_and(|last| last.is_measured)
        }
    }
}

fn has_been_ready(runner: &RunnerState) -> bool {
    let report = runner.report.as_ref();
    report.is_some_and(|report| report.phase >= Phase::Ready)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::Waiting;
    use protocol::{Report, StageName};

    use super::*;

    fn at(milliseconds: i64) -> DateTime<Utc> {
        DateTime::from_timestamp_millis(milliseconds).unwrap()
    }

    /// A runner whose last report was written at this time on its own clock.
    fn runner(name: &str, written_at: i64) -> RunnerState {
        let mut report = Report::new(&StageName::main(), &name.into());
        report.phase = Phase::Ready;
        report.clock.written_at = Some(at(written_at));
        RunnerState::new(&name.into(), Some(Arc::new(report)), Status::Waiting(Waiting::NoReport))
    }

    #[test]
    fn the_median_runner_is_right() {
        let mut time = RunnersTime::default();
        time.observe(&[runner("a", 1)], at(99_000));
        assert_eq!(time.runners_now(at(99_000)), None, "an old report says nothing");

        // Their clocks are 10 s ahead of this machine's, except for c's.
        let all = [runner("a", 109_100), runner("b", 109_200), runner("c", 529_100)];
        time.observe(&all, at(99_250));
        assert_eq!(time.runners_now(at(99_250)), Some(at(109_450)));
        assert_eq!(time.contradiction(&"a".into()), None);

        time.observe(&[], at(103_900));
        time.observe(&[runner("a", 110_000)], at(104_000));
        assert_eq!(time.contradiction(&"a".into()), None, "only this report was held up");

        let before = time.runners_now(at(0));
        time.observe(&[runner("b", 160_000)], at(150_000));
        assert_eq!(time.runners_now(at(0)), before, "this process was suspended");

        let contradiction = time.contradiction(&"c".into());
        assert_eq!(contradiction, Some(TimeDelta::milliseconds(419_900)));
    }

    #[test]
    fn the_first_clocks_are_in_doubt_only_if_this_machine_contradicts_them() {
        for (ahead, renewed, expected) in [
            (0, 1, false),
            (8_000, 1, true),
            (-8_000, 1, true),
            (8_000, 2, true),
            (8_000, 3, false),
        ] {
            let ready =
                |name| RunnerState { status: Status::Ready, ..runner(name, 95_000 + ahead) };
            let mut runners = ["a", "b", "c", "d"].map(ready);
            let mut time = RunnersTime::default();
            time.observe(&runners, at(99_800));
            for old in &mut runners[..renewed] {
                old.report = runner("a", 99_900 + ahead).report;
            }
            time.observe(&runners, at(100_000));
            assert_eq!(time.is_in_doubt(&runners), expected, "{ahead} {renewed}");
        }
    }

    #[test]
    fn a_clock_counts_as_it_will_be_corrected() {
        // In seconds: how far three nodes are ahead of this machine, and of the server that each has measured.
        for (ahead, of_server, is_corrected) in [
            ([0, 7, -11], [0, 7, -11], true),
            ([0, 7, -11], [-2, 5, -13], true),
            // The clocks are right, and one runner has reached another server.
            ([0, 0, 0], [0, 0, -2], false),
        ] {
            let offset =
                |seconds: i64| NodeOffset::from((seconds * 1_000_000, seconds * 1_000_000));
            let runners: Vec<_> = (0..3)
                .map(|node| {
                    let mut runner = runner(&node.to_string(), 100_000 + 1000 * ahead[node]);
                    let report = Arc::make_mut(runner.report.as_mut().unwrap());
                    report.clock.node_clock = Some(NodeClock::Offset(offset(of_server[node])));
                    runner
                })
                .collect();
            let mut time = RunnersTime::default();
            time.observe(&[], at(99_800));
            time.observe(&runners, at(100_000));
            time.propose_common_offset(Some(offset(of_server[0])));
            assert_eq!(time.common_offset().is_some(), is_corrected, "{of_server:?}");
            assert_eq!(time.runners_now(at(100_000)), Some(at(100_200)), "{of_server:?}");
            for runner in &runners {
                assert_eq!(time.contradiction(&runner.name), None, "{of_server:?}");
            }
        }
    }

    #[test]
    fn a_measured_offset_overrules_the_arrival_of_a_report() {
        // In milliseconds: how far a node is ahead, if the runner has measured that, and how late its report is.
        let nodes = [
            (Some(0), 0),
            (Some(-450), 9_000),
            (Some(350), 5_000),
            (Some(350), 1_200),
            (None, 9_000),
        ];
        let offset =
            |milliseconds: i64| NodeOffset::from((milliseconds * 1000, milliseconds * 1000));
        let mut runners = Vec::new();
        for (number, (ahead, late)) in nodes.into_iter().enumerate() {
            let mut runner = runner(&number.to_string(), 100_000 + ahead.unwrap_or(0) - late);
            let report = Arc::make_mut(runner.report.as_mut().unwrap());
            report.clock.node_clock = ahead.map(|ahead| NodeClock::Offset(offset(ahead)));
            runners.push(runner);
        }
        let mut time = RunnersTime::default();
        time.observe(&[], at(99_800));
        time.observe(&runners, at(100_000));
        time.propose_common_offset(Some(offset(0)));

        let contradictions = runners
            .iter()
            .map(|runner| time.contradiction(&runner.name));
        let expected = [None, None, None, None, Some(TimeDelta::seconds(-9))];
        assert_eq!(contradictions.collect::<Vec<_>>(), expected);
        assert_eq!(time.runners_now(at(100_000)), Some(at(100_200)), "the lead is not shortened");
    }

    #[test]
    fn neither_a_wide_range_nor_a_lead_of_an_hour_is_excused() {
        // In milliseconds: how far the third runner's clock is ahead, and the range that it reports.
        for (ahead, range) in [(2_000, (-500, 2_500)), (3_600_000, (-2, 2))] {
            let mut runners =
                [runner("a", 100_000), runner("b", 100_000), runner("c", 100_000 + ahead)];
            for (runner, (at_least, at_most)) in runners.iter_mut().zip([(-2, 2), (-2, 2), range]) {
                let offset = NodeOffset::from((1000 * at_least, 1000 * at_most));
                Arc::make_mut(runner.report.as_mut().unwrap())
                    .clock
                    .node_clock = Some(NodeClock::Offset(offset));
            }
            let mut time = RunnersTime::default();
            time.observe(&[], at(99_800));
            time.observe(&runners, at(100_000));
            time.propose_common_offset(Some(NodeOffset::from((-2_000, 2_000))));
            assert_eq!(time.contradiction(&"c".into()), Some(TimeDelta::milliseconds(ahead)));
            assert_eq!(time.runners_now(at(100_000)), Some(at(100_200)));
        }
    }

    #[test]
    fn a_clock_that_was_set_back_is_no_delayed_report() {
        for (moved, expected) in [(Some(-20_000), 80_400), (Some(-3), 100_400), (None, 100_400)] {
            let mut time = RunnersTime::default();
            time.observe(&[], at(99_800));
            time.observe(&[runner("a", 100_000)], at(100_000));
            let mut later = runner("a", 80_200);
            let report = later.report.as_mut().unwrap();
            Arc::make_mut(report).clock.moved_milliseconds = moved;
            time.observe(&[later], at(100_200));
            assert_eq!(time.runners_now(at(100_200)), Some(at(expected)), "{moved:?}");
        }
    }

    #[test]
    fn latecomers_are_compared_with_the_runners_that_were_in_time() {
        // How far ahead the clocks of two latecomers seem to be in each of their reports, and the verdict, in seconds.
        let cases: [(&[i64], Option<i64>); 6] = [
            (&[0, 0], None),
            (&[-10, -10], Some(-10)),
            (&[3600, 3600], Some(3600)),
            // These reports may have been held up.
            (&[-10], None),
            (&[0, -10, -10], None),
            // The clocks were corrected.
            (&[3600, 0], None),
        ];
        for (offsets, expected) in cases {
            let mut time = RunnersTime::default();
            let mut now = 100_000;
            let in_time = [runner("a", now)];
            time.observe(&[], at(now - 200));
            time.observe(&in_time, at(now));
            time.keep_reference(&in_time);
            let mut verdict = None;
            for seconds in offsets {
                now += 200;
                let latecomers = ["b", "c"].map(|name| runner(name, now + 1000 * seconds));
                time.observe(&latecomers, at(now));
                time.admit_agreeing_clocks(&latecomers);
                verdict = time.contradiction_of_latecomer(&latecomers[0]);
            }
            assert_eq!(verdict, expected.map(TimeDelta::seconds), "{offsets:?}");
            assert_eq!(time.contradiction(&"a".into()), None, "{offsets:?}");
        }
    }

    #[test]
    fn a_dead_runner_is_not_kept_alive_by_a_clock_that_is_ahead() {
        let mut time = RunnersTime::default();
        time.observe(&[runner("dead", 3_700_000)], at(100_000));
        time.observe(&[runner("a", 100_200)], at(100_200));
        assert_eq!(time.now_by_clock_of(&"dead".into(), at(140_000)), Some(at(3_740_000)));
    }

    #[test]
    fn clusters_with_different_clocks_are_told_apart() {
        for (time_in_us, expected) in
            [(109_100, None), (169_100, Some("00:01:49 in eu, 00:02:49 in us"))]
        {
            let mut time = RunnersTime::default();
            time.observe(&[], at(99_000));
            let mut runners = [runner("eu/a", 109_100), runner("us/b", time_in_us)];
            for (runner, cluster) in runners.iter_mut().zip(["eu", "us"]) {
                runner.cluster = Some(cluster.to_owned());
            }
            time.observe(&runners, at(99_200));
            let contradiction = time.contradiction_of_clusters(&runners, at(99_200));
            assert_eq!(contradiction.as_deref(), expected);
        }
    }

    #[test]
    fn a_report_that_nobody_renews_becomes_older() {
        let mut time = RunnersTime::default();
        let silent = runner("silent", 1000);
        for now in [70_000, 70_200, 110_000] {
            time.observe(std::slice::from_ref(&silent), at(now));
        }
        assert_eq!(time.runners_now(at(110_000)), None);
        assert_eq!(time.now_by_clock_of(&silent.name, at(110_000)), Some(at(41_000)));

        // Another runner reports. Its clock is 40 s behind, which does not make its report any older.
        time.observe(&[runner("a", 70_000)], at(110_200));
        for (name, now) in [("a", 71_000), ("silent", 71_200)] {
            assert_eq!(time.now_by_clock_of(&name.into(), at(111_200)), Some(at(now)), "{name}");
        }
    }

    #[test]
    fn a_busy_api_server_makes_no_clock_wrong() {
        let mut time = RunnersTime::default();
        time.observe(&[], at(99_800));
        // Reports take up to 2.5 s, and the last runner's clock is a minute behind.
        let mut runners = Vec::new();
        for number in 0..100 {
            runners.push(runner(&number.to_string(), 100_000 - 25 * number));
        }
        runners.push(runner("slow", 40_000));
        time.observe(&runners, at(100_000));
        for runner in &runners {
            let is_wrong = time.contradiction(&runner.name).is_some();
            assert_eq!(is_wrong, &*runner.name == "slow", "{}", runner.name);
        }
    }
}
