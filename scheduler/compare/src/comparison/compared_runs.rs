//! The runs of a comparison, and which of their differences say something about the target.

use std::collections::BTreeMap;
use std::iter;

use record::RunRecord;
use record::outage::are_far_more;
use results::{Quantity, Topic};

use super::chance::{AllParts, PartNoise};
use super::compared_value::{ComparedValue, deny_gains_beside_failures};
use super::gate_excuses::excuse_losses;
use super::overload::{excuse_overload, weigh_overload};
use crate::limits::{StressTest, comparable_by_limit};
use crate::runs::lasting_gains::LastingGains;
use crate::same_plan::{is_lighter, is_plan_in_doubt, may_have_same_load};
use crate::values::{Basis, Role, Value, ValueName, values};

pub struct ComparedRuns<'a> {
    pub now: &'a RunRecord,
    /// At least one.
    pub before: Vec<&'a RunRecord>,
    /// The earlier runs, newest first, with those that were short of CPU. Empty if their order is unknown.
    pub recent: Vec<&'a RunRecord>,
    gains: &'a LastingGains,
    pub basis: Basis<'a>,
    pub allowed_change: Option<f64>,
    /// How far chance can move each part that has enough samples. That is the same against any of the earlier runs.
    reaches: BTreeMap<ValueName, f64>,
}

impl<'a> ComparedRuns<'a> {
    pub fn new(
        now: &'a RunRecord,
        before: &[&'a RunRecord],
        recent: &[&'a RunRecord],
        gains: &'a LastingGains,
        allowed_change: Option<f64>,
    ) -> Self {
        let mut before = before.to_vec();
        let mut recent = recent.to_vec();
        let mut lowest_limit = None;
        let stress_tests = comparable_by_limit(now, &before);
        if 2 * stress_tests.len() > before.len() {
            let limits = stress_tests.iter().chain([&now]);
            let held = limits.filter_map(|run| Some(StressTest::even_of_outage(run)?.low));
            lowest_limit = held.reduce(f64::min);
            before = stress_tests;
            recent = comparable_by_limit(now, &recent);
        }
        let all: Vec<_> = iter::once(now).chain(before.iter().copied()).collect();
        let basis = Basis::new(&all, lowest_limit);
        let mut runs = Self {
            now,
            before,
            recent,
            gains,
            basis,
            allowed_change,
            reaches: BTreeMap::new(),
        };
        runs.reaches = runs.reaches_of_parts();
        runs
    }

    fn reaches_of_parts(&self) -> BTreeMap<ValueName, f64> {
        let earlier: Vec<_> = self
            .before
            .iter()
            .map(|run| self.values_by_name(run))
            .collect();
        let (names, noises): (Vec<_>, Vec<_>) = values(self.now, &self.basis)
            .into_iter()
            .filter_map(|now| {
                let noise = PartNoise::new(&now, &same_value(&now, &earlier))?;
                Some((now.name, noise))
            })
            .unzip();
        let all = AllParts::new(&noises);
        names
            .into_iter()
            .zip(noises.into_iter().map(|noise| all.reach(noise)))
            .collect()
    }

    /// All runs, the new run first.
    pub fn all(&self) -> impl Iterator<Item = &'a RunRecord> {
        iter::once(self.now).chain(self.before.iter().copied())
    }

    pub fn latest(&self) -> &'a RunRecord {
        let last_named = self.before[self.before.len() - 1];
        self.recent.first().copied().unwrap_or(last_named)
    }

    pub fn have_same_plan(&self) -> bool {
        let mut before = self.before.iter();
        before.all(|run| may_have_same_load(run, self.now))
    }

    pub fn follow_outage(&self) -> bool {
        self.before.iter().all(|run| run.is_outage_beside(self.now))
    }

    /// The values that both sides have, with their excuses before a gate.
    pub fn values(&self) -> Vec<ComparedValue> {
        let mut values = self.values_against(&self.before);
        if let Some(allowed_change) = self.allowed_change {
            if self.basis.is_of_stress_tests() {
                excuse_overload(&mut values, allowed_change);
            } else {
                excuse_losses(&mut values, self.now, &self.before, allowed_change);
            }
        }
        values
    }

    pub fn values_against(&self, before: &[&RunRecord]) -> Vec<ComparedValue> {
        let earlier: Vec<_> = before.iter().map(|run| self.values_by_name(run)).collect();
        let mut compared = Vec::new();
        for now in values(self.now, &self.basis) {
            let reach = self.reaches.get(&now.name).copied();
            compared.extend(
                ComparedValue::new(&now, &same_value(&now, &earlier), reach).filter(is_worth_a_row),
            );
        }
        if let Some(allowed_change) = self.allowed_change {
            for value in &mut compared {
                value.narrow_margin(allowed_change);
            }
        }
        if self.basis.is_of_stress_tests() {
            weigh_overload(&mut compared, self.now, before, self.gains);
        } else {
            weigh_totals(&mut compared, self.now, before, self.allowed_change.is_some());
        }
        compared
    }

    /// The values of an earlier run, as far as they still count.
    pub fn values_by_name(&self, run: &RunRecord) -> BTreeMap<ValueName, Value> {
        let all = values(run, &self.basis).into_iter();
        all.filter(|value| self.gains.counts(&value.name, run))
            .map(|value| (value.name.clone(), value))
            .collect()
    }
}

fn same_value<'a>(value: &Value, runs: &'a [BTreeMap<ValueName, Value>]) -> Vec<&'a Value> {
    runs.iter().filter_map(|run| run.get(&value.name)).collect()
}

fn is_worth_a_row(value: &ComparedValue) -> bool {
    match value.now.name.topic {
        Topic::Answers | Topic::Threshold => value.is_zero_on_one_side(),
        Topic::OwnFailures | Topic::Hangs => value.now.number > 0.0 || value.before.highest > 0.0,
        _ => true,
    }
}

/// Whether the runs have sent different loads, or may have. A lighter load makes any target look fast.
pub fn are_unlike(now: &RunRecord, before: &[&RunRecord]) -> bool {
    let has_other_plan =
        |run: &&RunRecord| !may_have_same_load(run, now) || is_plan_in_doubt(run, now);
    before.iter().any(has_other_plan)
        || now.lacks_runners()
        || before.iter().all(|run| run.lacks_runners())
}

/// Neither a broken target nor another load makes a gain, and neither sets the bar for a later run.
fn weigh_totals(
    values: &mut [ComparedValue],
    now: &RunRecord,
    before: &[&RunRecord],
    has_gate: bool,
) {
    let is_broken = |run: &RunRecord, other| run.is_outage() || run.is_outage_beside(other);
    let is_broken_now = before.iter().all(|old| is_broken(now, old));
    let was_broken = before.iter().all(|old| is_broken(old, now));
    let follow_outage = before.iter().all(|old| old.is_outage_beside(now));
    // Looping VUs get more done if their requests fail at once.
    let was_inflated = before
        .iter()
        .all(|old| are_far_more(old.failed_share(), now.failed_share()));
    let was_lighter = before.iter().all(|old| is_lighter(old, now));
    let have_same_plan = before.iter().all(|old| may_have_same_load(old, now));
    let are_unlike = are_unlike(now, before);

    for value in values.iter_mut() {
        let Value { role, quantity, .. } = value.now;
        let is_outage = value.now.name.topic == Topic::Outage;
        if (is_broken_now && !is_outage) || are_unlike {
            value.can_gain = false;
        }
        let is_other_rate = quantity == Quantity::Throughput && (!have_same_plan || was_inflated);
        if is_other_rate || (quantity == Quantity::Time && follow_outage) {
            value.now.is_watched = false;
        }
        let is_excused_by_outage =
            was_broken && !is_outage && (role != Role::Failures || is_broken_now);
        let is_other_work = role == Role::Work && (are_unlike || was_inflated);
        // A heavier load explains longer times. A target that begins to fail under it has still got worse.
        let is_explained_by_load = was_lighter && role != Role::Failures;
        // Otherwise a raised load would open the gate, and a test of a rate limit would have none.
        let is_gated = has_gate && value.now.is_watched;
        if is_other_work || ((is_excused_by_outage || is_explained_by_load) && !is_gated) {
            value.can_lose = false;
        }
    }
    deny_gains_beside_failures(values);
}
