//! Gives each call of `tminus` its row in the history, however it ends.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::rc::Rc;

use compare::history::{BuildRecord, RunId};
use model::Error;
use program::url_text::name_without_secrets;
use protocol::clean::first_clean_line;
use report::Pages;
use results::{ExitReason, ResultOptions, Summary, Verdict};

/// The IDs of those of these runs that have started.
pub fn run_ids(summaries: &[Rc<Summary>]) -> Vec<RunId> {
    summaries
        .iter()
        .filter_map(|summary| run_id(summary))
        .collect()
}

fn run_id(summary: &Summary) -> Option<RunId> {
    Some(RunId { start_at: summary.start_at?, subject: summary.test_name.clone() })
}

/// For a build that ends with the stage `last`. Returns what [`report::end_build`] does.
pub fn end_with_stage(
    last: &Summary,
    earlier: &[Rc<Summary>],
    options: &ResultOptions,
) -> Result<Option<PathBuf>, String> {
    let record = || {
        let mut runs = run_ids(earlier);
        runs.extend(run_id(last));
        BuildRecord::new(
            last.test_name.clone(),
            last.verdict(),
            report::verdict(last),
            runs,
            options,
        )
    };
    report::end_build(record, options)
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
    let record = || BuildRecord::new(subject, verdict, last_line, Vec::new(), options);
    // The build has failed anyway, perhaps because of this very directory.
    let history = report::end_build(record, options).unwrap_or_default();
    Pages { report: None, history }.print();
}

/// What the results of these Jobs are called, as far as the options tell. `clusters`: their names, if there are several.
pub fn subject_of_jobs(
    jobs: BTreeSet<&str>,
    namespace: Option<&str>,
    clusters: BTreeSet<&str>,
) -> String {
    kubernetes::jobs::name_of_jobs(jobs, namespace.unwrap_or("its namespace"), clusters)
}
