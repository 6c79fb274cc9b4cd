//! Which directory a result goes to.

use std::env;
use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::PathBuf;

use chrono::Local;
use model::Error;
use protocol::StageName;
use report::subdirectory;
use results::{OutputDirectory, ResultOptions};

/// The directory for a stage's result. `None` without `--results`.
pub fn results_directory(
    options: &ResultOptions,
    stage: &StageName,
    shows_stage: bool,
) -> Option<OutputDirectory> {
    Some(directory_of_stage(options.results.as_ref()?, stage, shows_stage))
}

/// The directory for one stage's result, given the `--results` directory.
pub fn directory_of_stage(
    results: &OutputDirectory,
    stage: &StageName,
    shows_stage: bool,
) -> OutputDirectory {
    if shows_stage {
        directory_of_test(&results.join(stage.for_container().to_string()), stage.test_number())
    } else {
        // The main test of `local` has no directory of its own.
        results.clone()
    }
}

/// The directory in which a test writes its files. Tests are numbered from 1.
pub fn directory_of_test(directory: &OutputDirectory, number: usize) -> OutputDirectory {
    // When the first test begins, nobody knows whether others will follow.
    if number == 1 {
        directory.clone()
    } else {
        directory.join(subdirectory(number))
    }
}

/// Creates a directory for a run, named after the time, and returns its path.
pub fn new_directory() -> PathBuf {
    let prefix = match fs::create_dir_all("tminus-local") {
        Ok(()) => {
            // The runners' logs may have secrets. A file that exists is left as it is.
            let _ = File::create_new("tminus-local/.gitignore")
                .and_then(|mut file| file.write_all(b"*\n"));
            "tminus-local/".to_owned()
        }
        // The working directory may be read-only.
        Err(_) => format!("{}/tminus-local-", env::temp_dir().display()),
    };
    loop {
        let time = Local::now().format("%Y-%m-%d_%H%M%S%.3f");
        let directory = PathBuf::from(format!("{prefix}{time}"));
        match fs::create_dir(&directory) {
            // Another run began in the same millisecond. Try again with a later time.
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            // If this failed for another reason, writing the first file reports it.
            _ => return directory,
        }
    }
}

/// `option`: the command-line option that sets this directory, for the error message.
pub fn check_writable(directory: &OutputDirectory, option: &str) -> Result<(), Error> {
    directory.check_writable().map_err(|error| {
        let path = directory.path();
        Error::Usage(format!("{}: {error}: choose another directory with {option}", path.display()))
    })
}
