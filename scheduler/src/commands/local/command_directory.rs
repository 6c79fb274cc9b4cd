//! The directory through which `tminus local` and the `k6 run` calls in the user's command know of each other. They
//! need no environment variables for that, because the command may remove those.
//!
//! | | |
//! |---|---|
//! | `bin/k6` | a link to tminus |
//! | `invocation.json` | how `tminus local` was started. It holds a lock on this file for as long as tests may run |
//! | `test-N.json` | a test, and later its result. The test holds a lock on this file while it runs |
//! | `history.socket` | where a test asks `tminus local` for its earlier runs |
//! | `other-k6.log` | the log of each k6 that the command starts past tminus |
//! | `refusal.txt` | why tminus has refused to start k6 in a container |
//!
//! The kernel releases a lock when its process dies, so neither side can be left waiting.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use compare::ReplacedBaselines;
use model::Error;
use program::posing::K6_IS_OUT_OF_REACH;
use report::TestOfCommand;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use crate::machine::create_shared_directory;

const LINKS: &str = "bin";
const INVOCATION: &str = "invocation.json";
const HISTORY_SOCKET: &str = "history.socket";
const LOG_OF_OTHER_K6: &str = "other-k6.log";
const REFUSAL: &str = "refusal.txt";
/// The variable that tells k6 where to write its log.
pub const LOG_OUTPUT: &str = "K6_LOG_OUTPUT";

pub struct CommandDirectory {
    pub path: PathBuf,
    /// Removes the directory in the end. Only the process that created it has this.
    _temporary: Option<TempDir>,
}

/// What a test needs to know about the `tminus local` that it belongs to.
#[derive(Serialize, Deserialize)]
pub struct Invocation {
    pub arguments: Vec<OsString>,
    /// The relative paths in the arguments start here.
    pub working_directory: OsString,
    /// The options that are set by `TMINUS_…` variables, and the variables of `-e`.
    pub variables: Vec<(OsString, OsString)>,
    /// The variable `PATH`.
    pub search_path: OsString,
    /// `--dir`, or the directory that was created instead.
    pub log_directory: OsString,
    /// `--results`, or else the same directory.
    pub results_directory: OsString,
    /// What the command's result is called.
    pub name: String,
    /// The name of the file in `--history` that records the command until it ends.
    pub unfinished_record: Option<String>,
    pub baselines: Option<ReplacedBaselines>,
}

#[derive(Default, Serialize, Deserialize)]
pub struct TestRecord {
    pub process: Option<u32>,
    pub script: String,
    /// None while the test runs, or if its process was killed.
    pub end: Option<TestOfCommand>,
}

/// A test that this process runs. It counts as running until this value is dropped.
pub struct RunningTest {
    /// Starts at 1.
    pub number: usize,
    file: File,
}

impl CommandDirectory {
    /// `fallback`: where to create it if the system has no temporary directory.
    pub fn create(fallback: &Path) -> Result<Self, Error> {
        let temporary = create_shared_directory(fallback)?;
        Ok(Self { path: temporary.path().to_owned(), _temporary: Some(temporary) })
    }

    /// The directory that contains this `bin/k6`.
    pub fn from_link(link: &Path) -> Option<Self> {
        let path = link.parent()?.parent()?.to_owned();
        Some(Self { path, _temporary: None })
    }

    pub fn links(&self) -> PathBuf {
        self.path.join(LINKS)
    }

    pub fn history_socket(&self) -> PathBuf {
        self.path.join(HISTORY_SOCKET)
    }

    /// The value of [`LOG_OUTPUT`] for the command. A k6 that is started past tminus refuses to run, and only its log
    /// shows that if a pipe hides its exit code.
    pub fn log_output_of_other_k6(&self) -> OsString {
        let mut output = OsString::from("file=");
        output.push(self.path.join(LOG_OF_OTHER_K6));
        output
    }

    pub fn note_refusal(&self, reason: &str) -> io::Result<()> {
        fs::write(self.path.join(REFUSAL), reason)
    }

    /// Why a k6 in the command was kept from running. None if none was.
    pub fn refusal(&self) -> Option<String> {
        let log = fs::read(self.path.join(LOG_OF_OTHER_K6)).unwrap_or_default();
        if String::from_utf8_lossy(&log).contains(K6_IS_OUT_OF_REACH) {
            return Some(K6_IS_OUT_OF_REACH.to_owned());
        }
        fs::read_to_string(self.path.join(REFUSAL)).ok()
    }

    /// Lets tests run until the returned file is closed.
    pub fn allow_tests(&self, invocation: &Invocation) -> io::Result<File> {
        // Others must not read it, because variables may be secret.
        let file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(self.path.join(INVOCATION))?;
        serde_json::to_writer(&file, invocation)?;
        file.lock()?;
        Ok(file)
    }

    /// False once `tminus local` was stopped or killed.
    pub fn allows_tests(&self) -> bool {
        is_locked(&self.path.join(INVOCATION))
    }

    pub fn invocation(&self) -> io::Result<Invocation> {
        Ok(serde_json::from_slice(&fs::read(self.path.join(INVOCATION))?)?)
    }

    /// Takes the next free number. Tests may begin at the same time, as with `make -j`.
    pub fn begin_test(&self) -> io::Result<RunningTest> {
        let mut number = 1;
        loop {
            match File::create_new(self.file_of_test(number)) {
                Ok(file) => {
                    file.lock()?;
                    return Ok(RunningTest { number, file });
                }
                Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
                Err(error) => return Err(error),
            }
        }
    }

    /// Lets one test at a time write about the whole command, until the returned file is closed.
    pub fn take_turn(&self) -> io::Result<File> {
        let directory = File::open(&self.path)?;
        directory.lock()?;
        Ok(directory)
    }

    /// All tests that have begun, in that order.
    pub fn tests(&self) -> Vec<TestRecord> {
        self.files_of_tests()
            .map(|file| read_record(&file))
            .collect()
    }

    pub fn running_tests(&self) -> Vec<TestRecord> {
        let locked_files = self.files_of_tests().filter(|file| is_locked(file));
        locked_files.map(|file| read_record(&file)).collect()
    }

    fn files_of_tests(&self) -> impl Iterator<Item = PathBuf> {
        (1..)
            .map(|number| self.file_of_test(number))
            .take_while(|file| file.exists())
    }

    fn file_of_test(&self, number: usize) -> PathBuf {
        self.path.join(format!("test-{number}.json"))
    }
}

impl RunningTest {
    /// Replaces the previous record, which is always shorter.
    pub fn write(&self, record: &TestRecord) -> io::Result<()> {
        self.file.write_all_at(&serde_json::to_vec(record)?, 0)
    }
}

/// The record is empty if the test has not written it yet.
fn read_record(file: &Path) -> TestRecord {
    serde_json::from_slice(&fs::read(file).unwrap_or_default()).unwrap_or_default()
}

fn is_locked(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| file.try_lock_shared().is_err())
}
