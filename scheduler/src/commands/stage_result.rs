//! The result of a stage that is over. It is written and printed once, when nothing can change its verdict.

use model::StageKind;
use program::terminal::print_error_line;
use protocol::{ScriptSummary, StageName};
use report::command_result::directory_of_test;
use report::subdirectory;
use report::{Destination, Pages};
use results::{OutputDirectory, ResultOptions, Summary};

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
    /// False if the result has no place in the history, or is already there.
    pub is_for_history: bool,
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
        let Self { summary, ending, .. } = self;
        match ending {
            StageEnding::Trial | StageEnding::Shown => {}
            StageEnding::NotStarted => {
                write_files(&summary, options).print();
                report::print_verdict(&summary);
            }
            StageEnding::Followed(extras) => {
                show_followed(&summary, *extras, directory, options, is_last)
            }
        }
        summary
    }
}

fn show_followed(
    summary: &Summary,
    extras: Extras,
    directory: Option<OutputDirectory>,
    options: &ResultOptions,
    is_last: bool,
) {
    let mut pages = Pages {
        report: report::write_result(summary, directory.as_ref()),
        history: None,
    };
    if extras.is_for_history {
        pages.history = report::keep_in_history(options, || report::json::summary_file(summary));
    }
    let mut has_script_printed = false;
    for (script, returned) in &extras.script_summaries {
        report::show_script_summary(
            returned,
            script.as_deref(),
            options.output,
            directory.as_ref(),
        );
        has_script_printed |=
            matches!(returned, ScriptSummary::Files(files) if files.contains_key("stdout"));
    }
    if let Some(logs) = extras.logs {
        print_error_line(format_args!("full output of k6 and the script: {logs}"));
    }
    let is_main_test = summary.kind == StageKind::Main;
    if summary.is_old && is_main_test {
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

pub fn write_files(summary: &Summary, options: &ResultOptions) -> Pages {
    let directory = results_directory(options, &summary.stage, summary.shows_stage);
    Pages {
        report: report::write_result(summary, directory.as_ref()),
        history: None,
    }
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
