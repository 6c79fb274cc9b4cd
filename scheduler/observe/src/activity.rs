//! Finds what the target did during a test stage: the part of the recording between its start and its end.

use std::collections::BTreeMap;
use std::ops::Range;

use results::TargetActivity;

use crate::notes::{are_all_events_known, target_notes};
use crate::output::target_lines::disruption_text;
use crate::pod_counts::forget_until;
use crate::recording::{ObservedPods, Recording};
use crate::workloads::workload;

/// `test`: its start and its end, in Unix time.
pub fn activity(recording: &Recording, test: &Range<i64>) -> TargetActivity {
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
            let mut workload = workload(name, &pods, test);
            forget_until(&mut workload.pods, recording.seconds_missed(test));
            workload
        })
        .collect();
    let windows = recording
        .observed
        .iter()
        .map(|observed| observed.window_seconds);
    TargetActivity {
        disruption: disruption_text(&workloads),
        workloads,
        are_all_events_known: are_all_events_known(recording, test),
        window_seconds: windows.max().unwrap_or_default(),
        queries: recording.queries.clone(),
        notes: target_notes(recording, test),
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
