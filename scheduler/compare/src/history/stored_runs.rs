//! Reads the results in a history's directory.
//!
//! A build needs them before its load, after each of its tests, and at its end. It lists the directory each time, for the
//! builds that run beside it, but parses each file only once.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use record::FoundRun;
use record::summary_file::SharedNames;

use super::PastRun;
use crate::runs::run_files::{read_collection, read_entry};

thread_local! {
    static PARSED: RefCell<ParsedFiles> = RefCell::default();
}

#[derive(Clone)]
pub struct StoredRun {
    /// Its file is that of `run`, or says why there is no run.
    pub found: FoundRun,
    pub run: Option<PastRun>,
}

#[derive(Default)]
struct ParsedFiles {
    /// By the file's path, its time and its size.
    runs: BTreeMap<(PathBuf, SystemTime, u64), Vec<StoredRun>>,
    names: SharedNames,
}

pub fn stored_runs(directory: &Path) -> io::Result<Vec<StoredRun>> {
    PARSED.with_borrow_mut(|parsed| {
        read_collection(directory, |path| parsed.read(path), |stored| &stored.found)
    })
}

impl ParsedFiles {
    fn read(&mut self, path: PathBuf) -> Vec<StoredRun> {
        // The time of a directory does not show whether its files have changed.
        let metadata = path.metadata().ok().filter(|metadata| metadata.is_file());
        let key = metadata.and_then(|file| Some((path.clone(), file.modified().ok()?, file.len())));
        let parse = || {
            read_entry(path)
                .into_iter()
                .map(|found| StoredRun::new(found, &mut self.names))
                .collect()
        };
        match key {
            Some(key) => self.runs.entry(key).or_insert_with(parse).clone(),
            None => parse(),
        }
    }
}

impl StoredRun {
    fn new(found: FoundRun, names: &mut SharedNames) -> Self {
        let run = found.file.map(Arc::unwrap_or_clone).and_then(|mut file| {
            names.share(&mut file.metrics);
            if file.is_of_k6() && file.metrics.has_any_samples() {
                Ok(PastRun::from_k6_file(file))
            } else {
                PastRun::read(file).ok_or_else(|| "it has no metrics".to_owned())
            }
        });
        let file = run
            .as_ref()
            .map(|run| run.file.clone())
            .map_err(String::clone);
        Self { found: FoundRun { file, ..found }, run: run.ok() }
    }
}
