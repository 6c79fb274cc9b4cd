//! What a history keeps of one call of `tminus`, beside the results of its runs. A build that never got to a run has
//! nothing else there.

use std::ops::Not;
use std::path::Path;
use std::{fs, io};

use chrono::{DateTime, Utc};
use protocol::exit;
use record::{Pipeline, RunId, RunMetadata};
use results::{OutputDirectory, ResultOptions, Verdict, pipeline_from_environment};
use serde::{Deserialize, Serialize};

use crate::test_id::TestId;

/// The file is JSON, but must not pass for a result in `--baseline history/*.json`.
pub const BUILD_EXTENSION: &str = "build";

/// It is stored, so no key may change.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BuildRecord {
    /// The version of tminus that wrote it.
    pub version: String,
    /// Its Job or command, such as `Job checkout in load-test`.
    pub subject: String,
    /// `--history-name`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history_name: Option<String>,
    pub ended_at: DateTime<Utc>,
    pub exit_code: u8,
    /// Whether it passed with warnings.
    pub amber: bool,
    /// The last line of its log.
    pub verdict: String,
    #[serde(flatten)]
    pub pipeline: Pipeline,
    /// `--note`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Those of its runs that the history has, in their order.
    pub runs: Vec<RunId>,
    /// Whether any of its runs may have got a start time. None before 0.23.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_started: Option<bool>,
    /// Whether it has not ended. `ended_at` is then when it began, or when its last test ended.
    #[serde(skip_serializing_if = "Not::not")]
    pub unfinished: bool,
}

impl BuildRecord {
    /// For a build that ends now.
    pub fn new(
        subject: String,
        verdict: Verdict,
        last_line: String,
        runs: Vec<RunId>,
        options: &ResultOptions,
    ) -> Self {
        Self {
            version: protocol::VERSION.to_owned(),
            subject,
            history_name: options.history_name.clone(),
            ended_at: Utc::now(),
            exit_code: verdict.exit_code(),
            amber: verdict == Verdict::Doubtful,
            verdict: last_line,
            pipeline: pipeline_from_environment(),
            note: options.note(),
            // A test whose process was killed has left no word of its start.
            has_started: Some(!runs.is_empty() || verdict.exit_code() == exit::SIGKILLED),
            runs,
            unfinished: false,
        }
    }

    /// It tells only the Job or command.
    pub(super) fn test(&self) -> TestId {
        let tested = RunMetadata {
            history_name: self.history_name.clone(),
            pipeline: self.pipeline.clone(),
            ..RunMetadata::default()
        };
        TestId::new(&self.subject, &tested)
    }

    pub(super) fn has_never_started(&self) -> bool {
        let is_code_before_start =
            self.runs.is_empty() && [exit::USAGE, exit::NO_PLAN].contains(&self.exit_code);
        let has_started = self.has_started.unwrap_or(!is_code_before_start);
        !has_started && !self.unfinished
    }

    /// It has a random part, because builds that share the directory may end at the same time.
    pub fn new_file_name(time: DateTime<Utc>) -> String {
        let time = time.format("%Y-%m-%dT%H-%M-%S%.3fZ");
        format!("{time}-{:04x}.{BUILD_EXTENSION}", rand::random::<u16>())
    }

    pub fn save(&self, name: &str, directory: &OutputDirectory) -> io::Result<()> {
        directory.write(name, &serde_json::to_vec_pretty(self)?)
    }

    /// None if the file is missing or damaged.
    pub fn read(path: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(path).ok()?).ok()
    }

    /// Oldest first. The runs of a damaged record count as builds of their own.
    pub(super) fn read_all(directory: &Path) -> io::Result<Vec<Self>> {
        let mut records = Vec::new();
        for entry in fs::read_dir(directory)? {
            let path = entry?.path();
            if path.is_file() && path.extension() == Some(BUILD_EXTENSION.as_ref()) {
                records.extend(Self::read(&path));
            }
        }
        records.retain(|record| !record.subject.is_empty());
        records.sort_by_key(|record| record.ended_at);
        Ok(records)
    }
}
