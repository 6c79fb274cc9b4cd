//! The one list of a run's values. The comparison, the gate and the history all read it.
//!
//! In: a `summary.json` of any mode, and the [`Basis`] that it shares with the runs beside it. Out: its [`Value`]s. What
//! a run does not know is not in its list.

pub(crate) mod basis;
pub(crate) mod failure_values;
pub(crate) mod limit_values;
pub(crate) mod same_times;
mod threshold_values;
mod throughput;
pub(crate) mod time_values;
pub(crate) mod work_values;

use std::collections::BTreeMap;

use protocol::clean::clean_text;
use record::RunRecord;
use results::{Quantity, Topic};
use serde::{Deserialize, Serialize};

use crate::margin::{MIN_FACTOR, Margin};
use crate::percentiles::Percentiles;

pub use basis::Basis;

#[derive(Debug, Clone)]
pub struct Value {
    pub name: ValueName,
    pub quantity: Quantity,
    pub role: Role,
    pub number: f64,
    /// The load at which the target gave way, if `number` is one that held.
    pub up_to: Option<f64>,
    /// Infinite if the file does not count them.
    pub samples: f64,
    /// None if the value varies too much to show a change, for example because it has few samples.
    pub margin: Option<Margin>,
    /// Whether `--baseline-fail` warns of its loss even if it is not worse. Too many such values would make each build
    /// amber.
    pub is_watched: bool,
    /// Whether it is a script's own count of errors, whose thresholds hold.
    pub is_tolerated: bool,
    /// Whether most of these requests failed, so that their time says only how quickly.
    pub is_time_of_failures: bool,
    pub time_kind: TimeKind,
    /// Those of the time that `number` is a statistic of. Empty for any other value.
    pub percentiles: Percentiles,
    /// Whether it is the median of a time with pauses, beside a main time. That changes only if its average does too,
    /// because with pauses of 1 or 2 s, it jumps between the two by chance.
    pub is_median_of_pauses: bool,
    /// Only for a percentile in which the slowest sample has a part.
    pub second_slowest: Option<f64>,
    /// The run's thresholds on this value, by expression. As in k6, `true` means that it was missed.
    pub thresholds: BTreeMap<String, bool>,
}

/// Is the same for a value in all runs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ValueName {
    pub topic: Topic,
    pub metric: String,
    /// Such as `p(95)`. For a load, this is the unit.
    pub statistic: String,
    /// The name of the request, if the value is about only one.
    pub request: Option<String>,
}

/// Which rule says whether a time has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeKind {
    /// That of a protocol's requests, of the iterations, or of what a test does instead of requests.
    Main,
    /// The median or a counting percentile of a tag, a request, a group or a script's own Trend.
    Part,
    /// Only its margin decides, as for any value that is no time.
    Other,
}

/// How a change of a value counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// What failed or hung. While that rises, times and work are no gains.
    Failures,
    /// A missed threshold, whose failures have a value of their own. One stray failure can miss it, so it is no gain
    /// that it holds again.
    Alarm,
    Time,
    /// How much got done, or how long an iteration took. Both depend on the plan.
    Work,
    /// It is neither a gain nor a loss.
    Shown,
}

pub fn values(run: &RunRecord, basis: &Basis) -> Vec<Value> {
    if let Some(search) = &run.tminus.limit {
        // A search's metrics come from its best trial, whose load differs between searches.
        let limit = run.load_to_compare().map(|load| Value {
            up_to: search.fails,
            ..limit_values::limit_of_search(load, &search.unit)
        });
        return limit.into_iter().collect();
    }
    let mut values = limit_values::limit_values(run, basis);
    values.extend(failure_values::failure_values(run, basis));
    values.extend(time_values::time_values(run, basis));
    values.extend(work_values::work_values(run, basis));
    threshold_values::add_thresholds(&mut values, run, basis);
    values
}

impl Value {
    /// A value of the whole run that is only shown.
    pub(crate) fn new(metric: &str, statistic: &str, quantity: Quantity, number: f64) -> Self {
        Self {
            name: ValueName {
                topic: Topic::Total,
                metric: metric.to_owned(),
                statistic: statistic.to_owned(),
                request: None,
            },
            quantity,
            role: Role::Shown,
            number,
            up_to: None,
            samples: f64::INFINITY,
            margin: Some(Margin::new(MIN_FACTOR)),
            is_watched: false,
            is_tolerated: false,
            is_time_of_failures: false,
            time_kind: TimeKind::Other,
            percentiles: Percentiles::default(),
            is_median_of_pauses: false,
            second_slowest: None,
            thresholds: BTreeMap::new(),
        }
    }

    #[must_use]
    pub(crate) fn about(mut self, topic: Topic) -> Self {
        self.name.topic = topic;
        self
    }

    /// Names a script's value as in a threshold: `checks{script:pay}`.
    #[must_use]
    fn of_script(mut self, script: &str) -> Self {
        self.name.metric = name_in_script(&self.name.metric, script);
        self
    }
}

pub(crate) fn name_in_script(metric: &str, script: &str) -> String {
    format!("{metric}{{script:{}}}", clean_text(script))
}
