//! Runners on one machine each write files of their own, such as `report.runner-1.html` for `report.html`.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use nix::fcntl::AtFlags;
use nix::sys::stat::{Mode, fstat, fstatat};
use nix::unistd::{UnlinkatFlags, unlinkat};
use program::k6_command::path_of_runner;
use program::k6_log::BEFORE_HANDLE_SUMMARY;
use serde_json::json;
use tempfile::NamedTempFile;
use tracing::warn;

use super::LoadTest;
use crate::agent_options::RunOptions;
use crate::k6::named_files::replaced_files;
use crate::k6::script::archive::literal;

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
            if has_only_own_summary(options) {
                let list = NamedTempFile::new_in(self.directory())?;
                // The command may start k6 as another user.
                list.as_file()
                    .set_permissions(Permissions::from_mode(0o622))?;
                self.summary_paths = Some(list);
            }
            let list = self
                .summary_paths
                .as_ref()
                .map(|list| list.path().to_string_lossy());
            // A file with the script's lines may be data, and must get no other line.
            let console_output = self.command.setting("console-output").unwrap_or_default();
            let needs_marker =
                console_output.is_empty() && self.reads_log() && !options.settings.start_only;
            let marker = needs_marker.then(|| format!("{BEFORE_HANDLE_SUMMARY} only {name}"));
            let placeholders = [
                ("'RUNNER'", literal(name)),
                ("'LOG_MARKER'", json!(marker).to_string()),
                ("'LIST_OF_PATHS'", json!(list).to_string()),
            ];
            self.standard_input = archive.with_module(RENAME_FILES_MODULE, &placeholders)?;
            self.command.set_archive(archive.input_path().into());
        }
        Ok(())
    }

    /// Removes the files that plain k6 would have replaced, because a later command would take them for this test's.
    /// Returns the names that the user gave them. Call this after k6 exits.
    pub fn remove_outdated_files(&self, options: &RunOptions) -> Vec<PathBuf> {
        let Some(runner) = self
            .name_in_files
            .as_ref()
            .filter(|_| has_only_own_summary(options))
        else {
            return Vec::new();
        };
        let mut paths = replaced_files(&self.command);
        paths.extend(self.paths_of_handle_summary().unwrap_or_default());
        paths.retain(|path| path_of_runner(path, runner).is_some_and(|own| own.is_file()));
        for path in paths.iter().filter(|path| path.is_file()) {
            // Another runner may be quicker.
            if let Err(error) = remove_beside_own_file(path, runner)
                && error.kind() != ErrorKind::NotFound
            {
                warn!("{} is from an earlier run, and cannot be removed: {error}", path.display());
            }
        }
        paths
    }

    fn paths_of_handle_summary(&self) -> Option<Vec<PathBuf>> {
        let json = fs::read(self.summary_paths.as_ref()?).ok()?;
        serde_json::from_slice(&json).ok()
    }
}

/// Removes only what k6's user could remove too, because the script names the path, and the agent may be root. The
/// runner's own file shows that this user may write to the directory. A link is removed, and its target stays.
fn remove_beside_own_file(path: &Path, runner: &str) -> io::Result<()> {
    // Use one directory handle for all steps, so that swapping the directory cannot bypass the checks.
    let directory = File::open(path.with_file_name("."))?;
    let name = Path::new(path.file_name().unwrap_or_default());
    let own_name = path_of_runner(name, runner).unwrap_or_default();
    // This fails unless the runner's own file is in this directory.
    let own = fstatat(&directory, &own_name, AtFlags::AT_SYMLINK_NOFOLLOW)?;
    let old = fstatat(&directory, name, AtFlags::AT_SYMLINK_NOFOLLOW)?;
    // In a directory with the sticky bit, users may remove only their own files.
    let is_shared_like_tmp = fstat(&directory)?.st_mode & Mode::S_ISVTX.bits() != 0;
    if is_shared_like_tmp && old.st_uid != own.st_uid {
        return Err(ErrorKind::PermissionDenied.into());
    }
    Ok(unlinkat(&directory, name, UnlinkatFlags::NoRemoveDir)?)
}

/// Whether no summary of all runners is going to take the names that the user chose.
fn has_only_own_summary(options: &RunOptions) -> bool {
    let settings = &options.settings;
    (settings.start_only || settings.script.is_some()) && !settings.is_warm_up
}
