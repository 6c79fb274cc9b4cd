//! The thresholds on a run's times. With them, a team says which tests it has, and how long each may take.

use protocol::{Condition, without_tags};
use record::{RunRecord, Unit};

use crate::values::basis::limited_statistic;

pub struct TimeThreshold<'a> {
    pub metric: &'a str,
    pub statistic: &'a str,
    condition: Condition<'a>,
}

/// Only of Trends that have samples.
pub fn time_thresholds(run: &RunRecord) -> impl Iterator<Item = TimeThreshold<'_>> {
    let times = run
        .metrics
        .trends()
        .filter(move |trend| run.unit(without_tags(trend)).or(run.unit(trend)) == Some(Unit::Time));
    times.flat_map(move |metric| {
        let expressions = run.metrics.0[metric].thresholds.keys();
        expressions.filter_map(move |expression| {
            let statistic = limited_statistic(expression).filter(|name| *name != "count")?;
            Some(TimeThreshold { metric, statistic, condition: Condition::parse(expression)? })
        })
    })
}

impl TimeThreshold<'_> {
    /// Whether its value rises if the target's queue grows. The quickest request, or the time to connect, need not.
    pub fn sees_queue(&self) -> bool {
        let phase = without_tags(self.metric).strip_prefix("http_req_");
        self.statistic != "min" && phase.is_none_or(|name| matches!(name, "duration" | "waiting"))
    }

    /// False for `p(95)>=0`, which only shows the value.
    pub fn is_upper_limit(&self) -> bool {
        !self.condition.holds(f64::MAX)
    }
}
