//! What the target did during a test stage. All times are seconds after the start.

use std::ops::Range;

use crate::observed::series::{Reading, UsageSeries};
use crate::observed::target_notes::TargetNote;
use crate::observed::target_workload::Workload;

#[derive(Debug, Default)]
pub struct TargetActivity {
    /// Sorted by name.
    pub workloads: Vec<Workload>,
    /// Whether all selected pods were watched for the whole test.
    pub are_all_events_known: bool,
    /// Over how many seconds metrics-server says that it averages CPU values.
    pub window_seconds: i64,
    pub queries: Vec<Query>,
    /// For the verdict: the first time that the target was restarted or redeployed, or lost a pod.
    pub disruption: Option<String>,
    /// What could not be observed.
    pub notes: Vec<TargetNote>,
}

/// The answer to a `--query`.
#[derive(Debug, Clone)]
pub struct Query {
    /// With several clusters, the cluster's name comes first.
    pub text: String,
    /// Each time series with its labels. The one with the highest value comes first.
    pub series: Vec<(String, UsageSeries)>,
}

impl TargetActivity {
    pub fn workloads_and_containers(&self) -> impl Iterator<Item = &Workload> {
        self.workloads.iter().flat_map(Workload::with_containers)
    }
}

impl Query {
    /// `answer`: the readings of each time series, with its labels.
    pub fn new(text: String, answer: Vec<(String, Vec<Reading>)>, test: &Range<i64>) -> Self {
        let mut all: Vec<_> = answer
            .into_iter()
            .filter_map(|(labels, readings)| {
                let mut series = UsageSeries::default();
                series.add(&labels, &readings, test);
                Some((series.peak()?.value, labels, series))
            })
            .collect();
        all.sort_by(|(one, ..), (other, ..)| other.total_cmp(one));
        let series = all
            .into_iter()
            .map(|(_peak, labels, series)| (labels, series));
        Self { text, series: series.collect() }
    }

    /// The comment at the end of the query, as in `sum(up) # Servers`, or else the whole query.
    pub fn title(&self) -> &str {
        match self.text.rsplit_once(" # ") {
            // A quote shows that the `#` is part of a string.
            Some((_query, comment)) if !comment.contains('"') => comment,
            _ => &self.text,
        }
    }
}
