//! The result of a stage that is over. It is written and printed once, when nothing can change its verdict.

use model::StageKind;
use program::terminal::print_error_line;
use protocol::{ScriptSummary, StageName};
use report::command_result::directory_of_test;
use report::subdirectory;
use report::{Destination, Pages};
use results::{Finding, OutputDirectory, ResultOptions, Summary};
use tracing::warn;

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
    /// `--find-limit` writes and prints the results of its trials itself.
    Trial,
    /// It was the last test of a suite, and has been shown as such.
    Shown,
    Followed(Box<Extras>),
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
    /// Writes its files, and prints it. `is_last`: whether this is the command's last stage.
    pub fn show(self, options: &ResultOptions, is_last: bool) -> Summary {
        let directory = results_directory(options, &self.summary.stage, self.summary.shows_stage);
        self.show_in(directory, options, is_last)
    }

    /// The same for the test with this number in a suite.
    pub fn show_in_suite(self, options: &ResultOptions, number: usize) -> Summary {
        let of_suite = results_directory(options, &self.summary.stage, self.summary.shows_stage);
        let is_last = false;
        self.show_in(
            of_suite.map(|directory| directory.join(subdirectory(number))),
            options,
            is_last,
        )
    }

    fn show_in(
        self,
        directory: Option<OutputDirectory>,
        options: &ResultOptions,
        is_last: bool,
    ) -> Summary {
        let Self { mut summary, ending, .. } = self;
        match ending {
            StageEnding::Trial | StageEnding::Shown => {}
            StageEnding::NotStarted => {
                write_files(&summary, options).print();
                report::print_verdict(&summary);
            }
            StageEnding::Followed(extras) => {
                show_followed(&mut summary, *extras, directory, options, is_last)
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
    is_last: bool,
) {
    let pages = save(summary, &extras, directory.as_ref(), options);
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
    report::print_result(summary, &pages, destination, is_last);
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
        match report::keep_in_history(report::json::summary_file(summary), history, options) {
            Ok(page) => pages.history = Some(page),
            Err(why) => not_saved = not_saved.or(Some(why)),
        }
    }

    if let Some(why) = not_saved {
        summary.findings.push(Finding::NotSaved(why));
        // The files that can be written must not say that it has passed.
        pages.report =
            directory.and_then(|directory| report::write_result(summary, directory).ok());
    }
    pages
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
