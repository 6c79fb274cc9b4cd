//! Counts the `k6 run` calls in a container. The count is in the pod's shared memory, which survives a restart of the
//! container, so it names the container that it belongs to.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use protocol::MAX_TESTS;

/// This agent's place among those of its container.
pub struct Claim {
    /// Starts at 1.
    pub number: usize,
    /// Whether the agent before this one is still running.
    pub is_beside_other: bool,
    /// Its lock shows that this agent is running.
    _running: Option<File>,
}

impl Claim {
    /// For an agent that cannot tell a further test from a restart. Its marker then refuses both.
    pub const ONLY: Self = Self { number: 1, is_beside_other: false, _running: None };

    /// None if the container was restarted after a test, and so must run none.
    ///
    /// `marker`: the file that the container's first test creates when its load begins.
    pub fn next_in_container(marker: &Path) -> Option<Self> {
        container_id()
            .and_then(|container| Self::next(marker, &container))
            .unwrap_or(Some(Self::ONLY))
    }

    /// The same for a command that an agent with `--store` runs.
    pub fn next_in_command(marker: &Path, command_id: u32) -> Option<Self> {
        Self::next(marker, &command_id.to_string()).unwrap_or(Some(Self::ONLY))
    }

    fn next(marker: &Path, container: &str) -> io::Result<Option<Self>> {
        let path = marker.with_added_extension("count");
        let counting = File::options().append(true).create(true).open(&path)?;
        counting.lock()?;
        let text = fs::read_to_string(&path)?;
        let (owner, digits) = text.split_once(' ').unwrap_or_default();
        let count: usize = digits.parse().unwrap_or(0);
        let number = if owner == container {
            // All calls beyond the limit share one number, so that an endless loop cannot fill the store.
            count.min(MAX_TESTS) + 1
        } else if count > 1 || marker.exists() {
            return Ok(None);
        } else {
            1
        };
        fs::write(&path, format!("{container} {number}"))?;
        let running = File::create(marker.with_added_extension("running"))?;
        let is_beside_other = matches!(running.try_lock(), Err(TryLockError::WouldBlock));
        Ok(Some(Self { number, is_beside_other, _running: Some(running) }))
    }
}

/// A container runtime creates this link anew for each start of a container. Process IDs would not do, because a pod's
/// containers can share them.
fn container_id() -> io::Result<String> {
    let link = fs::symlink_metadata("/dev/fd")?;
    Ok(format!("{}.{}", link.mtime(), link.mtime_nsec()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restarted_container_runs_tests_only_if_it_has_run_none() {
        // Each letter is a call in the container of that name, and `!` the first test's load. `-` is a refusal.
        for (calls, expected) in [("a!aa", "123"), ("ab!b", "112"), ("a!bb", "1--"), ("aab", "12-")]
        {
            let directory = tempfile::tempdir().unwrap();
            let marker = directory.path().join("marker");
            let mut numbers = String::new();
            for call in calls.chars() {
                if call == '!' {
                    fs::write(&marker, "").unwrap();
                    continue;
                }
                let claim = Claim::next(&marker, &call.to_string()).unwrap();
                numbers += &claim.map_or("-".to_owned(), |claim| claim.number.to_string());
            }
            assert_eq!(numbers, expected, "{calls}");
        }
    }
}
