//! Keeps runners from overwriting each other's files. Those of `tminus local` write parts. Others cannot join any, so
//! they refuse to share a file of samples.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::unistd::geteuid;
use program::k6_command::is_file;
use program::k6_log::BEFORE_HANDLE_SUMMARY;
use protocol::parts::Format;
use serde_json::{Value, json};

use super::LoadTest;
use crate::agent_options::RunOptions;
use crate::end::EndReason;
use crate::k6::own_parts::OwnParts;
use crate::k6::summary_export::users_export;
use crate::k6::written_files::{WrittenFile, written_files};
use crate::runner::after_load::wait_for_verdict::is_behind_script;

/// A JavaScript module that wraps the user's script, and turns the files of its handleSummary() into parts.
const OWN_SUMMARY_MODULE: &str =
    concat!(include_str!("../../k6/own_summary.js"), include_str!("../../k6/as_parts.js"));

impl LoadTest {
    pub(super) fn announce_files(&self, options: &RunOptions) -> io::Result<Option<OwnParts>> {
        let mut files = written_files(&self.command, &self.script.k6_version);
        let export = users_export(&self.command).filter(|_| !options.settings.is_warm_up);
        files.extend(export.map(|path| WrittenFile { path, format: Format::Report }));
        let is_whole_script = self.is_start_only && options.settings.runners == Some(1);
        let has_own_paths =
            is_behind_script(options) || self.script.summary_reads_index() || is_whole_script;
        let parts =
            OwnParts::announce(&options.runner, &files, &self.script.opened, has_own_paths)?;
        // As in `sudo -u load k6 run`.
        let may_change_user = geteuid().is_root() && self.command.program > 0;
        if may_change_user && let Some(parts) = &parts {
            parts.open_to_other_users()?;
        }
        Ok(parts)
    }

    /// Wraps the script in [`OWN_SUMMARY_MODULE`]. k6 then gets both as an archive on its standard input.
    pub(super) fn write_summary_as_parts(&mut self, options: &RunOptions) -> io::Result<()> {
        if let Some(parts) = self.parts_of_own_summary()
            && let Some(archive) = &self.script.archive
            && self.script.has_handle_summary
        {
            // A file with the script's lines may be data, and must get no other line.
            let console_output = self.command.setting("console-output").unwrap_or_default();
            let needs_marker = console_output.is_empty() && self.reads_log() && !self.is_start_only;
            let marker = format!("{BEFORE_HANDLE_SUMMARY} only {}", options.runner);
            let placeholders = [
                ("'PARTS'", parts.to_string()),
                ("'LOG_MARKER'", json!(needs_marker.then_some(marker)).to_string()),
            ];
            self.standard_input = archive.with_module(OWN_SUMMARY_MODULE, &placeholders)?;
            self.command.set_archive(archive.input_path().into());
        }
        Ok(())
    }

    /// The value that `as_parts.js` describes. None if k6 writes the files of handleSummary() to the user's paths.
    fn parts_of_own_summary(&self) -> Option<Value> {
        // In the default mode, the call for the whole test brings them back.
        if let Some(files) = self.files_to_return.as_ref().filter(|_| self.is_start_only) {
            return Some(files.for_summary());
        }
        let is_whole = false;
        let keeps_paths = false;
        Some(self.parts.as_ref()?.for_summary(is_whole, keeps_paths))
    }

    /// None if k6 writes the user's `--summary-export` to the user's path, or not at all.
    pub(super) fn part_of_export(&self) -> Option<&Path> {
        if let Some(files) = &self.files_to_return {
            return files.part_of_export();
        }
        self.parts
            .as_ref()?
            .part(users_export(&self.command)?.as_ref())
    }

    /// Where this runner's k6 writes the user's `--summary-export`.
    pub(super) fn path_of_export(&self) -> Option<PathBuf> {
        let part = self.part_of_export().map(PathBuf::from);
        part.or(users_export(&self.command).map(PathBuf::from))
    }

    /// Fails if another runner writes its samples to the same file. Call this before k6 starts, because k6 empties
    /// these files, and again when it has created them.
    pub fn lock_samples(&self, options: &RunOptions) -> Result<(), EndReason> {
        if options.is_started_by_tminus_local() {
            return Ok(());
        }
        let mut locks = program::lock(&self.sample_locks);
        locks.clear();
        for written in written_files(&self.command, &self.script.k6_version) {
            let path = &written.path;
            if !written.has_samples() || !is_file(path) || !Path::new(path).is_file() {
                continue;
            }
            // NFS locks only a file that is open for writing.
            let Ok(file) = File::options().append(true).open(path) else {
                continue;
            };
            if try_lock(&file).is_err_and(|error| matches!(error, Errno::EAGAIN | Errno::EACCES)) {
                let name = if options.is_local() {
                    "the runner's name"
                } else {
                    "$(HOSTNAME), with HOSTNAME in `env` as a fieldRef to metadata.name,"
                };
                return Err(EndReason::Usage(format!(
                    "another runner writes its samples to {path} too, and they would overwrite each other: put \
                     {name} into that path"
                )));
            }
            locks.push(file);
        }
        Ok(())
    }
}

/// Locks one byte far beyond the file's end. SMB enforces locks, so one on the whole file would keep k6 from writing.
fn try_lock(file: &File) -> nix::Result<()> {
    let byte = libc::flock {
        l_type: libc::F_WRLCK as libc::c_short,
        l_whence: libc::SEEK_SET as libc::c_short,
        l_start: 1 << 62,
        l_len: 1,
        l_pid: 0,
    };
    fcntl(file, FcntlArg::F_OFD_SETLK(&byte)).map(drop)
}
