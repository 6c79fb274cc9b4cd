//! The files that only an agent and its k6 need are in the store, because a confined k6 has a temporary directory of its
//! own. But a network share can refuse the named pipe among them.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use tempfile::{Builder, TempDir};

/// A place for those files on this machine. None if the store takes them, or if it has to do because there is no
/// writable temporary directory.
pub fn create_if_needed(store: &Path) -> Option<TempDir> {
    if accepts_named_pipe(store) {
        return None;
    }
    let directory = TempDir::with_prefix("tminus-").ok()?;
    // k6 may run as another user, as in `sudo -u load k6 run`.
    fs::set_permissions(&directory, Permissions::from_mode(0o711)).ok()?;
    Some(directory)
}

fn accepts_named_pipe(directory: &Path) -> bool {
    let create_pipe = |path: &Path| Ok(mkfifo(path, Mode::S_IRUSR | Mode::S_IWUSR)?);
    // The pipe is removed when it is dropped.
    Builder::new().make_in(directory, create_pipe).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_store_that_refuses_a_pipe_needs_a_private_directory() {
        let store = TempDir::new().unwrap();
        assert!(create_if_needed(store.path()).is_none());
        assert_eq!(fs::read_dir(&store).unwrap().count(), 0);
        assert!(create_if_needed(Path::new("/proc")).is_some());
    }
}
