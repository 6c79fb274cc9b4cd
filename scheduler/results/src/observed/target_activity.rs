//! What the target did during a test stage: the part of the recording between its start and its end. All times are
//! seconds after the start.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::observed::recording::{ObservedPods, Reading, Recording};
use crate::observed::series::UsageSeries;
use crate::observed::target_notes::{TargetNote, are_all_events_known, target_notes};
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
    /// `test`: its start and its end, in Unix time.
    pub fn new(recording: &Recording, test: &Range<i64>) -> Self {
        let mut pods_by_workload = BTreeMap::new();
        for observed in &recording.observed {
            let prefix = prefix(observed, &recording.observed);
            for (id, pod) in &observed.pods {
                let lifetime = pod.lifetime();
                if lifetime.start < test.end && test.start < lifetime.end {
                    let entry = pods_by_workload.entry(format!("{prefix}{}", pod.workload));
                    // This is a map, because two `--observe` options may select the same pod.
                    entry.or_insert_with(BTreeMap::new).insert(id, pod);
                }
            }
        }
        let workloads: Vec<_> = pods_by_workload
            .into_iter()
            .map(|(name, pods)| {
                let mut workload = Workload::new(name, &pods, test);
                workload.pods.forget_until(recording.seconds_missed(test));
                workload
            })
            .collect();
        let windows = recording
            .observed
            .iter()
            .map(|observed| observed.window_seconds);
        Self {
            workloads,
            are_all_events_known: are_all_events_known(recording, test),
            window_seconds: windows.max().unwrap_or_default(),
            queries: recording.queries.clone(),
            notes: target_notes(recording, test),
        }
    }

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

/// What distinguishes the workloads of these pods from others with the same name, such as `eu/shop/`.
fn prefix(observed: &ObservedPods, all: &[ObservedPods]) -> String {
    let mut prefix = String::new();
    if let Some(cluster) = &observed.cluster {
        prefix += &format!("{cluster}/");
    }
    if all
        .iter()
        .any(|other| other.namespace != observed.namespace)
    {
        prefix += &format!("{}/", observed.namespace);
    }
    prefix
}
