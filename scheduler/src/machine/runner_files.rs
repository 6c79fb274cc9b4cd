//! The files that each runner's k6 writes for itself, such as `samples.runner-2.json` for `--out json=samples.json`.
//! After the test, they are joined at the path that the user named, if their format allows it.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use program::guessed_k6::read_command;
use program::k6_command::{
    DefaultConfig, Piece, WRITING_FLAGS, WRITING_SETTINGS_WITHOUT_FLAG, outputs_without_flag,
    path_of_runner, pieces, with_default_path,
};
use program::terminal::print_error_line;
use tracing::warn;

pub struct RunnerFile {
    /// The path that the user named.
    path: PathBuf,
    format: Format,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Format {
    /// One JSON object per line. It may be compressed, because joined gzip files are valid too.
    JsonLines,
    /// Begins with a line that names the columns.
    Csv,
    /// Samples on standard output, which end up in each runner's log.
    InLog,
    /// That of `--summary-export`.
    Summary,
    /// Cannot be joined.
    Other,
}

impl Format {
    fn has_samples(self) -> bool {
        matches!(self, Self::JsonLines | Self::Csv | Self::InLog)
    }
}

/// The files that a k6 command names in its flags, in variables such as `K6_OUT`, or in its config file.
///
/// `directory`: where k6 runs.
pub fn runner_files(command: &[OsString], directory: &Path) -> Vec<RunnerFile> {
    let k6 = read_command(command.to_vec());
    let mut files = Vec::new();
    for setting in WRITING_FLAGS
        .into_iter()
        .chain(WRITING_SETTINGS_WITHOUT_FLAG)
    {
        let mut values: Vec<_> = k6.values(setting).into_iter().map(str::to_owned).collect();
        if setting == "out" {
            // k6's version is unknown here. If k6 ignores the file, the runners write nothing that could be joined.
            values.extend(outputs_without_flag(&k6, directory, DefaultConfig::NewOrElseOld));
        } else if values.is_empty() {
            values.extend(k6.setting(setting));
        }
        for value in values {
            let value = with_default_path(setting, &value);
            let mut format = if setting == "summary-export" {
                Format::Summary
            } else {
                Format::Other
            };
            for piece in pieces(setting, &value) {
                match piece {
                    Piece::Other(text) if text.starts_with("json=") => format = Format::JsonLines,
                    Piece::Other(text) if text.starts_with("csv=") => format = Format::Csv,
                    Piece::Other(text) if text.starts_with("web-dashboard") => {
                        format = Format::Other
                    }
                    Piece::Other(_) => {}
                    Piece::Path(path @ ("-" | "/dev/stdout")) if format.has_samples() => {
                        files.push(RunnerFile { path: path.into(), format: Format::InLog });
                    }
                    // `-` is standard output.
                    Piece::Path("" | "-") => {}
                    Piece::Path(path) => {
                        let is_compressed_csv = format == Format::Csv && path.ends_with(".gz");
                        let format = if is_compressed_csv { Format::Other } else { format };
                        files.push(RunnerFile { path: directory.join(path), format });
                    }
                }
            }
        }
    }
    files
}

/// `writers`: the first runner of each script.
pub fn name_summary_writers(writers: &[String]) {
    warn!(
        "a summary file that the runners share has only the numbers of {}. A check of that file can pass wrongly, so check each \
         runner's own, as in NAME.{}.json",
        writers.join(" or "),
        writers[0]
    );
}

impl RunnerFile {
    pub fn is_standard_output(&self) -> bool {
        self.format == Format::InLog
    }

    pub fn is_summary(&self) -> bool {
        self.format == Format::Summary
    }

    /// Joins the files of these runners if that is possible, and says where they are.
    pub fn join_or_name(&self, runners: &[&str]) {
        if self.is_standard_output() {
            warn!(
                "the samples are in the runners' logs, not on standard output. To get them in one file: --out \
                 json=FILE, or csv=FILE"
            );
            return;
        }
        let own_paths = runners
            .iter()
            .filter_map(|runner| path_of_runner(&self.path, runner));
        let parts: Vec<_> = own_paths.filter(|path| path.is_file()).collect();
        let Some(first) = parts.first() else {
            return;
        };
        // One of the runners writes `--summary-export` for the whole test, after the others have written their own.
        let has_whole_test = modified(&self.path) >= modified(first);
        let (path, first) = (self.path.display(), first.display());
        if self.is_summary() && has_whole_test {
            print_error_line(format_args!("the test's summary: {path}"));
        } else if !self.format.has_samples() {
            print_error_line(format_args!("each runner has written its own file, such as {first}"));
        } else if let Err(error) = self.join(&parts) {
            warn!("the runners' files, such as {first}, cannot be joined in {path}: {error}");
        } else {
            print_error_line(format_args!("the samples of all runners: {path}"));
        }
    }

    fn join(&self, parts: &[PathBuf]) -> io::Result<()> {
        let mut joined = File::create(&self.path)?;
        let mut written = 0;
        for part in parts {
            let mut part = BufReader::new(File::open(part)?);
            let has_header_already = self.format == Format::Csv && written > 0;
            if has_header_already {
                part.skip_until(b'\n')?;
            }
            written += io::copy(&mut part, &mut joined)?;
        }
        Ok(())
    }
}

/// None if there is no such file.
fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_samples_are_joined() {
        for (flag, expected) in [
            ("--out=json=a.json.gz", Some(Format::JsonLines)),
            ("--out=csv=saveInterval=1s,fileName=a.csv", Some(Format::Csv)),
            ("--out=csv=a.csv.gz", Some(Format::Other)),
            ("--out=web-dashboard=export=a.html", Some(Format::Other)),
            ("--console-output=a.log", Some(Format::Other)),
            ("--out=csv", Some(Format::Csv)),
            ("--out=csv=saveInterval=1s", Some(Format::Csv)),
            ("--out=json", Some(Format::InLog)),
            ("--out=csv=/dev/stdout", Some(Format::InLog)),
            ("--summary-export=-", None),
        ] {
            let files =
                runner_files(&["k6", "run", flag, "a.js"].map(OsString::from), Path::new("load"));
            assert_eq!(files.first().map(|file| file.format), expected, "{flag}");
        }
    }
}
