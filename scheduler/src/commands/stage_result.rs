//! The result of a stage that is over. It is written and printed once, when nothing can change its verdict.

use std::path::PathBuf;
use std::rc::Rc;

use model::StageKind;
use program::terminal::print_error_line;
use protocol::{ScriptSummary, StageName};
use report::command_result::directory_of_test;
use report::subdirectory;
use report::{Destination, Pages};
use results::{Finding, OutputDirectory, ResultOptions, Summary};
use tracing::warn;

use super::build_row::end_with_stage;
use super::local::new_directory;

pub struct StageResult {
    pub summary: Summary,
    pub ending: StageEnding,
    /// Whether its containers have come to another test.
    pub has_further_test: bool,
}

/// How far a stage got, which decides what there is to show.
pub enum StageEnding {
    /// An earlier stage has failed.
    NotStarted,
    /// The caller takes the result.
    Taken,
    /// It was the last test of a suite, and has been shown as such.
    Shown,
    Followed(Box<Extras>),
}

/// Where a stage is among those of its command.
#[derive(Clone, Copy)]
pub enum Place<'a> {
    /// Another stage follows, or the result of a suite.
    Earlier,
    /// Its verdict is the command's.
    Last { earlier: &'a [Rc<Summary>] },
}

/// What goes with the result of a stage that was followed.
pub struct Extras {
    /// None if the result has no place in the history, or is already there.
    pub history: Option<OutputDirectory>,
    /// What each script's handleSummary() returned. The only script of a test has no name.
    pub script_summaries: Vec<(Option<String>, ScriptSummary)>,
    /// Names the logs that contain more than the terminal has shown.
    pub logs: Option<String>,
}

impl StageResult {
    /// Writes its files, and prints it.
    pub fn show(self, options: &ResultOptions, place: Place) -> Summary {
        let directory = results_directory(options, &self.summary.stage, self.summary.shows_stage);
        self.show_in(directory, options, place)
    }

    /// The same for the test with this number in a suite.
    pub fn show_in_suite(self, options: &ResultOptions, number: usize) -> Summary {
        let of_suite = results_directory(options, &self.summary.stage, self.summary.shows_stage);
        self.show_in(
            of_suite.map(|directory| directory.join(subdirectory(number))),
            options,
            Place::Earlier,
        )
    }

    fn show_in(
        self,
        directory: Option<OutputDirectory>,
        options: &ResultOptions,
        place: Place,
    ) -> Summary {
        let Self { mut summary, ending, .. } = self;
        match ending {
            StageEnding::Taken | StageEnding::Shown => {}
            StageEnding::NotStarted => {
                let mut pages = write_files(&summary, options);
                if let Place::Last { earlier } = place {
                    pages.history = end_with_stage(&summary, earlier, options)
                        .inspect_err(|why| warn!("{why}"))
                        .unwrap_or_default();
                }
                pages.print();
                report::print_verdict(&summary);
            }
            StageEnding::Followed(extras) => {
                show_followed(&mut summary, *extras, directory, options, place)
            }
        }
        summary
    }
}

fn show_followed(
    summary: &mut Summary,
    extras: Extras,
    directory: Option<OutputDirectory>,
    options: &ResultOptions,
    place: Place,
) {
    let mut pages = save(summary, &extras, directory.as_ref(), options);
    if let Place::Last { earlier } = place {
        match end_with_stage(summary, earlier, options) {
            Ok(page) => pages.history = page,
            Err(why) => pages.report = fail_as_not_saved(summary, why, directory.as_ref()),
        }
    }
    let has_script_printed = extras.script_summaries.iter().any(|(_script, returned)| {
        matches!(returned, ScriptSummary::Files(files) if files.contains_key("stdout"))
    });
    if let Some(logs) = extras.logs {
        print_error_line(format_args!("full output of k6 and the script: {logs}"));
    }
    let is_main_test = summary.kind == StageKind::Main;
    if summary.is_old && is_main_test && !summary.verdict().has_failed() {
        print_error_line(
            "this test had already finished. A new one needs a new Job, or with --store a new --run",
        );
    }
    // As in `k6 run a.js | jq`, nothing may follow the summary that k6 or the script has printed.
    let has_k6_printed = summary.shows_k6 || summary.measured().is_none();
    let has_other_output = has_k6_printed || has_script_printed || !is_main_test;
    let destination = if !options.is_output_of_k6 {
        Destination::Output(options.output)
    } else if has_other_output {
        Destination::Error
    } else {
        Destination::LikeK6
    };
    report::print_result(summary, &pages, destination, matches!(place, Place::Last { .. }));
}

/// Writes the result and the script's files, and prints the script's text. What cannot be written fails the stage.
fn save(
    summary: &mut Summary,
    extras: &Extras,
    directory: Option<&OutputDirectory>,
    options: &ResultOptions,
) -> Pages {
    let mut pages = Pages::default();
    let mut not_saved = None;
    if let Some(directory) = directory {
        match report::write_result(summary, directory) {
            Ok(page) => pages.report = Some(page),
            Err(error) => not_saved = report::why_not_saved(&error, options),
        }
    }

    // Plain k6 would have written the script's files, so they need no `--results`.
    let mut of_script = directory.cloned();
    for (script, returned) in &extras.script_summaries {
        if report::has_script_files(returned) {
            of_script.get_or_insert_with(|| OutputDirectory::named_by_user(new_directory()));
        }
        let shown = report::show_script_summary(
            returned,
            script.as_deref(),
            options.output,
            of_script.as_ref(),
        );
        if let Err(error) = shown {
            not_saved = not_saved.or(report::why_not_saved(&error, options));
        }
    }

    if let Some(history) = &extras.history {
        let kept = report::keep_in_history(report::json::summary_file(summary), history);
        not_saved = not_saved.or(kept.err());
    }

    if let Some(why) = not_saved {
        pages.report = fail_as_not_saved(summary, why, directory);
    }
    pages
}

/// Writes the result again, because the files that can be written must not say that it has passed. Returns the report's path.
fn fail_as_not_saved(
    summary: &mut Summary,
    why: String,
    directory: Option<&OutputDirectory>,
) -> Option<PathBuf> {
    if !summary
        .findings
        .iter()
        .any(|finding| matches!(finding, Finding::NotSaved(_)))
    {
        summary.findings.push(Finding::NotSaved(why));
    }
    report::write_result(summary, directory?).ok()
}

/// Writes the result of a stage that has failed anyway.
pub fn write_files(summary: &Summary, options: &ResultOptions) -> Pages {
    let directory = results_directory(options, &summary.stage, summary.shows_stage);
    let report = directory.and_then(|directory| {
        report::write_result(summary, &directory)
            .inspect_err(|error| warn!("the result could not be written: {error:#}"))
            .ok()
    });
    Pages { report, history: None }
}

/// The directory for a stage's result. `None` without `--results`.
pub fn results_directory(
    options: &ResultOptions,
    stage: &StageName,
    shows_stage: bool,
) -> Option<OutputDirectory> {
    Some(directory_of_stage(options.results.as_ref()?, stage, shows_stage))
}

/// The directory for one stage's result, given the `--results` directory.
pub fn directory_of_stage(
    results: &OutputDirectory,
    stage: &StageName,
    shows_stage: bool,
) -> OutputDirectory {
    if shows_stage {
        directory_of_test(&results.join(stage.for_container().to_string()), stage.test_number())
    } else {
        // The main test of `local` has no directory of its own.
        results.clone()
    }
}
