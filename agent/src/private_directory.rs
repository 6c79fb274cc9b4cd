//! With `--store`, the store may be a network share, which can refuse named pipes and symbolic links. So the files that
//! only the agent and its k6 need are in a temporary directory on the runner's own machine.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{self, Command, Stdio};

use tempfile::TempDir;

/// Waits in the background until the process `$1` has ended, and then removes the directory `$2`.
const REMOVE_LATER: &str = r#"(while [ -d "/proc/$1" ]; do sleep 1 || exit; done; rm -rf "$2") &"#;

pub fn create() -> io::Result<TempDir> {
    let directory = TempDir::with_prefix("tminus-")?;
    // k6 may run as another user, as in `sudo -u load k6 run`.
    fs::set_permissions(&directory, Permissions::from_mode(0o711))?;
    Ok(directory)
}

/// Call this before the user's command replaces this process, because no agent is left then to remove the directory.
pub fn remove_after_exit(directory: &Path) {
    // Without a shell, the directory stays. It contains only links.
    let _ = Command::new("/bin/sh")
        .args(["-c", REMOVE_LATER, "sh", &process::id().to_string()])
        .arg(directory)
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        // Ctrl-C must not reach it.
        .process_group(0)
        .status();
}
