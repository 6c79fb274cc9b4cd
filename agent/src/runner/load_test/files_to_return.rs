//! In a Job that `tminus run` has made for a script, the files of k6's summary would be deleted with the pod. So k6
//! writes them into a directory of the agent, which copies them to the user's paths, and sends those that do not last.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use program::k6_command::is_file;
use protocol::{RETURN_VARIABLE, ReturnedFiles, without_setup_data};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::agent_options::RunOptions;

pub struct FilesToReturn {
    directory: TempDir,
    /// Where the volumes are mounted that outlive the pod.
    lasting_directories: Vec<PathBuf>,
    /// The path of the user's `--summary-export`, and where k6 writes instead.
    export: Option<(String, PathBuf)>,
}

#[derive(Default)]
pub struct CollectedFiles {
    pub to_send: ReturnedFiles,
    /// The paths of the files that do not fit.
    pub left_out: Vec<String>,
}

impl FilesToReturn {
    /// None unless `tminus` asks for the files.
    pub fn new(options: &RunOptions, users_export: Option<String>) -> io::Result<Option<Self>> {
        // The container of a warm-up is a copy of the main test's.
        let (Ok(json), false) = (env::var(RETURN_VARIABLE), options.settings.is_warm_up) else {
            return Ok(None);
        };
        let directory = TempDir::with_prefix(".tminus-")?;
        let export = users_export
            .filter(|path| is_file(path))
            .map(|path| (path, directory.path().join("export.json")));
        Ok(Some(Self {
            directory,
            lasting_directories: serde_json::from_str(&json)?,
            export,
        }))
    }

    pub fn part_of_export(&self) -> Option<&Path> {
        self.export.as_ref().map(|(_path, part)| part.as_path())
    }

    /// The value that `as_parts.js` describes.
    pub fn for_summary(&self) -> Value {
        json!({"list": self.list().to_string_lossy(), "keepsPaths": false})
    }

    fn list(&self) -> PathBuf {
        self.directory.path().join("summary")
    }

    /// Call this after k6 exits.
    pub fn collect(&self) -> CollectedFiles {
        let mut parts: Vec<_> = self.written_parts().into_iter().collect();
        // One large file must not take the room of all others.
        parts.sort_by_key(|(_path, part)| size(part));
        let mut files = CollectedFiles::default();
        for (path, part) in parts {
            // Another container may wait for it. Its directory may exist only on the user's machine.
            let is_copied = copy_content(&part, &path).is_ok();
            if is_copied && self.is_lasting(&path) {
                continue;
            }
            if !self
                .content(&part)
                .is_some_and(|content| files.to_send.add(&path, content))
            {
                files.left_out.push(path);
            }
        }
        files
    }

    /// By the user's paths.
    fn written_parts(&self) -> BTreeMap<String, PathBuf> {
        let list = fs::read(self.list()).unwrap_or_default();
        let paths: Vec<String> = serde_json::from_slice(&list).unwrap_or_default();
        let numbered = paths.into_iter().enumerate();
        numbered
            .map(|(number, path)| (path, self.list().with_added_extension(number.to_string())))
            // As in k6, `--summary-export` replaces the script's file of that name.
            .chain(self.export.clone())
            .filter(|(path, part)| !path.is_empty() && part.is_file())
            .collect()
    }

    fn is_lasting(&self, path: &str) -> bool {
        let file = fs::canonicalize(path).unwrap_or_default();
        self.lasting_directories
            .iter()
            .any(|directory| file.starts_with(directory))
    }

    /// What may be sent of a file. None if it cannot be read.
    fn content(&self, part: &Path) -> Option<Vec<u8>> {
        let bytes = fs::read(part).ok()?;
        match without_setup_data(&bytes) {
            Some(kept) => Some(kept),
            // An export that was cut off may still have the data.
            None if self.part_of_export() == Some(part) => None,
            None => Some(bytes),
        }
    }
}

fn size(file: &Path) -> u64 {
    file.metadata().map_or_default(|metadata| metadata.len())
}

/// Unlike `fs::copy`, this sets no permissions, which some volumes refuse.
fn copy_content(part: &Path, path: &str) -> io::Result<u64> {
    io::copy(&mut fs::File::open(part)?, &mut fs::File::create(path)?)
}
