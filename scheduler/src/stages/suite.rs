//! A container that runs several tests. Each has a result of its own, as in a command of `tminus local`.

use std::mem;
use std::rc::Rc;

use coordinator::EndedStage;
use delivery::{deliver_command, record_tests, results_directory, write_unfinished};
use model::test_label;
use record::RunId;
use report::{CommandResult, Deliverable, StageResult, TestOfCommand};
use results::command::SuiteEnd;
use results::{Aftermath, ResultOptions, Summary, Verdict, judge_aftermath};

use super::agenda::Agenda;
use super::stage_delivery::{Place, deliver_stage, run_ids};

pub struct Suite {
    name: String,
    /// The stages before its first test, until that test has them.
    earlier_runs: Vec<RunId>,
    tests: Vec<TestOfCommand>,
    end: SuiteEnd,
    /// None until it is delivered.
    pub verdict: Option<Verdict>,
}

impl Suite {
    /// `earlier`: the results of the stages before its first test.
    pub fn new(name: String, earlier: &[Rc<Summary>]) -> Self {
        Self {
            name,
            earlier_runs: run_ids(earlier),
            tests: Vec::new(),
            end: SuiteEnd::default(),
            verdict: None,
        }
    }

    pub fn options_of_next_test(&self, options: &ResultOptions) -> ResultOptions {
        ResultOptions {
            earlier_tests: self.tests.iter().map(TestOfCommand::earlier_test).collect(),
            ..options.clone()
        }
    }

    /// Delivers the test that has just ended, and adds it to the suite.
    pub fn deliver_test(&mut self, test: &mut StageResult, ended: &EndedStage, agenda: &Agenda) {
        let options = &agenda.options;
        let number = self.tests.len() + 1;
        let script = ended.outcome.name_of_script();
        test.summary.stage_label = test_label(number, &script);
        // How a suite's script ends says nothing about its last test.
        let after_k6 = if ended.outcome.is_in_suite() {
            Vec::new()
        } else {
            ended.after_k6.clone()
        };
        let aftermath = Aftermath {
            after_k6,
            is_of_running_suite: !ended.is_closed,
            ..Aftermath::default()
        };
        judge_aftermath(&mut test.summary, &aftermath);
        if let Some(directory) = results_directory(options, &test.summary.stage, true) {
            // The first test's live page is there.
            delivery::remove_page(&directory);
        }
        deliver_stage(test, Place::InSuite(number), agenda);
        let has_gates = !options.gates().is_empty();
        let mut of_suite = TestOfCommand::from_stage(number, script, has_gates, test);
        of_suite.earlier_runs = mem::take(&mut self.earlier_runs);
        self.tests.push(of_suite);
        self.write_so_far(&test.summary, options);
        self.end = SuiteEnd {
            started: test.summary.started,
            was_stopped: ended.was_stopped_after_test,
            wanted_tests: agenda.settings.options.tests,
            ..SuiteEnd::default()
        };
    }

    /// `last`: the result of the test that has just ended.
    fn write_so_far(&mut self, last: &Summary, options: &ResultOptions) {
        let result = CommandResult::unfinished(self.name.clone(), mem::take(&mut self.tests));
        if let Some(directory) = results_directory(options, &last.stage, last.shows_stage) {
            write_unfinished(&result, &directory);
        }
        record_tests(&result, options);
        self.tests = result.tests;
    }

    /// `last`: the result of its last test.
    pub fn deliver(&mut self, last: &Summary, aftermath: &Aftermath, options: &ResultOptions) {
        self.end.after_k6 = [&aftermath.after_k6[..], &aftermath.shown_by_pods].concat();
        self.end.was_delivered = aftermath.was_delivered;
        let mut result =
            CommandResult::for_suite(self.name.clone(), &self.end, mem::take(&mut self.tests));
        deliver_command(
            &mut result,
            results_directory(options, &last.stage, last.shows_stage),
            options,
        );
        self.verdict = Some(result.verdict());
    }
}
