//! A container that runs several tests. Each has a result of its own, as in a command of `tminus local`.

use coordinator::{Backend, Run};
use model::{Outcome, Runner};
use report::command_result::{CommandResult, show_suite};
use report::test_of_command::{TestEnd, TestOfCommand};
use results::command::SuiteEnd;
use results::{Baseline, ResultOptions, Summary, Verdict};

use super::stage_result::{StageResult, results_directory};

pub struct Suite {
    name: String,
    tests: Vec<TestOfCommand>,
    pub end: SuiteEnd,
}

impl Suite {
    pub fn new(name: String) -> Self {
        Self { name, tests: Vec::new(), end: SuiteEnd::default() }
    }

    /// Shows the test that has just ended, and adds it to the suite.
    pub fn show_test(
        &mut self,
        mut test: StageResult,
        run: &Run<impl Backend>,
        options: &ResultOptions,
    ) -> Summary {
        let number = self.tests.len() + 1;
        let script = script_of(&run.outcome);
        test.summary.stage_label = format!("test {number}, {script}");
        if !run.is_closed() {
            test.summary.mark_as_current();
        }
        if let Some(directory) = results_directory(options, &test.summary.stage, true) {
            // The first test's live page is there.
            let _ = report::remove_old(&directory);
        }
        let summary = test.show_in_suite(options, number);
        let has_gates = !options.gates().is_empty();
        self.tests.push(TestOfCommand::new(
            number,
            script.to_owned(),
            has_gates,
            TestEnd::Run(&summary),
        ));
        self.end = SuiteEnd {
            started: summary.started,
            after_k6: run.after_k6.clone(),
            was_stopped: run.was_stopped_after_test(),
        };
        summary
    }

    /// `last`: the result of its last test.
    pub fn show(self, last: &Summary, options: &ResultOptions) -> Verdict {
        let result = CommandResult::of_suite(self.name, &self.end, self.tests);
        let directory = results_directory(options, &last.stage, last.shows_stage);
        show_suite(&result, directory.as_ref(), options.output);
        result.verdict()
    }
}

fn script_of(outcome: &Outcome) -> &str {
    outcome
        .runners
        .iter()
        .find_map(Runner::script_file)
        .unwrap_or("k6 run")
}

/// `Job load, test 2, search.js in shop`. `--history` finds earlier runs by name, so the first test has the name that it
/// would have as the only one.
pub fn name_in_suite(outcome: &Outcome) -> String {
    match outcome.test_name.split_once(" in ") {
        Some((job, namespace)) if outcome.stage.is_further_test() => {
            format!("{job}, {}, {} in {namespace}", outcome.stage.label(), script_of(outcome))
        }
        _ => outcome.test_name.clone(),
    }
}

/// The options for a stage's test, whose `--baseline` may have the results of a whole suite.
pub fn options_of_test(options: &ResultOptions, outcome: &Outcome) -> ResultOptions {
    let mut of_test = options.clone();
    if outcome.stage.is_further_test()
        || (outcome.is_in_cluster && options.baselines.iter().any(Baseline::is_of_further_test))
    {
        keep_baselines_of_test(&mut of_test, &outcome.test_name, outcome.stage.test_number());
    }
    of_test
}

pub fn keep_baselines_of_test(options: &mut ResultOptions, name: &str, number: usize) {
    let former_name = options.former_name.of(name);
    let baselines = &mut options.baselines;
    let is_of_test =
        |baseline: &Baseline| baseline.is_of_test(name) || baseline.is_of_test(&former_name);
    if baselines.iter().any(is_of_test) {
        baselines.retain(is_of_test);
    } else if number > 1 {
        // Without any, `--baseline-fail` would pass as it does when a history begins.
        baselines.iter_mut().for_each(Baseline::mark_as_other_test);
    }
}
