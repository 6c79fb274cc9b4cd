//! The status reports that a Job's runners write to their Leases. A report is only parsed when it changes, because
//! there may be a thousand runners, and each one's final report contains everything that its k6 measured.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use futures_util::StreamExt;
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::ListParams;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, ResourceExt};
use model::Error;
use program::{lock, warn_if_it_lasts, warn_of_runner};
use protocol::store::kubernetes;
use protocol::store::kubernetes::{RUN_LABEL, pause_after_watch_error, watch_config};
use protocol::store::retry::retry_unless_refused;
use protocol::{Report, ReportedNumbers, RunnerName, StageName, StoreError};

/// How many Leases the API server sends at once. Each can be up to 256 kB.
const PAGE_SIZE: u32 = 100;
/// The maximum size of all reports together, in bytes. A thousand runners with the largest reports use half of it.
const MEMORY_BUDGET: usize = 512 * 1024 * 1024;

/// Each runner's latest report for each test stage (a warm-up, or the main test).
struct LastReports {
    by_runner: HashMap<(StageName, RunnerName), Arc<Report>>,
    /// The highest `resourceVersion` of each Lease, by its name.
    versions: HashMap<String, u128>,
    /// How much of the memory budget is left.
    free_bytes: usize,
}

impl LastReports {
    /// `most_bytes`: the maximum size of all reports together.
    fn new(most_bytes: usize) -> Self {
        Self {
            by_runner: HashMap::new(),
            versions: HashMap::new(),
            free_bytes: most_bytes,
        }
    }

    /// Stores the report in a Lease, unless a newer version of that has come first. The watch and a list can overtake
    /// each other.
    fn update(&mut self, lease: &Lease) -> Result<(), StoreError> {
        if let Some(version) = lease
            .resource_version()
            .and_then(|text| text.parse::<u128>().ok())
        {
            let highest = self.versions.entry(lease.name_any()).or_default();
            if version < *highest {
                return Ok(());
            }
            *highest = version;
        }
        // A Lease with this run's label may contain no report.
        if let Some(report) = kubernetes::report(lease)? {
            self.insert(report);
        }
        Ok(())
    }

    /// Stores a report in place of the runner's previous one. If the report is too large for the room that is left, its
    /// measurements are dropped.
    fn insert(&mut self, mut report: Report) {
        let key = (report.stage.clone(), report.runner.clone());
        if let Some(previous) = self.by_runner.remove(&key) {
            self.free_bytes += previous.memory();
        }
        if report.memory() > self.free_bytes {
            // Drop the large parts: the live metrics, and the final result.
            match &mut report.numbers {
                ReportedNumbers::NoneYet => {}
                ReportedNumbers::Counted(counted) => counted.counters = None,
                ReportedNumbers::Measured(measured) => {
                    measured.recent.clear();
                    measured.highlights = None;
                    if measured.result.take().is_some() {
                        let reason = "the reports of all runners together are too large";
                        report.reason = Some(reason.to_owned());
                    }
                }
            }
        }
        self.free_bytes = self.free_bytes.saturating_sub(report.memory());
        self.by_runner.insert(key, Arc::new(report));
    }
}

#[derive(Clone)]
pub struct Reports {
    leases: Api<Lease>,
    /// Selects this run's Leases.
    label_selector: String,
    last_reports: Arc<Mutex<LastReports>>,
}

impl Reports {
    /// Reads all reports, and keeps watching them while the program runs.
    pub async fn watch(leases: Api<Lease>, job_uid: &str) -> Result<Self, StoreError> {
        let label_selector = format!("{RUN_LABEL}={job_uid}");
        let last_reports = Arc::new(Mutex::new(LastReports::new(MEMORY_BUDGET)));
        let reports = Self { leases, label_selector, last_reports };
        retry_unless_refused(async || reports.read_all().await).await?;
        tokio::spawn(reports.clone().keep_watching());
        Ok(reports)
    }

    async fn keep_watching(self) {
        let leases_of_run = watch_config()
            .labels(&self.label_selector)
            .page_size(PAGE_SIZE);
        let mut changed_leases = watcher(self.leases.clone(), leases_of_run)
            .applied_objects()
            .boxed();
        while let Some(lease_or_error) = changed_leases.next().await {
            match lease_or_error {
                Ok(lease) => self.store_report_from(&lease),
                Err(watch_error) => {
                    // This returns `None` if the watch was only interrupted, which is normal. kube restarts it in any
                    // case.
                    if let Some(error) = pause_after_watch_error(watch_error).await {
                        warn_if_it_lasts(Error::from(error));
                    }
                }
            }
        }
    }

    /// Fetches and stores all reports. This catches up on any that the watch missed because its connection was dead.
    pub async fn read_all(&self) -> kube::Result<()> {
        let mut next_page = ListParams::default()
            .labels(&self.label_selector)
            .limit(PAGE_SIZE);
        loop {
            let page = self.leases.list(&next_page).await?;
            for lease in &page.items {
                self.store_report_from(lease);
            }
            match page.metadata.continue_ {
                Some(token) if !token.is_empty() => next_page = next_page.continue_token(&token),
                // This was the last page.
                _ => return Ok(()),
            }
        }
    }

    fn store_report_from(&self, lease: &Lease) {
        if let Err(error) = self.lock().update(lease) {
            // Each runner may cause a different error, so only the first few are logged.
            warn_of_runner(format!("a runner's report: {error}"));
        }
    }

    /// The last reports of all runners for all stages.
    pub fn all(&self) -> Vec<Arc<Report>> {
        self.lock().by_runner.values().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, LastReports> {
        lock(&self.last_reports)
    }
}

#[cfg(test)]
mod tests {
    use protocol::{Interval, LatencyHistogram};
    use serde_json::json;

    use super::*;

    #[test]
    fn an_older_lease_does_not_replace_a_newer_one() {
        for (versions, expected) in [(["9", "10"], "10"), (["10", "9"], "10"), (["b", "a"], "a")] {
            let mut reports = LastReports::new(MEMORY_BUDGET);
            for version in versions {
                let mut report = Report::new(&StageName::main(), &"a".into());
                report.reason = Some(version.to_owned());
                let lease = json!({"metadata": {
                    "name": "tminus-a-main", "resourceVersion": version,
                    "annotations": {"tminus/report": serde_json::to_string(&report).unwrap()},
                }});
                reports
                    .update(&serde_json::from_value(lease).unwrap())
                    .unwrap();
            }
            let kept = reports.by_runner.values().next().unwrap();
            assert_eq!(kept.reason.as_deref(), Some(expected), "{versions:?}");
        }
    }

    #[test]
    fn reports_for_which_there_is_no_room_come_without_a_result() {
        let mut reports = LastReports::new(1_000_000);
        let mut with_result = 0;
        for number in 0..10 {
            let runner = RunnerName::new(number.to_string());
            let mut report = Report::new(&StageName::main(), &runner);
            model::fixtures::measured_in(&mut report).result = Some("a".repeat(240_000));
            // The second report replaces the first one, and needs no more room.
            reports.insert(report.clone());
            reports.insert(report);
            let last = &reports.by_runner[&(StageName::main(), runner)];
            assert_eq!(last.numbers.result().is_none(), last.reason.is_some());
            with_result += usize::from(last.numbers.result().is_some());
        }
        assert_eq!(with_result, 4);
        assert_eq!(reports.by_runner.len(), 10);
    }

    #[test]
    fn the_names_of_requests_need_room_as_well() {
        let mut interval = Interval::default();
        for number in 0..1000 {
            let latency = LatencyHistogram::default();
            interval
                .by_name
                .insert(format!("GET /orders/{number}"), latency);
        }
        let mut report = Report::new(&StageName::main(), &"a".into());
        let recent = (0..60).map(|second| (second, interval.clone()));
        model::fixtures::measured_in(&mut report)
            .recent
            .extend(recent);
        for (most_bytes, seconds) in [(1_000_000, 0), (100_000_000, 60)] {
            let mut reports = LastReports::new(most_bytes);
            reports.insert(report.clone());
            let kept = reports.by_runner.values().next().unwrap();
            assert_eq!(kept.numbers.measured().unwrap().recent.len(), seconds);
        }
    }
}
