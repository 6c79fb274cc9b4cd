//! Says why something that the user asked for could not be checked.

use program::units::clock_text;
use protocol::measurements::SETUP;
use results::{Demand, Mismatch, Obstacle, TargetNote};

use crate::wording::common::test_names::TestNames;

const UNCERTAIN_TEST: &str = "it is not certain which test this is: a `k6 run` of its script never started \
    (choose each test with -e)";

/// `--min-load was not evaluated: no scenario plans its iterations`
pub fn not_evaluated_text(demand: &Demand, obstacle: &Obstacle, names: &TestNames) -> String {
    let what = match demand {
        Demand::Threshold(name) | Demand::AddedThreshold(name) => &names.threshold(name),
        Demand::MinLoad => "--min-load",
        Demand::SkipFirst => "the test",
    };
    let why = match obstacle {
        Obstacle::NoSamples => "the metric has no samples",
        Obstacle::AllSamplesSkipped => "--skip-first left out all its samples",
        Obstacle::FailedBeforeCut(part) if part == SETUP => {
            "it fails in setup(), which --skip-first left out"
        }
        Obstacle::FailedBeforeCut(scenario) => &format!(
            "it fails in the scenario {scenario}, which --skip-first left out. If that is a warm-up, put `warm` in its name"
        ),
        Obstacle::NoSuchStatistic => "the metric has no such statistic",
        Obstacle::MixedTypes => "the metric's type differs between the scripts",
        Obstacle::NotMeasured => "the metric was not measured",
        Obstacle::TagsNotMeasured => {
            "the metric was not measured. Metrics with tags are measured only for the script's own thresholds, and \
             for a --threshold that is given before the start"
        }
        Obstacle::NotObserved => "it needs --observe",
        Obstacle::NotObservedThroughout => {
            "--observe has not watched the target's pods for the whole test"
        }
        Obstacle::NoSuchWorkload => "--observe found no such workload",
        Obstacle::ExceptionsNotCounted => "not all runners could count the exceptions in k6's log",
        Obstacle::NoPlan => "no scenario plans its iterations",
        Obstacle::CutNotApplied => "not all runners applied --skip-first",
        Obstacle::UnplacedSamples => {
            "a runner's clock was set, and some of its samples may be on either side of the cut"
        }
        Obstacle::NoLoadAfterCut => {
            "a script finished no request and no iteration after --skip-first"
        }
    };
    format!("{what} was not evaluated: {why}")
}

/// `--baseline-fail judged nothing, because the earlier runs planned another load, or did not pass`
pub fn ruled_out_text(mismatches: &[Mismatch]) -> String {
    format!("--baseline-fail judged nothing, because {}", mismatches_text(mismatches))
}

/// The same without a gate.
pub fn unused_history_text(mismatches: &[Mismatch]) -> String {
    if mismatches == [Mismatch::UncertainTest] {
        // Either option can have this reason.
        return format!("nothing was compared, because {UNCERTAIN_TEST}");
    }
    let option = if mismatches == [Mismatch::NewTest] {
        "--baseline"
    } else {
        "--history"
    };
    format!("{option} compared nothing, because {}", mismatches_text(mismatches))
}

pub fn mismatches_text(mismatches: &[Mismatch]) -> String {
    let mut differences = Vec::new();
    for mismatch in mismatches {
        let difference = match mismatch {
            Mismatch::NoRuns => return "there is no earlier run yet".to_owned(),
            Mismatch::NewTest => return "this test is new".to_owned(),
            Mismatch::UncertainTest => return UNCERTAIN_TEST.to_owned(),
            Mismatch::OtherTest(name) => &format!("are of other tests, such as {name}"),
            Mismatch::OtherName(name) => &format!(
                "are of other tests, such as {name} (if only the name changes, give each run the same --history-name)"
            ),
            Mismatch::OtherMode => "differ from this one in --start-only",
            Mismatch::OtherLoad => "planned another load",
            Mismatch::OtherCut => "had another --skip-first",
            Mismatch::OtherInterleaving => "differ in whether their arrivals were interleaved",
            Mismatch::OtherUnit => "have no maximum load in this unit",
            Mismatch::Failed => "did not pass",
            Mismatch::MoreFailedRequests => "had more failed requests",
            Mismatch::FewerIterations => "completed fewer of their planned iterations",
            Mismatch::Exceptions => "threw too many exceptions",
        };
        differences.push(difference.to_owned());
    }
    format!("the earlier runs {}", differences.join(", or "))
}

/// What could not be observed of the target.
pub fn target_note_text(note: &TargetNote) -> String {
    match note {
        TargetNote::BeganLate { second } => format!(
            "the target was not observed before {}, so earlier events may be missing",
            clock_text(*second)
        ),
        TargetNote::NotListed { pods } => {
            format!("the API server did not list the pods of {pods} in time")
        }
        TargetNote::MetricsGap { pods, time } => format!(
            "the CPU and memory of {pods} are unknown from {} to {}: metrics-server had no data, or tminus was not \
             running",
            clock_text(time.start),
            clock_text(time.end)
        ),
        TargetNote::NoMetrics { pods } => format!(
            "metrics-server did not measure {pods} during the test. By default, it measures only once a minute, so it \
             can miss short tests"
        ),
        TargetNote::Problem(text) => text.clone(),
    }
}
