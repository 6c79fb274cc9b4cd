//! `--history`: a directory with earlier results. `history_page.rs` shows how they changed over time.

mod level;
mod past_run;
mod test_id;

use std::collections::BTreeSet;
use std::{fs, io};

use protocol::clean::clean_text;
use tracing::warn;

pub use level::{Level, levels};
pub use past_run::{LoadToCompare, PastRun, RunStatus};
pub use test_id::TestId;

use crate::summary_file::{SummaryFile, to_json};
use crate::{Baseline, Baselines, ENOUGH_RUNS, Mismatch, OutputDirectory, ResultOptions};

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
    /// Fails if the `--history` directory can neither give earlier runs nor keep this one. Call this before the test.
    pub fn check(options: &ResultOptions) -> io::Result<()> {
        let Some(path) = &options.history else {
            return Ok(());
        };
        let directory = options.output_directory(path.clone());
        // A build may get a history only to compare with.
        if read_runs(&directory)?.is_empty() {
            directory.check_writable()?;
        }
        Ok(())
    }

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
    ) -> Baselines {
        if !options.baselines.is_empty() {
            let has_gate = options.baseline_fail.is_some();
            Baselines::chosen(options.baselines.clone(), &load.scripts, has_gate)
        } else if options.history.is_some() {
            self.comparable_runs(&TestId::of(test_name), stage, load)
        } else {
            Baselines::default()
        }
    }

    fn comparable_runs(&self, test: &TestId, stage: &str, load: &LoadToCompare) -> Baselines {
        let mut comparable = Vec::new();
        let mut mismatches = BTreeSet::new();
        let mut other_test = None;
        // Other stages do not count as earlier runs, because this run's own warm-up is one of them.
        let newest_first = self.runs.iter().rev().filter(|run| run.stage == stage);
        for run in newest_first {
            if run.test != *test {
                other_test.get_or_insert(run.test_name.clone());
            } else if run.file.has_other_scripts(&load.scripts) {
                other_test.get_or_insert(Vec::from_iter(run.file.scripts()).join(", "));
            } else if let Some(mismatch) = run.mismatch(load) {
                mismatches.insert(mismatch);
            } else {
                comparable.push(run);
            }
        }
        if comparable.is_empty() {
            if mismatches.is_empty() {
                let other_name = other_test.as_deref().map(clean_text);
                mismatches.insert(other_name.map_or(Mismatch::NoRuns, Mismatch::OtherTest));
            }
            return Baselines { runs: Vec::new(), ruled_out: Vec::from_iter(mismatches) };
        }
        // A run that does not name its scripts may have had others.
        keep_only_if_enough(&mut comparable, |run| run.file.scripts() == load.scripts);
        // A run that fell short of its plan may have been overloaded, and would set the bar too low.
        keep_only_if_enough(&mut comparable, |run| run.status() == RunStatus::Passed);
        let latest = comparable.iter().take(RUNS_IN_BASELINE);
        Vec::from_iter(latest.map(|run| Baseline::from_history(run.file.clone()))).into()
    }

    /// Saves a `summary.json`, unless the test never started and so measured nothing.
    pub fn add(&mut self, summary: SummaryFile, directory: &OutputDirectory) -> io::Result<()> {
        let json = serde_json::to_vec_pretty(&to_json(&summary))?;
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

/// Removes the other runs, unless too few would be left to compare with.
fn keep_only_if_enough(runs: &mut Vec<&PastRun>, is_preferred: impl Fn(&PastRun) -> bool) {
    if runs.iter().filter(|run| is_preferred(run)).count() >= ENOUGH_RUNS {
        runs.retain(|run| is_preferred(run));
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
            && let Ok(content) = fs::read(&path)
            && let Ok(summary) = SummaryFile::parse(content, &path)
            && let Some(run) = PastRun::read(summary)
        {
            runs.push(run);
        }
    }
    runs.sort_by_key(|run| run.start_at);
    Ok(runs)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::samples;

    fn scenarios(planned: u64) -> Value {
        json!([{"name": "shop", "planned": planned}])
    }

    /// A run of `Job shop` that passed, and completed its 100 iterations, except for these `changes`.
    fn run(changes: Value) -> PastRun {
        let mut fields = json!({
            "subject": "Job shop in old", "stage": "main", "startAt": "2026-12-22T19:00:00Z", "exitCode": 0,
            "scenarios": scenarios(100), "load": {"planned": 100, "made": 100},
        });
        for (name, value) in changes.as_object().expect("they are fields") {
            fields[name] = value.clone();
        }
        PastRun::read(samples::file(json!({"tminus": fields}))).expect("it has started")
    }

    #[test]
    fn the_newest_ten_runs_are_compared_whatever_their_files_are_called() {
        let folder = tempfile::tempdir().expect("there is room");
        for day in 10..25 {
            let run = run(
                json!({"startAt": format!("2026-12-{day}T19:00:00Z"), "started": day, "wanted": day}),
            );
            let path = folder.path().join(format!("{}.json", 99 - day));
            fs::write(path, to_json(&run.file).to_string()).expect("there is room");
        }
        let directory = OutputDirectory::named_by_user(folder.path().to_owned());
        let history =
            History { directory: None, runs: read_runs(&directory).expect("it is there") };
        let found = history.comparable_runs(
            &TestId::of("Job shop in new"),
            "main",
            &LoadToCompare::default(),
        );
        let days = BTreeSet::from_iter(found.runs.iter().map(|run| run.file.tminus.run.started));
        assert_eq!(days, BTreeSet::from_iter(15..25));
    }

    #[test]
    fn earlier_runs_are_used_or_the_difference_is_named() {
        let same = || json!({});
        let made = |made: u64| json!({"load": {"planned": 100, "made": made}});
        let other_test = || json!({"subject": "Job cart in old"});
        let of_script = |name: &str| json!({"tested": {"scripts": [name]}});
        let own = || of_script("shop.js");
        for (runs, made_now, used, ruled_out) in [
            (vec![own(), same(), of_script("cart.js")], 100, 2, vec![]),
            (vec![own(), own(), own(), same()], 100, 3, vec![]),
            (
                vec![of_script("cart.js")],
                100,
                0,
                vec![Mismatch::OtherTest("cart.js".to_owned())],
            ),
            (vec![], 100, 0, vec![Mismatch::NoRuns]),
            (vec![json!({"stage": "warm-up"})], 100, 0, vec![Mismatch::NoRuns]),
            (vec![same(), other_test()], 100, 1, vec![]),
            (vec![same(); 12], 100, RUNS_IN_BASELINE, vec![]),
            (vec![made(87), made(86), made(88)], 87, 3, vec![]),
            (vec![made(87), made(86), made(88)], 50, 3, vec![]),
            (vec![same(), same(), same(), made(95)], 100, 3, vec![]),
            (vec![made(50)], 100, 0, vec![Mismatch::FewerIterations]),
            (
                vec![other_test()],
                100,
                0,
                vec![Mismatch::OtherTest("Job cart in old".to_owned())],
            ),
            (vec![other_test(), json!({"exitCode": 99})], 100, 0, vec![Mismatch::Failed]),
            (
                vec![json!({"skippedSeconds": 5}), json!({"scenarios": scenarios(200)})],
                100,
                0,
                vec![Mismatch::OtherLoad, Mismatch::OtherCut],
            ),
        ] {
            let history =
                History { directory: None, runs: runs.iter().cloned().map(run).collect() };
            let rows = json!([{"name": "shop", "planned": 100, "completed": made_now}]);
            let scenarios = serde_json::from_value(rows).expect("they are scenarios");
            let scripts = BTreeSet::from(["shop.js".to_owned()]);
            let load = LoadToCompare { scripts, scenarios, ..LoadToCompare::default() };
            let found = history.comparable_runs(&TestId::of("Job shop in new"), "main", &load);
            assert_eq!((found.runs.len(), found.ruled_out), (used, ruled_out), "{runs:?}");
        }
    }
}
