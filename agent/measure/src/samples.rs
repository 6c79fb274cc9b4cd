//! Reads all of k6's samples while it runs.
//!
//! k6's CSV output writes each sample to a file, with its tags. The agent gives it a named pipe as that file, and adds
//! up what arrives.
//!
//! The agent uses CSV because every k6 version supports it, it works alongside the user's own outputs, and it needs no
//! environment variables, which the script could see. k6's outputs for OpenTelemetry and Prometheus need less CPU, but
//! report latencies only as ranges.

pub mod sample_rows;
pub mod sample_times;

use std::cell::RefCell;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Read};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::PathBuf;
use std::process;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use nix::fcntl::{FcntlArg, fcntl};
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use parking_lot::{FairMutex, FairMutexGuard};
use program::steady_clock::sum_of_steps;
use protocol::LoggedError;
use tokio::time::Instant;
use tracing::warn;

use super::samples::sample_rows::RowReader;
use super::samples::sample_times::SampleTimes;
use crate::metrics::Metrics;
use crate::steady_time::{Nanoseconds, SteadyTime};

/// How much to read from the pipe at a time, in bytes.
const BUFFER_SIZE: usize = 256 << 10;
/// The most that Linux allows without privileges, in bytes. Whenever the pipe is full, k6's output has to wait until
/// all busy VUs have had their turn, and falls behind.
const LARGE_PIPE_SIZE: i32 = 1 << 20;
/// How long to leave a large pipe alone after emptying it. k6 writes 4 kB at a time, and waking the reader for each
/// write costs it 4% of its CPU time. k6 cannot fill the pipe in this time.
const PAUSE_BETWEEN_READS: Duration = Duration::from_millis(10);
/// k6 measures its VUs this often for as long as it runs.
pub const VUS_SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The first error of each of the kinds that appeared last, the newest first. Status reports read it while k6 runs.
pub type NewestErrors = Arc<Mutex<Vec<LoggedError>>>;

/// The samples of one k6 process.
pub struct Samples {
    /// The totals of all samples so far. The reader thread adds to them. While it is behind, it would take an unfair
    /// lock again at once, and the agent could neither report nor hear an abort.
    metrics: Arc<FairMutex<Metrics>>,
    times: Arc<FairMutex<SampleTimes>>,
    /// k6 has no samples for these, so the reader of its log adds them.
    pub newest_errors: NewestErrors,
    pipe: PathBuf,
    /// A write end that the agent holds until k6 has opened its own. A pipe without any writer reads as end of file.
    write_end: RefCell<Option<File>>,
    /// The thread that reads the pipe. It returns the latest time at which k6 can have stopped measuring.
    reader: RefCell<Option<JoinHandle<Instant>>>,
}

impl Samples {
    /// Creates a named pipe for k6 at the path `pipe`, and starts a thread that adds its samples to `metrics`.
    pub fn receive(pipe: PathBuf, metrics: Metrics) -> io::Result<Self> {
        // An earlier process of this runner may have left one behind.
        let _ = fs::remove_file(&pipe);
        mkfifo(&pipe, Mode::S_IRUSR | Mode::S_IWUSR)?;
        // The agent has just created the pipe, so the pipe's owner shows which user the agent runs as.
        let agent_is_root = fs::metadata(&pipe)?.uid() == 0;
        if agent_is_root {
            // Let any user write to it, because a command such as `sudo -u load k6 run` starts k6 as another user.
            fs::set_permissions(&pipe, Permissions::from_mode(0o666))?;
        }
        // Open it for reading too, because opening a pipe only for writing blocks until there is a reader.
        let write_end = File::options().read(true).write(true).open(&pipe)?;
        // This does not block, because the pipe now has a writer.
        let read_end = File::open(&pipe)?;
        let metrics = Arc::new(FairMutex::new(metrics));
        let metrics_of_reader = metrics.clone();
        let times = Arc::new(FairMutex::new(SampleTimes::new(nanoseconds_of_steps())));
        let times_of_reader = times.clone();
        let reader = thread::spawn(move || {
            if let Err(error) = read_all(read_end, &metrics_of_reader, &times_of_reader) {
                warn!("k6's metrics are incomplete: {error}");
            }
            // No more samples can arrive, so the last seconds of the timeline are now complete.
            metrics_of_reader.lock().over_time.end();
            end_of_measuring(&times_of_reader.lock())
        });
        Ok(Self {
            metrics,
            times,
            newest_errors: NewestErrors::default(),
            pipe,
            write_end: RefCell::new(Some(write_end)),
            reader: RefCell::new(Some(reader)),
        })
    }

    /// The value of k6's `--out` flag that makes k6 write its samples to the pipe.
    pub fn value_of_out_flag(&self) -> String {
        let mut pipe = self.pipe.display().to_string();
        // k6 would read a comma as the start of the next setting.
        let fits_into_flag = self.pipe.to_str().is_some_and(|path| !path.contains(','));
        // `write_end` is still open here, because k6 has not started yet.
        if let Some(write_end) = &*self.write_end.borrow()
            && !fits_into_flag
        {
            // This is another path to the same pipe.
            pipe = format!("/proc/{}/fd/{}", process::id(), write_end.as_raw_fd());
        }
        // `saveInterval` is how long k6 buffers samples. Its default of 1 s needs much more memory, and more CPU time,
        // because the samples have left the CPU's caches by then.
        format!("csv=fileName={pipe},saveInterval=50ms,timeFormat=unix_nano")
    }

    /// Closes the agent's write end, so that the reader stops when k6 closes its own. Call this once k6's API responds,
    /// because k6 has opened its outputs by then.
    pub fn leave_pipe_to_k6(&self) {
        self.write_end.take();
    }

    /// Whether k6 has written its last samples.
    pub fn have_ended(&self) -> bool {
        match &*self.reader.borrow() {
            Some(reader) => reader.is_finished(),
            // `finish` has waited for the reader.
            None => true,
        }
    }

    /// Waits until all samples have been added, and returns the latest time at which k6 can have stopped measuring.
    /// Call this once, after k6 exits.
    pub fn finish(&self) -> Instant {
        // Close the agent's write end, or the reader would wait forever. It is still open if k6 exited early.
        self.write_end.take();
        let reader = self.reader.take().expect("this is called only once");
        reader.join().expect("the reader does not panic")
    }

    pub fn metrics(&self) -> FairMutexGuard<'_, Metrics> {
        self.metrics.lock()
    }

    /// Do not call [`metrics`](Self::metrics) while holding this: the reader thread locks them in the other order.
    pub fn times(&self) -> FairMutexGuard<'_, SampleTimes> {
        self.times.lock()
    }
}

impl Drop for Samples {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.pipe);
    }
}

/// Adds up the samples until k6 closes the pipe.
fn read_all(
    mut pipe: File,
    metrics: &FairMutex<Metrics>,
    times: &FairMutex<SampleTimes>,
) -> io::Result<()> {
    // Linux refuses this once a user's pipes have 64 MB in total.
    let is_large = fcntl(&pipe, FcntlArg::F_SETPIPE_SZ(LARGE_PIPE_SIZE)).is_ok();
    let mut rows = RowReader::default();
    let mut buffer = vec![0; BUFFER_SIZE];
    loop {
        let length = match pipe.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(length) => length,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        add_batch(&buffer[..length], &mut rows, &mut metrics.lock(), &mut times.lock());
        let is_emptied = length < BUFFER_SIZE;
        if is_large && is_emptied {
            thread::sleep(PAUSE_BETWEEN_READS);
        }
    }
}

fn add_batch(bytes: &[u8], rows: &mut RowReader, metrics: &mut Metrics, times: &mut SampleTimes) {
    times.begin_batch(SteadyTime::now(), nanoseconds_of_steps());
    rows.read(bytes, metrics, times);
    times.end_batch();
}

/// The latest time at which k6 can have stopped measuring. Call this when its last samples arrive, which may be long
/// after that.
fn end_of_measuring(times: &SampleTimes) -> Instant {
    let now = Instant::now();
    let time_to_catch_up = times.lag().saturating_sub(VUS_SAMPLE_INTERVAL);
    now.checked_sub(time_to_catch_up).unwrap_or(now)
}

fn nanoseconds_of_steps() -> Nanoseconds {
    sum_of_steps().num_nanoseconds().unwrap_or_default()
}
