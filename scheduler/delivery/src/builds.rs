//! Gives each call of `tminus` its row in the history, however it ends. The errors are sentences for the verdict.

use std::io;

use compare::history::{BuildRecord, History, StoredBuilds};
use model::Error;
use program::url_text::name_without_secrets;
use protocol::clean::first_clean_line;
use record::RunId;
use record::summary_file::SummaryFile;
use report::{HistoryPage, Pages};
use results::{ExitReason, OutputDirectory, ResultOptions, Verdict};

use crate::files::history_files;
use crate::unfinished::record_run;

/// What the history must know about a build, besides its verdict.
pub struct BuildEnd<'a> {
    /// What its results are called.
    pub subject: String,
    pub runs: Vec<RunId>,
    pub options: &'a ResultOptions,
}

/// What one delivery has written to the history so far.
#[derive(Default)]
pub(crate) struct HistoryUpdate {
    written: Vec<(OutputDirectory, String)>,
}

impl HistoryUpdate {
    pub fn keep_run(
        &mut self,
        summary: SummaryFile,
        unfinished_record: Option<&str>,
        directory: &OutputDirectory,
    ) -> Result<(), String> {
        if let Some((run, name)) = summary.tminus.run_id().zip(unfinished_record) {
            record_run(run, name, directory);
        }
        let name = History::save(summary, directory)
            .map_err(|error| not_in_history_text(directory, &error))?;
        self.written
            .extend(name.map(|name| (directory.clone(), name)));
        Ok(())
    }

    /// Call this after the build's runs have been saved. Returns the updated `history.html`, if there is one.
    pub fn end_build(
        &mut self,
        build: &BuildEnd,
        verdict: Verdict,
        last_line: String,
    ) -> Result<Option<HistoryPage>, String> {
        let BuildEnd { subject, runs, options } = build;
        // A `k6 run` in the user's command is only a part of that command's build.
        let Some(directory) = options
            .history_for_saving()
            .filter(|_| !options.is_output_of_k6)
        else {
            return Ok(None);
        };
        let record = BuildRecord::new(subject.clone(), verdict, last_line, runs.clone(), options);
        let mut names = Vec::new();
        let saved = StoredBuilds::load(&directory, options)
            .and_then(|stored| stored.add(record, &directory));
        let page = saved.and_then(|name| {
            names.extend(name);
            if let Some(unfinished) = &options.unfinished_record {
                directory.remove(unfinished)?;
            }
            history_files::write_overview(runs, &directory, options, &mut names)
        });
        self.written
            .extend(names.into_iter().map(|name| (directory.clone(), name)));
        page.map_err(|error| not_in_history_text(&directory, &error))
    }

    /// Removes the files, whose verdict is no longer true. On a full disk, that also makes room for the true ones.
    pub fn take_back(&mut self) {
        for (directory, name) in self.written.drain(..) {
            // The result has failed anyway.
            let _ = directory.remove(name);
        }
    }
}

/// For a build that ends without a result. `subject`: what its results are called.
pub fn end_with_error(error: &Error, subject: String, options: &ResultOptions) {
    let verdict = Verdict::Failed(ExitReason::from_error(error));
    let why = match error.in_any_cluster() {
        // It may quote the command line, which can hold a secret.
        Error::Usage(_) | Error::InvalidObject(_) => {
            "tminus refused to start the test, and the build's log says why".to_owned()
        }
        _ => name_without_secrets(&first_clean_line(&error.to_string())),
    };
    let last_line = format!("failed with exit code {}: {why}", verdict.exit_code());
    let build = BuildEnd { subject, runs: Vec::new(), options };
    // The build has failed anyway, perhaps because of this very directory.
    let history = HistoryUpdate::default()
        .end_build(&build, verdict, last_line)
        .unwrap_or_default();
    crate::print(Pages { report: None, history }.paths());
}

fn not_in_history_text(directory: &OutputDirectory, error: &io::Error) -> String {
    format!("the result could not be saved in {}: {error}", directory.path().display())
}
