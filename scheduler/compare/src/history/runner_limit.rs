//! Whether runners that were short of something can explain why a load did not hold.

use protocol::without_tags;
use record::summary_file::Shortfall;
use record::{RunRecord, Step, StepDoubt, Unit};

/// The metrics that show how much load was sent.
const METRICS_OF_LOAD: [&str; 3] = ["dropped_iterations", "iterations", "http_reqs"];

/// Whether all that went wrong is slow responses and missing load. No weak runner makes a target answer 503.
pub fn runners_may_be_limit(run: &RunRecord) -> bool {
    let shortfalls = run.shortfalls();
    let missed = missed_metrics(run);
    let is_explained = |shortfall: &Shortfall| match shortfall {
        // Without a missed threshold, the script has failed the test.
        Shortfall::Threshold => !missed.is_empty(),
        Shortfall::MissingLoad => true,
        Shortfall::Hang | Shortfall::Failures | Shortfall::Exceptions => false,
    };
    run.has_run_to_end()
        && shortfalls.iter().all(is_explained)
        && missed.iter().all(|metric| is_time_or_load(run, metric))
        && run
            .tminus
            .run
            .steps
            .iter()
            .all(|step| lacks_only_time_or_load(run, step))
}

fn missed_metrics(run: &RunRecord) -> Vec<&String> {
    let metrics = run.metrics.0.iter();
    metrics
        .filter(|(_metric, fields)| fields.thresholds.values().any(|is_missed| *is_missed))
        .map(|(metric, _fields)| metric)
        .collect()
}

/// A step can miss a threshold that holds for the whole test.
fn lacks_only_time_or_load(run: &RunRecord, step: &Step) -> bool {
    let has_hung = matches!(step.doubt, Some(StepDoubt::Stall | StepDoubt::Hang));
    let is_of_time_or_load = |threshold: &String| {
        // Its name may begin with that of its script.
        let mut words = threshold.split(' ');
        words.any(|word| is_time_or_load(run, word))
    };
    !has_hung && !step.has_unlimited_errors() && step.missed.iter().all(is_of_time_or_load)
}

fn is_time_or_load(run: &RunRecord, metric: &str) -> bool {
    let name = without_tags(metric);
    // `http_reqs{status:503}` counts failures.
    let is_load = METRICS_OF_LOAD.contains(&name) && (name != "http_reqs" || metric == name);
    is_load || run.unit(name).or(run.unit(metric)) == Some(Unit::Time)
}

#[cfg(test)]
mod tests {
    use results::fixtures;
    use serde_json::json;

    use super::*;

    const PAY: &str = "http_req_duration{scenario:pay}";

    #[test]
    fn only_times_and_missing_load_can_be_the_runners_fault() {
        for (shortfalls, missed, expected) in [
            (&["threshold"][..], &[PAY][..], true),
            (&["threshold", "missingLoad"], &[PAY, "dropped_iterations"], true),
            (&["missingLoad"], &[], true),
            (&["threshold"], &["http_req_failed"], false),
            (&["threshold"], &[PAY, "http_req_failed"], false),
            (&["threshold"], &["http_reqs{status:503}"], false),
            (&["threshold", "failures"], &[PAY], false),
            (&["threshold"], &[], false),
            (&["hang"], &[], false),
            (&["exceptions"], &[], false),
        ] {
            let mut file =
                json!({"metrics": {}, "tminus": {"exitCode": 99, "shortfalls": shortfalls}});
            for metric in missed {
                file["metrics"][metric] = json!({"count": 9, "thresholds": {"count<1": true}});
            }
            let run = fixtures::run(file);
            assert_eq!(runners_may_be_limit(&run), expected, "{shortfalls:?} {missed:?}");
        }
    }

    #[test]
    fn the_same_holds_for_the_steps_of_a_run_that_passed() {
        for (mut step, expected) in [
            (json!({"missed": [format!("shop: {PAY} p(95)<500")]}), true),
            (json!({"doubt": "dropped"}), true),
            (json!({"missed": ["http_req_failed rate<0.01"]}), false),
            (json!({"missed": ["http_reqs{status:503} count<1"]}), false),
            (json!({"doubt": "failures"}), false),
        ] {
            step["requests"] = 40.into();
            let tminus = json!({"exitCode": 0, "shortfalls": [], "steps": [step]});
            let run = fixtures::run(json!({"metrics": {}, "tminus": tminus}));
            assert_eq!(runners_may_be_limit(&run), expected, "{step}");
        }
    }
}
