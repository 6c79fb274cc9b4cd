//! `--history`: a directory with earlier results. `history_page.rs` shows how they changed over time.

mod level;
mod past_run;

use std::{fs, io};

use serde_json::Value;
use tracing::warn;

pub use level::{Level, levels};
pub use past_run::{LoadToCompare, PastRun, RunStatus};

use crate::{Baseline, OutputDirectory, ResultOptions};

/// How many earlier runs a new run is compared with, unless the user chooses them with `--baseline`.
const RUNS_IN_BASELINE: usize = 10;

/// The results of earlier runs. Empty without `--history`, and then no result is saved.
#[derive(Default)]
pub struct History {
    /// `None` without `--history`.
    pub directory: Option<OutputDirectory>,
    /// The runs of all tests, oldest first.
    pub runs: Vec<PastRun>,
}

impl History {
    /// Reads the results in the `--history` directory. If that fails, warns and continues without a history.
    pub fn of_options(options: &ResultOptions) -> Self {
        let Some(path) = &options.history else {
            return Self::default();
        };
        let directory = options.output_directory(path.clone());
        match read_runs(&directory) {
            Ok(runs) => Self { directory: Some(directory), runs },
            Err(error) => {
                warn!("--history {}: {error}", path.display());
                Self::default()
            }
        }
    }

    /// The runs to compare a new run with: those from `--baseline`, or else the latest runs of the same test that
    /// passed with a similar load.
    ///
    /// `load`: the load of the new run.
    pub fn baselines(
        &self,
        options: &ResultOptions,
        test_name: &str,
        stage: &str,
        load: &LoadToCompare,
    ) -> Vec<Baseline> {
        if !options.baselines.is_empty() {
            return options.baselines.clone();
        }
        let mut baselines = Vec::new();
        let newest_first = self.runs.iter().rev();
        for run in newest_first {
            let is_same_test = run.is_of(test_name, stage);
            let passed_with_similar_load =
                run.status() == RunStatus::Passed && run.is_comparable(load);
            if is_same_test && passed_with_similar_load && baselines.len() < RUNS_IN_BASELINE {
                baselines.push(Baseline::from_history(run.summary.clone()));
            }
        }
        baselines
    }

    /// Saves a `summary.json`, unless the test never started and so measured nothing.
    pub fn add(&mut self, summary: Value, directory: &OutputDirectory) -> io::Result<()> {
        let json = serde_json::to_vec_pretty(&summary)?;
        let Some(run) = PastRun::read(summary) else {
            // The test never started.
            return Ok(());
        };
        // The file name, such as `2026-12-21T06-53-27.189Z-4f2a-main.json`, contains a random number, because tests
        // that share the directory may start at the same time.
        let time = run.start_at.format("%Y-%m-%dT%H-%M-%S%.3fZ");
        let number = rand::random::<u16>();
        let name = format!("{time}-{number:04x}-{}.json", run.stage);
        directory.write(name, &json)?;
        self.runs.push(run);
        Ok(())
    }
}

/// Reads all results in a directory, whatever their names, and ignores other files. Creates the directory if it is
/// missing, as it is before the first run.
fn read_runs(directory: &OutputDirectory) -> io::Result<Vec<PastRun>> {
    directory.create()?;
    let mut runs = Vec::new();
    for file in fs::read_dir(directory.path())? {
        let path = file?.path();
        if path.extension().unwrap_or_default() == "json"
            && let Ok(json) = fs::read(&path)
            && let Ok(summary) = serde_json::from_slice(&json)
            && let Some(run) = PastRun::read(summary)
        {
            runs.push(run);
        }
    }
    runs.sort_by_key(|run| run.start_at);
    Ok(runs)
}
