//! A runner's requests, added up by protocol, by scenario and by group.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Kind, Metric, RunnerResult};
use crate::report::clean::{clean_count, clean_map, clean_number, clean_text};
use crate::{Attempts, OTHERS, Protocol};

/// What k6 puts before each name in the path of a group.
const SEPARATOR: &str = "::";

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Breakdown {
    /// By [`Protocol::key`]. As in k6's metrics, these include the requests of setup() and teardown().
    pub protocols: BTreeMap<String, RequestSums>,
    /// By the name of the scenario, or else by the requests' own tag `scenario`.
    pub scenarios: BTreeMap<String, RequestSums>,
    /// By [`GroupPath::key`].
    pub groups: BTreeMap<String, GroupSums>,
    /// The names of requests and the keys of groups whose first samples may be in [`OTHERS`].
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub late_names: BTreeSet<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RequestSums {
    pub failed: u64,
    /// A Trend with a sample for each request.
    pub durations: Metric,
}

/// As in k6's summary, a request belongs only to its innermost group.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupSums {
    /// When a VU first entered the group, in seconds after the start. This gives the script's order.
    pub first_at: f64,
    /// A Trend with a sample for each time that a VU left the group. None if requests only have it as their own tag.
    pub durations: Option<Metric>,
    pub requests: Option<RequestSums>,
}

/// A group in a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupPath<'a> {
    /// Empty if it is unknown.
    pub scenario: &'a str,
    /// The names of the outer groups and of the group itself, such as `shop::pay`.
    pub names: &'a str,
}

impl<'a> GroupPath<'a> {
    /// `tag`: a sample's tag `group`, such as `::shop::pay`. None if it names no group.
    pub fn from_tag(scenario: &'a str, tag: &'a str) -> Option<Self> {
        let names = tag.trim_prefix(SEPARATOR);
        (!tag.is_empty()).then_some(Self { scenario, names })
    }

    pub fn from_key(key: &'a str) -> Self {
        let (scenario, names) = key.split_once(SEPARATOR).unwrap_or(("", key));
        Self { scenario, names }
    }

    /// Such as `buyers::shop::pay`.
    pub fn key(self) -> String {
        format!("{}{SEPARATOR}{}", self.scenario, self.names)
    }

    /// The group around this one.
    pub fn outer(self) -> Option<Self> {
        let (names, _own_name) = self.names.rsplit_once(SEPARATOR)?;
        Some(Self { names, ..self })
    }
}

impl RequestSums {
    pub fn attempts(&self) -> Attempts {
        let requests = self.durations.get("count").unwrap_or(0.0) as u64;
        Attempts { requests: clean_count(requests), failed: self.failed }
    }
}

impl RunnerResult {
    /// How many requests of a protocol finished, and how many of them failed.
    pub fn attempts(&self, protocol: Protocol) -> Attempts {
        let Some(breakdown) = &self.breakdown else {
            return self.attempts_in_metrics(protocol);
        };
        breakdown
            .protocols
            .get(protocol.key())
            .map_or_default(RequestSums::attempts)
    }

    /// Whether the runner may have counted samples of a request's name or a group's key as [`OTHERS`].
    ///
    /// `rows`: its requests by name, or its groups.
    pub fn may_lack_samples<V>(&self, rows: &BTreeMap<String, V>, name: &str) -> bool {
        let is_late = self
            .breakdown
            .iter()
            .any(|breakdown| breakdown.late_names.contains(name));
        is_late || (rows.contains_key(OTHERS) && !rows.contains_key(name))
    }

    /// The Trend of their durations.
    pub fn durations(&self, protocol: Protocol) -> Option<&Metric> {
        let durations = match &self.breakdown {
            Some(breakdown) => &breakdown.protocols.get(protocol.key())?.durations,
            None => self.metrics.get(protocol.duration_metric())?,
        };
        (durations.kind() == Kind::Trend).then_some(durations)
    }

    /// For a result without a [`Breakdown`]: that of a runner that was killed.
    fn attempts_in_metrics(&self, protocol: Protocol) -> Attempts {
        let field = |metric: Option<&Metric>, name| {
            metric.and_then(|metric| metric.get(name)).unwrap_or(0.0) as u64
        };
        let mut attempts = self
            .live
            .as_ref()
            .map_or_default(|live| live.protocols.get(protocol));
        if let Some(rate) = protocol
            .failure_metric()
            .and_then(|name| self.metrics.get(name))
        {
            // In a Rate, `passes` counts the samples that are true.
            attempts.failed = field(Some(rate), "passes");
            attempts.requests = attempts.failed.saturating_add(field(Some(rate), "fails"));
        }
        attempts.requests = attempts
            .requests
            .max(field(self.durations(protocol), "count"));
        if protocol == Protocol::Http {
            attempts.requests = attempts.requests.max(self.count_of("http_reqs"));
        }
        attempts
    }
}

impl Breakdown {
    /// The Trends of all scenarios and groups.
    pub(super) fn detailed_trends(&mut self) -> Vec<&mut Metric> {
        let mut trends: Vec<_> = self
            .scenarios
            .values_mut()
            .map(|sums| &mut sums.durations)
            .collect();
        for group in self.groups.values_mut() {
            trends.extend(&mut group.durations);
            trends.extend(group.requests.as_mut().map(|sums| &mut sums.durations));
        }
        trends
    }

    /// Whether it is safe to calculate with all Trends.
    pub(super) fn is_sound(&self) -> bool {
        let is_trend = |metric: &Metric| metric.kind() == Kind::Trend && metric.is_sound();
        let of_groups = self.groups.values().flat_map(|group| &group.requests);
        let mut requests = self
            .protocols
            .values()
            .chain(self.scenarios.values())
            .chain(of_groups);
        let mut group_durations = self.groups.values().flat_map(|group| &group.durations);
        requests.all(|sums| is_trend(&sums.durations)) && group_durations.all(is_trend)
    }

    pub(super) fn clean(&mut self) {
        clean_map(&mut self.protocols, RequestSums::clean);
        clean_map(&mut self.scenarios, RequestSums::clean);
        clean_map(&mut self.groups, GroupSums::clean);
        self.late_names = self
            .late_names
            .iter()
            .map(|name| clean_text(name))
            .collect();
    }
}

impl RequestSums {
    fn clean(&mut self) {
        self.durations.clean();
        self.failed = self.failed.min(self.attempts().requests);
    }
}

impl GroupSums {
    fn clean(&mut self) {
        self.first_at = clean_number(self.first_at);
        self.durations.iter_mut().for_each(Metric::clean);
        self.requests.iter_mut().for_each(RequestSums::clean);
    }
}
