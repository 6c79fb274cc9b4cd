//! Runners on one machine each write files of their own, such as `report.runner-1.html` for `report.html`.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;
use nix::unistd::geteuid;
use program::k6_command::path_of_runner;
use program::k6_log::BEFORE_HANDLE_SUMMARY;
use serde_json::json;
use tracing::warn;

use super::LoadTest;
use crate::agent_options::RunOptions;
use crate::k6::script::archive::literal;
use crate::k6::summary_export::{SummaryExport, users_export};

/// A JavaScript module that wraps the user's script, and adds the runner's name to the files of its handleSummary().
const RENAME_FILES_MODULE: &str =
    concat!(include_str!("../../k6/named_files.js"), include_str!("../../k6/with_name.js"));

impl LoadTest {
    /// Wraps the script in [`RENAME_FILES_MODULE`]. k6 then gets both as an archive on its standard input.
    pub(super) fn add_runner_name_to_summary_files(
        &mut self,
        options: &RunOptions,
    ) -> io::Result<()> {
        if let Some(name) = &self.name_in_files
            && let Some(archive) = &self.script.archive
            && self.script.has_handle_summary
        {
            // A file with the script's lines may be data, and must get no other line.
            let console_output = self.command.setting("console-output").unwrap_or_default();
            let needs_marker = console_output.is_empty() && self.reads_log() && !self.is_start_only;
            let marker = needs_marker.then(|| format!("{BEFORE_HANDLE_SUMMARY} only {name}"));
            let placeholders = [
                ("'RUNNER'", literal(name)),
                ("'LOG_MARKER'", json!(marker).to_string()),
                ("'WRITES_USERS_NAMES'", self.writes_users_names(options).to_string()),
            ];
            self.standard_input = archive.with_module(RENAME_FILES_MODULE, &placeholders)?;
            self.command.set_archive(archive.input_path().into());
        }
        Ok(())
    }

    /// Whether this runner also writes its summary under the names that the user chose. If no summary of all runners
    /// takes them, the first runner of a script does, so that a later command finds no earlier run's file there.
    pub fn writes_users_names(&self, options: &RunOptions) -> bool {
        self.first_runner_writes_users_names(options) && options.index() == Some(0)
    }

    /// Whether this runner's summary may have a file that only the first runner writes under the user's name.
    pub fn leaves_file_to_first_runner(&self, options: &RunOptions) -> bool {
        let users_path = users_export(&self.command).map(PathBuf::from);
        let may_rename_file = self.script.has_handle_summary || self.path_of_export() != users_path;
        may_rename_file
            && self.first_runner_writes_users_names(options)
            && options.index() != Some(0)
    }

    fn first_runner_writes_users_names(&self, options: &RunOptions) -> bool {
        let settings = &options.settings;
        let has_merged_summary = !self.is_start_only && settings.script.is_none();
        self.name_in_files.is_some() && !has_merged_summary && !settings.is_warm_up
    }

    /// Where this runner's k6 writes the user's `--summary-export`.
    pub(super) fn path_of_export(&self) -> Option<PathBuf> {
        let users_path = PathBuf::from(users_export(&self.command)?);
        let runner = self.name_in_files.as_deref();
        let own_path = runner.and_then(|runner| path_of_runner(&users_path, runner));
        Some(own_path.unwrap_or(users_path))
    }

    /// k6 takes only one path for `--summary-export`, so the user's is a copy. Returns whether there is one now.
    pub fn copy_export_to_users_name(&self) -> bool {
        let written = self
            .export
            .as_ref()
            .ok()
            .and_then(SummaryExport::written_file);
        let (Some(own_path), Some(users_path)) = (written, users_export(&self.command)) else {
            return false;
        };
        let is_stream = matches!(users_path.as_str(), "stdout" | "stderr");
        if is_stream || own_path == Path::new(&users_path) {
            return false;
        }
        copy_as_owner(own_path, Path::new(&users_path))
            .inspect_err(|error| warn!("cannot write {users_path}: {error}"))
            .is_ok()
    }
}

/// Root may have started k6 as another user, and must then replace only what that k6 could.
fn copy_as_owner(from: &Path, to: &Path) -> anyhow::Result<()> {
    let mut cp = Command::new("cp");
    if geteuid().is_root() {
        let file = from.symlink_metadata()?;
        cp.uid(file.uid()).gid(file.gid());
    }
    let status = cp.arg("--").args([from, to]).status()?;
    ensure!(status.success(), "cp has failed");
    Ok(())
}
