//! A directory that this program writes to, such as `--results`. A script may choose some of the file names.
//!
//! The directory itself may be a symbolic link, because the user named it. But no link inside it is followed: a link
//! that someone committed to a repository would otherwise let a script write to any file on this machine.
//!
//! Checking for links before a write is not enough, because a link can appear right after the check. Instead, each
//! directory on the way to a file is opened with `O_NOFOLLOW`, which fails on a link.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf, absolute};

use nix::errno::Errno;
use nix::fcntl::{OFlag, openat, renameat};
use nix::sys::stat::{Mode, mkdirat};
use nix::unistd::{UnlinkatFlags, unlinkat};
use rustix::fs::{RenameFlags, renameat_with};

/// Flags that make `openat` open a directory, but fail on a link to one.
const DIRECTORY_BUT_NO_LINK: OFlag = OFlag::O_DIRECTORY
    .union(OFlag::O_NOFOLLOW)
    .union(OFlag::O_CLOEXEC);

#[derive(Debug, Clone)]
pub struct OutputDirectory {
    /// The directory that the user named.
    root: PathBuf,
    /// The path from there to this directory. It contains only names, never `..`.
    below_root: PathBuf,
}

/// What to do if a directory does not exist.
#[derive(Clone, Copy, PartialEq)]
enum IfMissing {
    Create,
    Fail,
}

impl OutputDirectory {
    /// A directory from the command line. It becomes the root, so its own path may contain links.
    pub fn named_by_user(path: PathBuf) -> Self {
        Self { root: path, below_root: PathBuf::new() }
    }

    /// The same directory, with a path that does not depend on the working directory.
    pub fn absolute(&self) -> io::Result<Self> {
        Ok(Self { root: absolute(&self.root)?, below_root: self.below_root.clone() })
    }

    /// A directory below this one.
    ///
    /// `path`: only names, never `..`.
    pub fn join(&self, path: impl AsRef<Path>) -> Self {
        Self { root: self.root.clone(), below_root: self.below_root.join(path) }
    }

    /// The `OutputDirectory` for a second path that the user named, such as `--history` in addition to `--results`.
    ///
    /// If that path is inside this directory, it keeps this directory's root, so that links inside are still refused.
    pub fn other_directory(&self, path: PathBuf) -> Self {
        if let Ok(this_path) = absolute(self.path())
            && let Ok(other_path) = absolute(&path)
            && let Ok(path_below_this) = other_path.strip_prefix(this_path)
        {
            return self.join(path_below_this);
        }
        Self::named_by_user(path)
    }

    /// This directory's path, for display and reading. To write, use the functions below, because they follow no links.
    pub fn path(&self) -> PathBuf {
        // Joining an empty path would add a slash to the root.
        if self.below_root.as_os_str().is_empty() {
            return self.root.clone();
        }
        self.root.join(&self.below_root)
    }

    /// The directory above this one, and this one's name in it. None for the directory that the user named.
    pub fn parent_and_name(&self) -> Option<(Self, &OsStr)> {
        let parent = Self {
            root: self.root.clone(),
            below_root: self.below_root.parent()?.to_owned(),
        };
        Some((parent, self.below_root.file_name()?))
    }

    /// Fails if there is a link on the way to this directory, which need not exist yet.
    pub fn check(&self) -> io::Result<()> {
        match self.open(IfMissing::Fail) {
            Ok(_) => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Creates the directory if it does not exist.
    pub fn create(&self) -> io::Result<()> {
        self.open(IfMissing::Create)?;
        Ok(())
    }

    /// Creates the directory if it does not exist, and fails if no file can be created in it.
    pub fn check_writable(&self) -> io::Result<()> {
        let name = temporary_name();
        self.create_file(&name)?;
        self.remove(&name)
    }

    /// Creates an empty file in this directory, and replaces an existing file or link of that name.
    pub fn create_file(&self, name: &str) -> io::Result<File> {
        let directory = self.open(IfMissing::Create)?;
        create_file(&directory, name)
    }

    /// Writes a file in this directory atomically: readers get either the old content or the new one.
    pub fn write(&self, name: impl AsRef<OsStr>, content: &[u8]) -> io::Result<()> {
        let directory = self.open(IfMissing::Create)?;
        let name = name.as_ref();
        // Write under a temporary name first, because renaming is atomic and writing is not.
        let temporary = temporary_name();
        let written = create_file(&directory, &temporary)?
            .write_all(content)
            // If `name` is a link, this replaces the link itself, not its target.
            .and_then(|()| Ok(renameat(&directory, temporary.as_str(), &directory, name)?));
        if written.is_err() {
            // The disk may be full, and half a file would only waste space.
            let _ = unlinkat(&directory, temporary.as_str(), UnlinkatFlags::NoRemoveDir);
        }
        written
    }

    /// Writes a file atomically, and keeps the one that it replaces under a temporary name. Returns that name, or None
    /// if there was no file, or the file system cannot swap two files.
    pub fn swap_in(&self, name: &OsStr, content: &[u8]) -> io::Result<Option<String>> {
        let directory = self.open(IfMissing::Create)?;
        let temporary = temporary_name();
        self.write(&temporary, content)?;
        let rename = |flags| renameat_with(&directory, &temporary, &directory, name, flags).is_ok();
        if rename(RenameFlags::NOREPLACE) {
            return Ok(None);
        }
        // A swap would move a directory away. The plain renaming below fails on one.
        let is_directory = self.path().join(name).is_dir();
        if !is_directory && rename(RenameFlags::EXCHANGE) {
            return Ok(Some(temporary));
        }
        // Some file systems, such as NFS, have neither kind of renaming.
        let renamed = self.rename(temporary.as_ref(), self, name);
        self.remove(&temporary)?;
        renamed.map(|()| None)
    }

    /// Removes a file or a link in this directory. Does nothing if there is none.
    pub fn remove(&self, name: impl AsRef<OsStr>) -> io::Result<()> {
        let removed = self.open(IfMissing::Fail).and_then(|directory| {
            Ok(unlinkat(directory, name.as_ref(), UnlinkatFlags::NoRemoveDir)?)
        });
        match removed {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }

    /// Moves a file or a subdirectory to a directory, where it replaces anything with the new name.
    pub fn rename(&self, name: &OsStr, other: &Self, new_name: &OsStr) -> io::Result<()> {
        renameat(self.open(IfMissing::Fail)?, name, other.open(IfMissing::Create)?, new_name)?;
        Ok(())
    }

    /// Opens this directory without following any link below the root.
    fn open(&self, if_missing: IfMissing) -> io::Result<OwnedFd> {
        if if_missing == IfMissing::Create {
            fs::create_dir_all(&self.root)?;
        }
        let mut directory = OwnedFd::from(File::open(&self.root)?);
        let mut path_for_message = self.root.clone();
        // Go down one directory at a time, opening each one relative to its parent.
        for name in &self.below_root {
            path_for_message.push(name);
            if if_missing == IfMissing::Create {
                // The umask reduces these permissions, as with `mkdir`.
                match mkdirat(&directory, name, Mode::from_bits_truncate(0o777)) {
                    Ok(()) | Err(Errno::EEXIST) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            directory = match openat(&directory, name, DIRECTORY_BUT_NO_LINK, Mode::empty()) {
                Ok(subdirectory) => subdirectory,
                // `name` is a file or a link.
                Err(Errno::ENOTDIR | Errno::ELOOP) => {
                    let path = path_for_message.display();
                    let root = self.root.display();
                    return Err(io::Error::other(format!(
                        "{path} is not a directory, and links in {root} are not followed: remove {path}"
                    )));
                }
                Err(error) => return Err(error.into()),
            };
        }
        Ok(directory)
    }
}

/// It is random, because several builds may write to one directory at the same time.
fn temporary_name() -> String {
    format!(".tminus-{:08x}", rand::random::<u32>())
}

/// Creates an empty file, replacing an existing file or link.
fn create_file(directory: &OwnedFd, name: &str) -> io::Result<File> {
    match unlinkat(directory, name, UnlinkatFlags::NoRemoveDir) {
        Ok(()) | Err(Errno::ENOENT) => {}
        Err(error) => return Err(error.into()),
    }
    // If a new link has appeared by now, O_EXCL makes `openat` fail instead of following it.
    let flags = OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_CLOEXEC;
    // The umask reduces these permissions, as with `File::create`.
    let file = openat(directory, name, flags, Mode::from_bits_truncate(0o666))?;
    Ok(file.into())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn no_link_below_the_directory_is_followed() {
        let temporary = tempfile::tempdir().unwrap();
        let path = |name: &str| temporary.path().join(name);
        for directory in ["outside", "real"] {
            fs::create_dir(path(directory)).unwrap();
        }
        fs::write(path("outside/keep.txt"), "mine").unwrap();
        // The directory itself may be a link.
        symlink("real", path("results")).unwrap();
        for link in ["report.txt", "runner-1.log"] {
            symlink(path("outside/keep.txt"), path("real").join(link)).unwrap();
        }
        symlink(path("outside"), path("real/main")).unwrap();

        let results = OutputDirectory::named_by_user(path("results"));
        results.write("report.txt", b"a report").unwrap();
        let mut log = results.create_file("runner-1.log").unwrap();
        log.write_all(b"a log").unwrap();
        let below_link = results.join("main");
        for failed in [
            below_link.create(),
            below_link.write("keep.txt", b""),
            below_link.join("more").write("keep.txt", b""),
            below_link.remove("keep.txt"),
            results
                .other_directory(path("results/main"))
                .write("keep.txt", b""),
        ] {
            let error = failed.unwrap_err().to_string();
            assert!(error.contains("results/main is not a directory"), "{error}");
        }
        let content = |name: &str| fs::read_to_string(path(name)).unwrap_or_default();
        assert_eq!(content("outside/keep.txt"), "mine");
        assert_eq!(content("real/report.txt"), "a report");
        assert_eq!(content("real/runner-1.log"), "a log");

        // Links are removed, but not their targets.
        for name in ["main", "missing"] {
            results.remove(name).unwrap();
            assert!(!path("real").join(name).exists());
        }
        assert_eq!(content("outside/keep.txt"), "mine");
    }
}
