//! Writes the summaries that k6 would have left in its pods.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use anyhow::{Context, Result};
use program::terminal::print_error_line;
use protocol::{ReturnedFiles, RunnerName};
use record::summary_file::SummaryFile;
use results::OutputDirectory;
use serde_json::json;

use super::own_files;

/// The subdirectory of a result for each runner's own files.
const PARTS: &str = "parts";

/// Writes k6's part of a result to the user's path. Like k6, it writes nothing for a test that never ran.
pub fn write_export(file: &SummaryFile, path: &Path) -> io::Result<()> {
    if file.metrics.0.is_empty() {
        return Ok(());
    }
    let export = json!({"root_group": file.root_group, "metrics": file.metrics});
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    fs::write(path, format!("{export:#}\n"))
}

/// Writes as many of the runners' files as possible.
pub fn write_parts(
    by_runner: &[(RunnerName, ReturnedFiles)],
    directory: &OutputDirectory,
) -> Result<()> {
    let mut taken_names = BTreeSet::new();
    let mut outcome = Ok(());
    for (runner, files) in by_runner {
        for (path, content) in &files.0 {
            let mut name = name_of_part(path, runner);
            while !taken_names.insert(name.clone()) {
                name.insert(0, '_');
            }
            let part = Path::new(PARTS).join(name);
            let written = content
                .bytes()
                .and_then(|bytes| Ok(own_files::write(directory, &part, &bytes)?));
            outcome = outcome.and(written.with_context(|| format!("{path} from {runner}")));
        }
    }
    let parts = directory.path().join(PARTS);
    print_error_line(format_args!("each runner's own summary: {}", parts.display()));
    outcome
}

/// `report.load-0-x7k2p.html` for `out/report.html`. It has no directory, so a runner cannot choose one.
fn name_of_part(path: &str, runner: &RunnerName) -> String {
    let name = Path::new(path)
        .file_name()
        .unwrap_or_default()
        .to_string_lossy();
    let (stem, extensions) = name.split_at(name.find('.').unwrap_or(name.len()));
    // With several clusters, a runner is called `eu/load-0-x7k2p`.
    format!("{stem}.{}{extensions}", runner.replace('/', "-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_gets_its_own_name_in_one_directory() {
        let temporary = tempfile::tempdir().unwrap();
        let results = OutputDirectory::named_by_user(temporary.path().to_owned());
        let mut files = ReturnedFiles::default();
        for path in ["../../a.json.gz", "/etc/a.json.gz", "..", "log"] {
            files.add(path, Vec::new());
        }
        write_parts(&[("eu/pod".into(), files)], &results).unwrap();
        let expected = [".eu-pod", "a.eu-pod.json.gz", "_a.eu-pod.json.gz", "log.eu-pod"];
        assert_eq!(own_files::paths(&results), expected.map(|name| Path::new(PARTS).join(name)));
    }
}
