//! `--baseline` may name the results that the new run replaces. In a command of `local`, the first test has replaced them
//! when the second begins, so `tminus local` hands over what it has read.

use std::ffi::OsString;
use std::sync::Arc;

use record::{FoundRun, RunRecord};
use results::ResultOptions;
use serde::{Deserialize, Serialize};

use super::sent_file;

#[derive(Serialize, Deserialize)]
pub struct ReplacedBaselines {
    /// `--baseline`
    paths: Vec<OsString>,
    runs: Vec<SentRun>,
}

/// A [`FoundRun`].
#[derive(Serialize, Deserialize)]
struct SentRun {
    path: OsString,
    file: Result<SentFile, String>,
    has_suite_passed: Option<bool>,
}

#[derive(Serialize, Deserialize)]
struct SentFile(#[serde(with = "sent_file")] Arc<RunRecord>);

impl ReplacedBaselines {
    /// None unless a run of `--baseline` is in `--results`.
    pub fn from_options(options: &ResultOptions) -> Option<Self> {
        let results = options.results.as_ref()?.path().canonicalize().ok()?;
        let is_replaced = |run: &FoundRun| {
            let path = run.path.canonicalize();
            path.is_ok_and(|path| path.starts_with(&results))
        };
        if !options.baseline_files.iter().any(is_replaced) {
            return None;
        }
        let runs = options.baseline_files.iter().cloned().map(|run| SentRun {
            path: run.path.into(),
            file: run.file.map(SentFile),
            has_suite_passed: run.has_suite_passed,
        });
        Some(Self { paths: paths(options), runs: runs.collect() })
    }

    /// Does nothing if the command has given this test another `--baseline`.
    pub fn restore(self, options: &mut ResultOptions) {
        if paths(options) != self.paths {
            return;
        }
        let runs = self.runs.into_iter().map(|run| FoundRun {
            path: run.path.into(),
            file: run.file.map(|sent| sent.0),
            has_suite_passed: run.has_suite_passed,
        });
        options.baseline_files = runs.collect();
    }
}

fn paths(options: &ResultOptions) -> Vec<OsString> {
    options.baselines.iter().map(OsString::from).collect()
}
