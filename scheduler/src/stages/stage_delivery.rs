//! Where the result of a stage goes.

use std::mem;
use std::rc::Rc;

use delivery::{BuildEnd, Delivery, deliver, results_directory};
use record::RunId;
use report::{StageResult, subdirectory};
use results::Summary;

use super::agenda::Agenda;

/// Where a stage is among those of its command.
#[derive(Clone, Copy)]
pub enum Place<'a> {
    /// Another stage follows.
    Earlier,
    /// It is the test with this number, and the result of the suite follows.
    InSuite(usize),
    /// Its verdict is the command's.
    Last { earlier: &'a [Rc<Summary>] },
}

/// Does nothing if the caller of the run takes its results.
pub fn deliver_stage(stage: &mut StageResult, place: Place, agenda: &Agenda) {
    if agenda.settings.caller.takes_result {
        return;
    }
    let options = &agenda.options;
    let summary = &stage.summary;
    let directory = results_directory(options, &summary.stage, summary.shows_stage);
    let mut delivery = Delivery {
        script_summaries: stage.script_summaries.clone(),
        returned_files: mem::take(&mut stage.returned_files),
        history: stage.history.clone(),
        ..Delivery::for_test(directory, options)
    };
    match place {
        Place::Earlier => {}
        Place::InSuite(number) => {
            delivery.directory = delivery
                .directory
                .map(|of_suite| of_suite.join(subdirectory(number)));
        }
        Place::Last { earlier } => {
            let mut runs = run_ids(earlier);
            runs.extend(summary.run_id());
            delivery.build = Some(BuildEnd { subject: summary.test_name.clone(), runs, options });
            stage.is_last = true;
        }
    }
    let Ok(()) = deliver(stage, delivery);
}

/// The IDs of those of these runs that have started.
pub fn run_ids(summaries: &[Rc<Summary>]) -> Vec<RunId> {
    summaries
        .iter()
        .filter_map(|summary| summary.run_id())
        .collect()
}
