//! Each directory of a result has a list of the files that tminus has written there. Only those are ever removed or
//! replaced, and only while their content is unchanged. Any other file that is in the way gets another name.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

use flate2::CrcReader;
use program::warn_once;
use results::OutputDirectory;
use serde::{Deserialize, Serialize};

use super::file_names::SCRIPT_DIRECTORY;
use super::part_marker;

const LIST: &str = ".tminus-files";

#[derive(PartialEq, Serialize, Deserialize)]
struct Listed {
    /// Below the list's directory.
    path: PathBuf,
    crc32: u32,
}

impl Listed {
    fn new(path: &Path, content: impl Read) -> io::Result<Self> {
        let mut reader = CrcReader::new(content);
        io::copy(&mut reader, &mut io::sink())?;
        Ok(Self { path: path.to_owned(), crc32: reader.crc().sum() })
    }

    fn read(directory: &OutputDirectory, path: &Path) -> io::Result<Self> {
        Self::new(path, File::open(directory.path().join(path))?)
    }

    fn is_unchanged(&self, directory: &OutputDirectory) -> bool {
        let file = directory.path().join(&self.path);
        fs::symlink_metadata(file).is_ok_and(|metadata| metadata.is_file())
            && Self::read(directory, &self.path).is_ok_and(|now| now == *self)
    }
}

/// `path`: only names, never `..`.
pub fn write(directory: &OutputDirectory, path: &Path, content: &[u8]) -> io::Result<()> {
    let (_parent, name) = parent_and_name(directory, path)?;
    let mut list = read_list(directory);
    list.retain(|file| file.path != path || file.is_unchanged(directory));
    if !list.iter().any(|file| file.path == path) {
        move_aside(directory, path, name)?;
    }
    // The list comes first, and keeps the old content too, so that it is right whenever tminus is killed.
    let new = Listed::new(path, content)?;
    if !list.contains(&new) {
        list.push(new);
        write_list(directory, &list)?;
    }
    replace(directory, path, content, &list)
}

/// k6 may write a file of the script at any moment, so only what has been replaced shows for sure whose it was.
fn replace(
    directory: &OutputDirectory,
    path: &Path,
    content: &[u8],
    list: &[Listed],
) -> io::Result<()> {
    let (parent, name) = parent_and_name(directory, path)?;
    let Some(replaced) = parent.swap_in(name, content)? else {
        return Ok(());
    };
    let old = File::open(parent.path().join(&replaced)).and_then(|file| Listed::new(path, file));
    let was_own = old.is_ok_and(|old| list.contains(&old));
    if was_own {
        parent.remove(replaced)
    } else {
        move_aside(directory, path, replaced.as_ref())
    }
}

/// The same for a file that `put` moves or copies into the directory, because it may not fit into memory.
pub fn add_own_file(
    directory: &OutputDirectory,
    name: &str,
    put: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    part_marker::mark(directory)?;
    let is_own = |file: &Listed| file.path == *name && file.is_unchanged(directory);
    if !read_list(directory).iter().any(is_own) {
        back_up(directory, name.as_ref())?;
    }
    put()?;
    adopt(directory, name)
}

/// Lists a file that is already there.
pub fn adopt(directory: &OutputDirectory, name: &str) -> io::Result<()> {
    let mut list = read_list(directory);
    list.push(Listed::read(directory, name.as_ref())?);
    write_list(directory, &list)
}

/// The paths of the listed files that are unchanged.
pub fn paths(directory: &OutputDirectory) -> Vec<PathBuf> {
    let list = read_list(directory).into_iter();
    list.filter(|file| file.is_unchanged(directory))
        .map(|file| file.path)
        .collect()
}

/// Removes the unchanged files whose paths are chosen, and the subdirectories that this leaves empty.
pub fn remove(directory: &OutputDirectory, is_chosen: impl Fn(&Path) -> bool) -> io::Result<()> {
    let mut kept = Vec::new();
    for file in read_list(directory) {
        if !file.is_unchanged(directory) {
            continue;
        }
        if !is_chosen(&file.path) || remove_file(directory, &file.path).is_err() {
            kept.push(file);
        }
    }
    write_list(directory, &kept)
}

fn remove_file(directory: &OutputDirectory, path: &Path) -> io::Result<()> {
    let (parent, name) = parent_and_name(directory, path)?;
    parent.remove(name)?;
    for above in path.ancestors().skip(1) {
        if above.file_name().is_none() || fs::remove_dir(directory.path().join(above)).is_err() {
            break;
        }
    }
    Ok(())
}

/// Renames a file or directory as `mv --backup=numbered` does, such as to `junit.xml.~1~`. Returns the new path.
pub fn back_up(directory: &OutputDirectory, name: &OsStr) -> io::Result<Option<PathBuf>> {
    if !is_taken(directory, name) {
        return Ok(None);
    }
    let backup = name_of_backup(directory, name);
    directory.rename(name, directory, &backup)?;
    Ok(Some(directory.path().join(backup)))
}

fn name_of_backup(directory: &OutputDirectory, name: &OsStr) -> OsString {
    let mut number = 1;
    loop {
        let mut backup = name.to_owned();
        backup.push(format!(".~{number}~"));
        if !is_taken(directory, &backup) {
            return backup;
        }
        number += 1;
    }
}

/// A link counts, even if it leads nowhere.
fn is_taken(directory: &OutputDirectory, name: &OsStr) -> bool {
    fs::symlink_metadata(directory.path().join(name)).is_ok()
}

/// Keeps another program's file, if there is one. It was written to `path`, and has `current_name` by now.
fn move_aside(directory: &OutputDirectory, path: &Path, current_name: &OsStr) -> io::Result<()> {
    let old_path = directory.path().join(path);
    let (parent, name) = parent_and_name(directory, path)?;
    let metadata = fs::symlink_metadata(parent.path().join(current_name));
    let is_file_or_link = metadata.is_ok_and(|metadata| !metadata.is_dir());
    if !is_file_or_link {
        return Ok(());
    }
    let new_path = if path.starts_with(SCRIPT_DIRECTORY) {
        let backup = name_of_backup(&parent, name);
        parent.rename(current_name, &parent, &backup)?;
        parent.path().join(backup)
    } else {
        let of_script = directory.join(SCRIPT_DIRECTORY);
        back_up(&of_script, name)?;
        parent.rename(current_name, &of_script, name)?;
        of_script.path().join(name)
    };
    warn_once(format!(
        "tminus writes its own {}, so yours is now {}: choose another directory with --results",
        old_path.display(),
        new_path.display()
    ));
    Ok(())
}

fn parent_and_name<'a>(
    directory: &OutputDirectory,
    path: &'a Path,
) -> io::Result<(OutputDirectory, &'a OsStr)> {
    match (path.parent(), path.file_name()) {
        (Some(parent), Some(name)) => Ok((directory.join(parent), name)),
        _ => Err(io::Error::other("this is not a file path")),
    }
}

/// The list may come from a repository, so no path may lead out of its directory.
fn read_list(directory: &OutputDirectory) -> Vec<Listed> {
    let json = fs::read(directory.path().join(LIST)).unwrap_or_default();
    let mut list: Vec<Listed> = serde_json::from_slice(&json).unwrap_or_default();
    list.retain(|file| {
        let mut components = file.path.components();
        components.all(|component| matches!(component, Component::Normal(_)))
    });
    list
}

fn write_list(directory: &OutputDirectory, list: &[Listed]) -> io::Result<()> {
    if list.is_empty() {
        return directory.remove(LIST);
    }
    directory.write(LIST, &serde_json::to_vec(list)?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_file_in_the_way_is_kept_for_good() {
        let temporary = tempfile::tempdir().unwrap();
        let results = OutputDirectory::named_by_user(temporary.path().to_owned());
        let path = |name: &str| temporary.path().join(name);
        for theirs in ["first", "second"] {
            fs::write(path("junit.xml"), theirs).unwrap();
            for content in ["running", "passed"] {
                write(&results, "junit.xml".as_ref(), content.as_bytes()).unwrap();
            }
        }
        for of_script in ["handleSummary/junit.xml", "handleSummary/a/b.html"] {
            write(&results, of_script.as_ref(), b"of the script").unwrap();
        }
        write(&results, "summary.md".as_ref(), b"passed").unwrap();
        fs::write(path("summary.md"), "edited").unwrap();

        remove(&results, |_path| true).unwrap();
        for (name, content) in [
            ("handleSummary/junit.xml.~1~", "first"),
            ("handleSummary/junit.xml.~2~", "second"),
            ("summary.md", "edited"),
        ] {
            assert_eq!(fs::read_to_string(path(name)).unwrap(), content);
        }
        assert_eq!(fs::read_dir(path("")).unwrap().count(), 2);
        assert_eq!(fs::read_dir(path("handleSummary")).unwrap().count(), 2);
    }

    #[test]
    fn a_file_that_appears_at_the_last_moment_is_kept() {
        let temporary = tempfile::tempdir().unwrap();
        let results = OutputDirectory::named_by_user(temporary.path().to_owned());
        let read = |name: &str| fs::read_to_string(temporary.path().join(name)).unwrap();
        let page = Path::new("report.html");
        write(&results, page, b"waiting").unwrap();
        let list = read_list(&results);
        fs::write(temporary.path().join(page), "of the script").unwrap();
        replace(&results, page, b"running", &list).unwrap();
        assert_eq!(
            [read("report.html"), read("handleSummary/report.html")],
            ["running", "of the script"]
        );
    }

    #[test]
    fn a_list_removes_nothing_outside_its_directory() {
        let temporary = tempfile::tempdir().unwrap();
        let outside = temporary.path().join("keep.txt");
        fs::write(&outside, "mine").unwrap();
        let results = OutputDirectory::named_by_user(temporary.path().join("results"));
        let paths = [Path::new("../keep.txt"), Path::new("link/keep.txt"), &outside];
        write_list(&results, &paths.map(|path| Listed::new(path, &b"mine"[..]).unwrap())).unwrap();
        symlink(temporary.path(), results.path().join("link")).unwrap();
        remove(&results, |_path| true).unwrap();
        assert!(outside.exists());
    }
}
