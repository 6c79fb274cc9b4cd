//! What a command or a suite leaves behind if `tminus` is killed. The results of its tests alone would look like a build
//! that has passed.
//!
//! An error here fails nothing. If it lasts, it fails the result that takes the place of this one.

use std::ffi::OsString;
use std::io;

use chrono::Utc;
use compare::history::BuildRecord;
use report::{CommandResult, Deliverable};
use results::{OutputDirectory, ResultOptions};
use serde::{Deserialize, Serialize};
use tracing::debug;

use crate::files::result_files::write_files;

/// The history's record of a command or a suite that has not ended yet.
#[derive(Clone, Serialize, Deserialize)]
pub struct UnfinishedRecord {
    /// `--history`
    history: Option<OsString>,
    file_name: String,
}

impl UnfinishedRecord {
    pub fn new(options: &ResultOptions) -> Self {
        Self {
            history: options.history.clone().map(OsString::from),
            file_name: BuildRecord::new_file_name(Utc::now()),
        }
    }

    /// The page and the CSV get its row when the next build ends, because they take too long to write between two tests.
    pub fn save(&self, command: &CommandResult, options: &ResultOptions) {
        let Some(directory) = self.directory(options) else {
            return;
        };
        let mut record = BuildRecord::new(
            command.subject(),
            command.verdict(),
            command.last_line(),
            command.runs(),
            options,
        );
        record.unfinished = true;
        if let Err(error) = record.save(&self.file_name, &directory) {
            debug!("the history has no record of the unfinished build: {error}");
        }
    }

    pub(crate) fn remove(&self, directory: &OutputDirectory) -> io::Result<()> {
        directory.remove(&self.file_name)
    }

    /// None for a test that its command has given another history, because nothing would remove the record there.
    fn directory(&self, options: &ResultOptions) -> Option<OutputDirectory> {
        if options.history.clone().map(OsString::from) != self.history {
            return None;
        }
        options.history_for_saving()
    }
}

pub fn write_unfinished(command: &CommandResult, directory: &OutputDirectory) {
    if let Err(error) = write_files(command, directory) {
        debug!("the unfinished result is not written: {error:#}");
    }
}
