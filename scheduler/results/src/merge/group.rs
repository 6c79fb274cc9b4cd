//! Separate results for each script and for each cluster, if a test has several. They show what the overall result
//! hides, for instance that the target is close to one cluster and far from another.

use std::collections::{BTreeMap, HashSet};

use protocol::RunnerResult;
use record::RunnerRow;

use crate::merge::merged_result::MergedResult;

/// The runners of one script, or of one cluster.
#[derive(Debug, Clone)]
pub struct RunnerGroup {
    /// The name of the script or the cluster.
    pub name: String,
    /// How many of these runners started.
    pub started: usize,
    /// What these runners measured together.
    pub merged: MergedResult,
}

/// A group for each script. Empty if all runners have the same script.
pub fn groups_by_script(runners: &[RunnerRow], results: &[RunnerResult]) -> Vec<RunnerGroup> {
    groups(runners, results, |runner| runner.script.as_deref())
}

/// A group for each cluster. Empty if all runners are in one cluster.
pub fn groups_by_cluster(runners: &[RunnerRow], results: &[RunnerResult]) -> Vec<RunnerGroup> {
    groups(runners, results, |runner| runner.cluster.as_deref())
}

/// Groups the runners, and merges the results of each group.
///
/// `group_name_of`: returns a runner's script or cluster. If the test has only one, the function returns None, and
/// there are no groups.
fn groups(
    runners: &[RunnerRow],
    results: &[RunnerResult],
    group_name_of: impl Fn(&RunnerRow) -> Option<&str>,
) -> Vec<RunnerGroup> {
    let mut runners_by_name: BTreeMap<&str, Vec<&RunnerRow>> = BTreeMap::new();
    for runner in runners {
        if let Some(name) = group_name_of(runner) {
            runners_by_name.entry(name).or_default().push(runner);
        }
    }
    runners_by_name
        .into_iter()
        .map(|(name, members)| RunnerGroup {
            name: name.to_owned(),
            started: members.iter().filter(|runner| runner.has_started).count(),
            merged: MergedResult::new(&results_of(&members, results)),
        })
        .collect()
}

/// Selects the results that belong to these runners.
pub fn results_of<'a>(
    runners: &[&RunnerRow],
    results: &'a [RunnerResult],
) -> Vec<&'a RunnerResult> {
    let names: HashSet<_> = runners.iter().map(|row| &row.runner).collect();
    results
        .iter()
        .filter(|result| names.contains(&result.runner))
        .collect()
}

#[cfg(test)]
mod tests {
    use chrono::TimeDelta;
    use model::{RunnerEnd, Status};
    use protocol::{Phase, Report, StageName};
    use serde_json::json;

    use crate::fixtures;

    #[test]
    fn each_cluster_has_a_group_if_there_are_several() {
        let mut runners = Vec::new();
        for (cluster, count) in [("eu", 2), ("eu", 3), ("us", 4)] {
            let metrics = json!({"http_reqs": {"count": count, "rate": 1}});
            let name = format!("{cluster}/{count}");
            let mut runner = fixtures::finished(&name, 0, metrics);
            runner.cluster = Some(cluster.to_owned());
            runners.push(runner);
        }
        let summary = fixtures::summary(&fixtures::outcome(runners.clone()));
        let mut groups = Vec::new();
        for group in &fixtures::measured(&summary).clusters {
            let requests = group.merged.value("http_reqs", "count");
            groups.push((group.name.as_str(), group.started, requests));
        }
        assert_eq!(groups, [("eu", 2, Some(5.0)), ("us", 1, Some(4.0))]);

        // This runner was killed right after its start, before it could report the start.
        let mut report = Report::new(&StageName::main(), &"us/killed".into());
        report.phase = Phase::Armed;
        let mut killed = fixtures::from_report(report);
        let killed_at = Some(fixtures::start_at() + TimeDelta::seconds(1));
        killed.status = Status::Ended(RunnerEnd { at: killed_at, ..RunnerEnd::killed(None) });
        killed.cluster = Some("us".to_owned());
        let with_killed =
            fixtures::summary(&fixtures::outcome([runners.clone(), vec![killed]].concat()));
        assert_eq!(with_killed.started, 4);
        assert_eq!(fixtures::measured(&with_killed).clusters[1].started, 2);

        for runner in &mut runners {
            runner.cluster = None;
        }
        let summary = fixtures::summary(&fixtures::outcome(runners));
        assert!(fixtures::measured(&summary).clusters.is_empty());
    }
}
