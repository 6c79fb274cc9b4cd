//! The runs of `--baseline`.

use std::io;

use record::summary_file::SharedNames;
use results::ResultOptions;

use super::baseline::Baseline;
use super::run_files::read_earlier_runs;

/// Reads the files of `--baseline`. Call this before the test, whose result may replace them.
pub fn read_baselines(options: &mut ResultOptions) -> io::Result<()> {
    let mut files = Vec::new();
    let mut names = SharedNames::default();
    for path in &options.baselines {
        let with_path = |error| io::Error::other(format!("--baseline {}: {error}", path.display()));
        files.extend(read_earlier_runs(path, &mut names).map_err(with_path)?);
    }
    options.baseline_files = files;
    Ok(())
}

pub fn chosen_runs(options: &ResultOptions) -> Vec<Baseline> {
    let files = options.baseline_files.iter().cloned();
    files.map(Baseline::found).collect()
}

/// Whether the new run counts as one of several tests, so that `--baseline` may lack it.
pub fn is_in_suite(options: &ResultOptions) -> bool {
    // If such a command now has only new tests, it fails at its end.
    let was_command_a_suite =
        options.is_output_of_k6 && chosen_runs(options).iter().any(Baseline::is_further_test);
    !options.earlier_tests.is_empty()
        || options.wanted_tests.is_some_and(|tests| tests > 1)
        || was_command_a_suite
}
