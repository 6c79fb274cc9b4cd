//! A container that runs several tests. Each has a result of its own, as in a command of `tminus local`.

use std::rc::Rc;

use coordinator::EndedStage;
use model::test_label;
use report::command_result::{CommandResult, show_suite};
use report::test_of_command::{TestEnd, TestOfCommand};
use results::command::SuiteEnd;
use results::{ResultOptions, Summary, Verdict};

use super::build_row::run_ids;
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

    pub fn options_of_next_test(&self, options: &ResultOptions) -> ResultOptions {
        ResultOptions {
            earlier_tests: self.tests.iter().map(TestOfCommand::earlier_test).collect(),
            ..options.clone()
        }
    }

    /// Shows the test that has just ended, and adds it to the suite.
    pub fn show_test(
        &mut self,
        mut test: StageResult,
        ended: &EndedStage,
        wanted_tests: Option<usize>,
        options: &ResultOptions,
    ) -> Summary {
        let number = self.tests.len() + 1;
        let script = ended.outcome.name_of_script();
        test.summary.stage_label = test_label(number, &script);
        if !ended.is_closed {
            test.summary.mark_as_current();
        }
        if let Some(directory) = results_directory(options, &test.summary.stage, true) {
            // The first test's live page is there.
            report::remove_page(&directory);
        }
        let summary = test.show_in_suite(options, number);
        let has_gates = !options.gates().is_empty();
        self.tests
            .push(TestOfCommand::new(number, script, has_gates, TestEnd::Run(&summary)));
        self.end = SuiteEnd {
            started: summary.started,
            after_k6: ended.after_k6.clone(),
            was_stopped: ended.was_stopped_after_test,
            was_delivered: false,
            wanted_tests,
        };
        summary
    }

    /// `last`: the result of its last test. `earlier`: those of the stages before its first.
    pub fn show(
        mut self,
        last: &Summary,
        earlier: &[Rc<Summary>],
        options: &ResultOptions,
    ) -> Verdict {
        self.tests[0].earlier_runs = run_ids(earlier);
        let mut result = CommandResult::for_suite(self.name, &self.end, self.tests);
        let directory = results_directory(options, &last.stage, last.shows_stage);
        show_suite(&mut result, directory.as_ref(), options);
        result.verdict()
    }
}
