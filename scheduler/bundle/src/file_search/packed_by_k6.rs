//! Finds the files that a script reads, with the k6 on this machine. `k6 archive` runs the script's init code, and
//! packs all files that this code imports and opens.
//!
//! The script may come from a stranger, for example in a pull request. So k6 inherits only `PATH` and `HOME`, and gets
//! no network: otherwise a script could read a local file, and leak its content in the URL of an import.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use std::{env, io};

use nix::sys::signal::Signal;
use program::k6_command::{FLAGS_NOT_FOR_ARCHIVE, K6Command};
use program::signals;
use tokio::process::Command;
use tokio::time::timeout;

/// How long `k6 archive` may take. Nearly all scripts finish much earlier.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(30);
/// A link to `/`. k6 gets the script's path with this prefix, as in `/proc/self/root/home/me/main.js`, for two reasons:
///
/// - It shows how the script opened each file in the archive: relative paths inherit the prefix, absolute ones do not.
/// - It keeps the paths intact, because `k6 archive` anonymizes the user's name in those that start with `/home`.
const ROOT: &str = "/proc/self/root";
/// A proxy that does not exist, so that k6 cannot download modules. Nothing can listen on port 0.
const DEAD_PROXY: &str = "http://127.0.0.1:0";

/// The files that a script reads.
#[derive(Default)]
pub struct ReadFiles {
    /// The script, and the files that it opens by relative paths. The pods get them. Both sets store absolute paths.
    pub relative: BTreeSet<PathBuf>,
    /// The files that the script opens by absolute paths. In a pod, such a path does not lead to this machine's file.
    pub absolute: BTreeSet<PathBuf>,
}

/// Why k6 did not list the files.
#[derive(Debug, thiserror::Error)]
pub enum NotListed {
    /// k6 could not load the script. Its message is not kept, because a script could put a secret file into it.
    #[error("k6 archive: {0}")]
    Rejected(ExitStatus),
    #[error(transparent)]
    Other(#[from] io::Error),
}

/// Runs the init code of the script, and returns the files that it reads.
///
/// `k6`: the command that runs the script. `runners`: the number of runners, which the script can read.
pub async fn read_files(
    k6: &K6Command,
    script: &Path,
    runners: usize,
) -> Result<ReadFiles, NotListed> {
    // macOS has no such link. k6 would seem to reject the script there.
    fs::metadata(ROOT)?;
    let directory = tempfile::tempdir()?;
    let archive = directory.path().join("archive.tar");
    let mut command = archive_command(k6, script, runners, &archive);
    let Ok(exit_result) = timeout(ARCHIVE_TIMEOUT, command.status()).await else {
        return Err(io::Error::from(io::ErrorKind::TimedOut).into());
    };
    let status = exit_result?;
    if !status.success() {
        return Err(NotListed::Rejected(status));
    }

    let mut files = ReadFiles::default();
    // k6 puts `/a/main.js` into the archive as `file/a/main.js`.
    let root_in_archive = format!("file{ROOT}");
    for entry in tar::Archive::new(File::open(&archive)?).entries_with_seek()? {
        let entry = entry?;
        if entry.header().entry_type().is_dir() {
            continue;
        }
        let path = entry.path()?;
        if let Ok(below_root) = path.strip_prefix(&root_in_archive) {
            // The path inherited the prefix `ROOT` from the script's path, so the script opened it by a relative path.
            files.relative.insert(Path::new("/").join(below_root));
        } else if let Ok(below_root) = path.strip_prefix("file") {
            // The path lacks the prefix `ROOT`, so the script opened it by an absolute path.
            let anonymized_path = Path::new("/").join(below_root);
            files.absolute.insert(restore_user_name(&anonymized_path));
        }
    }
    // The script is missing if it is itself an archive: its files then keep the paths of the machine that created it.
    if !files.relative.contains(script) {
        return Err(io::Error::other("k6 archive did not report the script's path").into());
    }
    Ok(files)
}

/// Restores the user's name in a path from the archive, where `/home/me/users.csv` is `/home/nobody/users.csv`.
fn restore_user_name(path: &Path) -> PathBuf {
    match (path.strip_prefix("/home/nobody"), env::home_dir()) {
        (Ok(path_at_home), Some(home)) => home.join(path_at_home),
        _ => path.to_owned(),
    }
}

/// The variables that the script will have in the first runner.
pub fn variables_of_first_runner(runners: usize) -> [(&'static str, String); 3] {
    [
        ("TMINUS_INDEX", "0".to_owned()),
        ("TMINUS_STAGE", "main".to_owned()),
        ("TMINUS_RUNNERS", runners.to_string()),
    ]
}

/// The command that writes all files of the script into an archive.
fn archive_command(k6: &K6Command, script: &Path, runners: usize, archive: &Path) -> Command {
    let archive = archive.to_string_lossy();
    let variables =
        variables_of_first_runner(runners).map(|(name, value)| format!("--env={name}={value}"));
    let mut added_words: Vec<_> = variables.iter().map(String::as_str).collect();
    added_words.extend(["--exclude-env-vars", "--archive-out", &archive]);
    let prefixed_script = format!("{ROOT}{}", script.display());
    // This is called for the value of each flag, and for the script's path, which has no flag name. `None` keeps the
    // old value.
    let replace_script = |flag_name: &str, _old_value: &str| {
        let is_script = flag_name.is_empty();
        if is_script { Some(prefixed_script.clone()) } else { None }
    };
    // Besides the flags that only `k6 run` knows, leave out `--include-system-env-vars`, which would show this
    // machine's environment to the script, and `--summary-export`, which writes a file.
    let left_out_flags = format!("{FLAGS_NOT_FOR_ARCHIVE} include-system-env-vars summary-export");
    // Turn `k6 run …` into `k6 archive …`.
    let words = k6.with_action("archive", &added_words, &left_out_flags, replace_script);

    let mut command = Command::new(&words[0]);
    command
        .args(&words[1..])
        .env_clear()
        // The program may be a wrapper script, which needs these two to start the real k6.
        .envs(env::vars_os().filter(|(name, _value)| name == "PATH" || name == "HOME"))
        .env("HTTPS_PROXY", DEAD_PROXY)
        // A runner does not have this machine's environment variables.
        .env("K6_INCLUDE_SYSTEM_ENV_VARS", "false")
        .env("K6_LOG_OUTPUT", "none")
        // If this k6 lacks an extension that the script needs, it would build another k6, which takes too long. k6 v1
        // knows the first of these variables, and v2 the second.
        .env("K6_BINARY_PROVISIONING", "false")
        .env("K6_AUTO_EXTENSION_RESOLUTION", "false")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .kill_on_drop(true);
    signals::end_with_parent(command.as_std_mut(), Signal::SIGKILL);
    command
}
