//! What is kept in memory of an earlier run's result, because there may be thousands.

use std::sync::Arc;

use record::summary_file::{RunFields, SeriesFields, SharedNames, TminusFields};
use record::{FoundRun, RunRecord, StageTotals};

/// For a run that the user has named. It keeps its intervals, because `tminus compare` draws them.
pub fn small_run(found: FoundRun, names: &mut SharedNames) -> FoundRun {
    let file = found.file.map(Arc::unwrap_or_clone).map(|mut whole| {
        names.share(&mut whole.metrics);
        let over_time = whole.tminus.run.over_time.clone();
        let mut small = without_details(whole);
        small.tminus.run.over_time = over_time;
        Arc::new(small)
    });
    FoundRun { file, ..found }
}

/// Removes the large parts that no comparison reads.
pub fn without_details(file: RunRecord) -> RunRecord {
    let mut run = RunFields {
        runners: Vec::new(),
        thresholds: Vec::new(),
        errors: None,
        figures: Default::default(),
        groups: Vec::new(),
        target: None,
        ..file.tminus.run
    };
    // The metrics have their numbers. What is left only says that the run had them.
    run.totals = run.totals.map(|_| StageTotals::default());
    run.series = run.series.map(|_| SeriesFields::default());
    run.plan = run.plan.map(|_| Vec::new());
    if let Some(requests) = &mut run.requests {
        requests.counts = Vec::new();
    }
    // With steps, the intervals show whether the target stayed down.
    if run.steps.is_empty() {
        run.over_time = Vec::new();
    }
    for script in &mut run.scripts {
        script.over_time = Vec::new();
    }
    let tminus = TminusFields {
        baseline: None,
        baseline_runs: None,
        baseline_steps: None,
        runner_metrics: None,
        runner_thresholds: None,
        trials: None,
        run,
        ..file.tminus
    };
    RunRecord { metrics: file.metrics, tminus }
}
