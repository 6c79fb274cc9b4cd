//! Examples for tests: results, and the runners that they come from.

mod finding_fixtures;
mod step_fixtures;

pub use finding_fixtures::{findings, many_failed};
pub use model::fixtures::*;
pub use record::file_fixtures::*;
pub use step_fixtures::{steps, steps_with_requests};

use model::{RunnerState, ScriptRunners, StageOutcome};
use protocol::{Condition, Report, RunnerResult, TallyRule};
use record::RunRecord;

use crate::checks::context::Context;
use crate::checks::runner_checks::{Assessment, assess_runners};
use crate::compared::Comparison;
use crate::judging::{decide_stage, measure_stage};
use crate::summary::measured::MeasuredStage;
use crate::summary::{StageNumbers, Summary};

/// The result of a stage whose runners were followed to their ends.
pub fn summary(outcome: &StageOutcome) -> Summary {
    summary_in(&Context::default(), outcome)
}

pub fn summary_in(context: &Context, outcome: &StageOutcome) -> Summary {
    judge(outcome, assessment(outcome), context)
}

/// The result of a stage that has no earlier runs.
pub fn judge(outcome: &StageOutcome, assessment: Assessment, context: &Context) -> Summary {
    let alone = measure_stage(outcome, assessment, context);
    decide_stage(alone, Comparison::default(), outcome, context)
}

/// `compare`: gets the stage, and the change that its gate allows.
pub fn compared_summary(
    context: &Context,
    outcome: &StageOutcome,
    compare: impl FnOnce(&RunRecord, Option<f64>) -> Comparison,
) -> Summary {
    let alone = measure_stage(outcome, assessment(outcome), context);
    let comparison = alone
        .to_record()
        .map_or_default(|now| compare(&now, context.gate_for(&alone)));
    decide_stage(alone, comparison, outcome, context)
}

fn assessment(outcome: &StageOutcome) -> Assessment {
    let results = outcome.reported.results.clone();
    let waited = true;
    assess_runners(outcome, results, waited)
}

pub fn measured(summary: &Summary) -> &MeasuredStage {
    summary.measured().expect("it was measured")
}

pub fn measured_mut(summary: &mut Summary) -> &mut MeasuredStage {
    match &mut summary.numbers {
        StageNumbers::Measured(measured) => measured,
        StageNumbers::Counted(_) => panic!("it was not measured"),
    }
}

/// A stage in which each runner has a script of its own, with the runner's name.
pub fn outcome_of_scripts(mut runners: Vec<RunnerState>) -> StageOutcome {
    let mut scripts = Vec::new();
    for runner in &mut runners {
        runner.script = Some(runner.name.to_string());
        scripts.push(ScriptRunners { name: runner.name.to_string(), wanted: 1 });
    }
    StageOutcome { scripts, ..outcome(runners) }
}

/// Gives a finished runner the tallies of its thresholds. `values`: a metric's samples in one of the `seconds`.
pub fn with_tallies(
    runner: RunnerState,
    seconds: usize,
    values: impl Fn(&str, usize) -> Vec<f64>,
) -> RunnerState {
    let mut report = Report::clone(&runner.report.expect("it has ended"));
    let packed = report.numbers.result().expect("it has a result");
    let mut result = RunnerResult::unpack(packed).expect("it was packed");
    for (name, metric) in &result.metrics {
        for expression in metric.thresholds.keys() {
            let Some(rule) = Condition::parse(expression)
                .as_ref()
                .and_then(TallyRule::for_condition)
            else {
                continue;
            };
            let of_metric = result.tallies.entry(name.clone()).or_default();
            let tallies = of_metric.entry(expression.clone()).or_default();
            for second in 0..seconds {
                for value in values(name, second) {
                    tallies.add(second, rule.tally(1, value));
                }
            }
        }
    }
    measured_in(&mut report).result = Some(result.pack().expect("it is small"));
    from_report(report)
}
