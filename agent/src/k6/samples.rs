//! Reads all of k6's samples while it runs.
//!
//! k6's CSV output writes each sample to a file, with its tags. The agent gives it a named pipe as that file, and adds
//! up what arrives.
//!
//! The agent uses CSV because every k6 version supports it, it works alongside the user's own outputs, and it needs no
//! environment variables, which the script could see. k6's outputs for OpenTelemetry and Prometheus need less CPU, but
//! report latencies only as ranges.

use std::cell::RefCell;
use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader, Read};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::{process, str};

use chrono::{DateTime, Utc};
use csv::{ByteRecord, ReaderBuilder};
use nix::fcntl::{FcntlArg, fcntl};
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use rustc_hash::FxHashMap;
use tokio::time::Instant;
use tracing::warn;

use super::script_facts::is_older_than;
use crate::metrics::{Metrics, SampleTime, Series, Tags};

/// Each row begins with the metric's name, the time and the value.
const COLUMNS_BEFORE_TAGS: usize = 3;
/// The column with the script's tags, such as `page=cart&kind=a`.
const CUSTOM_TAGS_COLUMN: &str = "extra_tags";
/// The column with values that differ from sample to sample, such as the iteration number. Thresholds cannot use it.
const METADATA_COLUMN: &str = "metadata";

/// A [`Series`] lists the totals that samples with one metric and one set of tags count towards. It is cached, so that
/// the same tags are not parsed again. The cache needs a maximum, because every request may have a different URL.
const MOST_CACHED_SERIES: usize = 10_000;
/// How much to read from the pipe at a time, in bytes. This is also the pipe's usual capacity.
const BUFFER_SIZE: usize = 64 << 10;
/// The most that Linux allows without privileges, in bytes.
const LARGE_PIPE_SIZE: i32 = 1 << 20;
/// k6 before 0.44 writes times in seconds since 1970, and later versions in nanoseconds. Today's times are below this
/// number in seconds, and above it in nanoseconds.
const LOWEST_TIMESTAMP_IN_NANOSECONDS: i64 = 100_000_000_000;

/// The samples of one k6 process.
pub struct Samples {
    /// The totals of all samples so far. The reader thread adds to them.
    metrics: Arc<Mutex<Metrics>>,
    /// See [`Samples::time_of_latest`]. In nanoseconds since 1970.
    latest_time: Arc<AtomicI64>,
    pipe: PathBuf,
    /// A write end that the agent holds until k6 has opened its own. A pipe without any writer reads as end of file.
    write_end: RefCell<Option<File>>,
    /// The thread that reads the pipe. It returns the time at which k6 had written its last samples.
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
        let metrics = Arc::new(Mutex::new(metrics));
        let metrics_of_reader = metrics.clone();
        let latest_time = Arc::new(AtomicI64::default());
        let latest_time_of_reader = latest_time.clone();
        let reader = thread::spawn(move || {
            if let Err(error) = read_all(read_end, &metrics_of_reader, &latest_time_of_reader) {
                warn!("k6's metrics are incomplete: {error}");
            }
            // No more samples can arrive, so the last seconds of the timeline are now complete.
            lock(&metrics_of_reader).over_time.end();
            Instant::now()
        });
        Ok(Self {
            metrics,
            latest_time,
            pipe,
            write_end: RefCell::new(Some(write_end)),
            reader: RefCell::new(Some(reader)),
        })
    }

    /// Whenever the pipe is full, k6's output has to wait until all busy VUs have had their turn, and falls behind. A
    /// large pipe is not the default, because Linux limits the size of a user's pipes to 64 MB in total.
    pub fn enlarge_pipe(&self) {
        if let Some(write_end) = &*self.write_end.borrow() {
            // The pipe still works if this is refused.
            let _ = fcntl(write_end, FcntlArg::F_SETPIPE_SZ(LARGE_PIPE_SIZE));
        }
    }

    /// When k6 measured the sample that arrived last, by this machine's clock.
    pub fn time_of_latest(&self) -> DateTime<Utc> {
        DateTime::from_timestamp_nanos(self.latest_time.load(Ordering::Relaxed))
    }

    pub fn pipe(&self) -> &Path {
        &self.pipe
    }

    /// The value of k6's `--out` flag that makes k6 write its samples to the pipe.
    ///
    /// `k6_version`: such as `2.2.0`. An empty one is unknown, and counts as a recent version.
    pub fn value_of_out_flag(&self, k6_version: &str) -> String {
        let mut pipe = self.pipe.display().to_string();
        // `write_end` is still open here, because k6 has not started yet.
        if let Some(write_end) = &*self.write_end.borrow()
            && pipe.contains(',')
        {
            // k6 would read the comma as the start of the next setting, so use another path to the same pipe.
            pipe = format!("/proc/{}/fd/{}", process::id(), write_end.as_raw_fd());
        }
        if is_older_than(k6_version, 0, 44) {
            // Such an old k6 can only write times in seconds, and rejects the setting `timeFormat=unix_nano`.
            return format!("csv={pipe}");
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

    /// Waits until all samples have been added, and returns the time at which k6 had written the last ones. Call this
    /// once, after k6 exits.
    pub fn finish(&self) -> Instant {
        // Close the agent's write end, or the reader would wait forever. It is still open if k6 exited early.
        self.write_end.take();
        let reader = self.reader.take().expect("this is called only once");
        reader.join().expect("the reader does not panic")
    }

    pub fn metrics(&self) -> MutexGuard<'_, Metrics> {
        lock(&self.metrics)
    }
}

fn lock(metrics: &Mutex<Metrics>) -> MutexGuard<'_, Metrics> {
    metrics.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Drop for Samples {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.pipe);
    }
}

/// Adds up the samples until k6 closes the pipe.
fn read_all(pipe: impl Read, metrics: &Mutex<Metrics>, latest_time: &AtomicI64) -> io::Result<()> {
    let mut pipe = BufReader::with_capacity(BUFFER_SIZE, pipe);
    let mut line = Vec::new();
    // The first row is the header.
    read_row(&mut pipe, &mut line)?;
    let columns = Columns::new(&line);
    let mut series_cache: FxHashMap<Vec<u8>, Series> = FxHashMap::default();
    // The key for the cache. One buffer serves all rows, to avoid an allocation per sample.
    let mut metric_and_tags = Vec::new();
    while read_row(&mut pipe, &mut line)? {
        // If k6 was killed, it may have written only a part of its last row.
        let Some(row) = columns.split(&line) else {
            continue;
        };
        latest_time.store(row.time.nanoseconds_since_1970, Ordering::Relaxed);
        metric_and_tags.clear();
        metric_and_tags.extend_from_slice(row.metric);
        metric_and_tags.push(b',');
        metric_and_tags.extend_from_slice(row.tags);

        let mut totals = lock(metrics);
        if let Some(series) = series_cache.get(&metric_and_tags) {
            totals.add(series, row.time, row.value);
            continue;
        }
        let tags = columns.tags(row.tags);
        let series = totals.series(text(row.metric), &tags);
        totals.add(&series, row.time, row.value);
        if series_cache.len() == MOST_CACHED_SERIES {
            series_cache.clear();
        }
        series_cache.insert(metric_and_tags.clone(), series);
    }
    Ok(())
}

/// Reads a row of a CSV file, without its line break. Returns false at the end.
fn read_row(pipe: &mut impl BufRead, row: &mut Vec<u8>) -> io::Result<bool> {
    row.clear();
    loop {
        let length = pipe.read_until(b'\n', row)?;
        let is_end_of_file = length == 0;
        // A line break within quotes does not end the row. It belongs to a tag, such as the name of a check.
        let quotes = row.iter().filter(|byte| **byte == b'"').count();
        let are_quotes_closed = quotes.is_multiple_of(2);
        if is_end_of_file || are_quotes_closed {
            break;
        }
    }
    // Check this before removing the line break, so that an empty line is not mistaken for the end of the file.
    let is_row = !row.is_empty();
    if row.ends_with(b"\n") {
        row.pop();
    }
    Ok(is_row)
}

/// A sample as k6 wrote it.
struct Row<'a> {
    metric: &'a [u8],
    time: SampleTime,
    value: f64,
    /// The columns with tags, as they are in the file.
    tags: &'a [u8],
}

/// The layout of the CSV file, which depends on the script's option `systemTags`.
struct Columns {
    /// The names of the columns that hold tags.
    tags: Vec<String>,
    has_metadata: bool,
}

impl Columns {
    fn new(header: &[u8]) -> Self {
        let names = text(header).split(',').map(str::to_owned);
        let mut tags: Vec<String> = names.skip(COLUMNS_BEFORE_TAGS).collect();
        let has_metadata = tags.last().is_some_and(|name| name == METADATA_COLUMN);
        if has_metadata {
            tags.pop();
        }
        Self { tags, has_metadata }
    }

    /// Splits a row into its metric, time, value and unparsed tags. None if the row is damaged.
    fn split<'a>(&self, line: &'a [u8]) -> Option<Row<'a>> {
        let mut columns = line.splitn(COLUMNS_BEFORE_TAGS + 1, |byte| *byte == b',');
        let metric = columns.next()?;
        let timestamp: i64 = text(columns.next()?).parse().ok()?;
        let time = sample_time(timestamp);
        let value = text(columns.next()?).parse().ok()?;
        let mut tags = columns.next()?;
        if self.has_metadata {
            // Cut off the last column, which holds the metadata. If that contains a comma itself, a piece of it stays
            // behind the last tag. That is harmless, because tags are looked up by their column.
            let end_of_tags = tags.iter().rposition(|byte| *byte == b',')?;
            tags = &tags[..end_of_tags];
        }
        Some(Row { metric, time, value, tags })
    }

    /// Reads the columns with tags.
    fn tags(&self, tags: &[u8]) -> RowTags<'_> {
        let mut reader = ReaderBuilder::new().has_headers(false).from_reader(tags);
        let mut values = ByteRecord::new();
        // If this fails, the sample has no tags.
        let _ = reader.read_byte_record(&mut values);
        RowTags { columns: &self.tags, values }
    }
}

/// Converts k6's timestamp, which is in either seconds or nanoseconds since 1970.
fn sample_time(timestamp: i64) -> SampleTime {
    let is_precise = timestamp >= LOWEST_TIMESTAMP_IN_NANOSECONDS;
    let nanoseconds_since_1970 = if is_precise {
        timestamp
    } else {
        timestamp.saturating_mul(1_000_000_000)
    };
    SampleTime { nanoseconds_since_1970, is_precise }
}

/// The bytes as text. Empty if they are not UTF-8, which a script can put into its tags.
fn text(bytes: &[u8]) -> &str {
    str::from_utf8(bytes).unwrap_or_default()
}

/// The tags of a sample.
struct RowTags<'a> {
    columns: &'a [String],
    values: ByteRecord,
}

impl Tags for RowTags<'_> {
    /// The value in the column with this name. Empty if there is no such column.
    fn get(&self, name: &str) -> &str {
        let position = self.columns.iter().position(|column| column == name);
        let value = position.and_then(|index| self.values.get(index));
        text(value.unwrap_or_default())
    }

    fn is_enabled(&self, name: &str) -> bool {
        self.columns.iter().any(|column| column == name)
    }

    /// Whether the sample has a tag with this value, either in a column of its own or among the script's tags.
    fn has(&self, name: &str, value: &str) -> bool {
        if self.is_enabled(name) {
            return self.get(name) == value;
        }
        // The script's tags share one column, as in `page=cart&kind=a`. Search it instead of splitting it, because a
        // value may contain `&` too. The added `&` at both ends lets the first and the last tag match like any other.
        let tags_of_script = format!("&{}&", self.get(CUSTOM_TAGS_COLUMN));
        if value.is_empty() {
            // A threshold on `orders{kind:}` applies to the samples without this tag.
            return !tags_of_script.contains(&format!("&{name}="));
        }
        tags_of_script.contains(&format!("&{name}={value}&"))
    }
}

#[cfg(test)]
mod tests {
    use protocol::Protocol;

    use super::*;
    use crate::metrics::Selection;

    /// The numbers after these rows.
    fn metrics_of(rows: &str, thresholds: &[&str]) -> Metrics {
        let selections = thresholds.iter().map(|name| Selection::parse(name));
        let metrics = Mutex::new(Metrics::new(selections, Vec::new(), false));
        metrics
            .lock()
            .expect("it is new")
            .over_time
            .set_start(1_000_000_000_000);
        read_all(rows.as_bytes(), &metrics, &AtomicI64::default()).expect("it is CSV");
        metrics.into_inner().expect("nobody has panicked")
    }

    fn sum_of(metrics: &Metrics, name: &str) -> Option<f64> {
        let mut totals = metrics.totals().iter();
        let metric = totals.find(|metric| metric.selection.name == name)?;
        Some(metric.distribution.sum)
    }

    #[test]
    fn samples_are_added_up_by_the_tags_that_thresholds_name() {
        let rows = "\
metric_name,timestamp,metric_value,check,group,name,extra_tags,metadata
orders,1000000000100000000,2.000000,,::shop,,kind=a&page=/?b=1&c=2,iter=1
orders,1000000000200000000,3.000000,,::shop,,page=/?b=1&c=2&kind=b,iter=2
orders,1000000000,4.000000,,\"::a \"\"b\"\"\",,,
orders,10000000";
        let names = [
            "orders{kind:a}",
            "orders{page:/?b=1&c=2}",
            "orders{group:::a \"b\"}",
            "orders{kind:}",
        ];
        let metrics = metrics_of(rows, &names);
        assert_eq!(sum_of(&metrics, "orders"), Some(9.0));
        for (name, expected) in names.iter().zip([Some(2.0), Some(5.0), None, Some(4.0)]) {
            assert_eq!(sum_of(&metrics, name), expected, "{name}");
        }
    }

    #[test]
    fn any_row_is_read_or_left_out() {
        let header = b"metric_name,timestamp,metric_value,group,extra_tags,metadata\n";
        bolero::check!().for_each(|rows: &[u8]| {
            let metrics = Mutex::new(Metrics::new([], Vec::new(), false));
            let _ =
                read_all([&header[..], rows].concat().as_slice(), &metrics, &AtomicI64::default());
        });
    }

    #[test]
    fn requests_and_checks_are_counted_in_their_second() {
        let rows = "\
metric_name,timestamp,metric_value,check,error,expected_response,group,method,name,status,extra_tags,metadata
vus,999999999000000000,0.000000,,,,,,,,,
http_req_duration,999999999500000000,9.000000,,,true,::setup,GET,/login,200,,
vus,1000000000000000000,5.000000,,,,,,,,,
http_req_duration,1000000000100000000,9.000000,,,true,,GET,/orders,200,,
http_req_failed,1000000000100000000,0.000000,,,true,,GET,/orders,200,,
http_req_duration,1000000001100000000,7.000000,,,false,,GET,/orders,503,,
http_req_failed,1000000001100000000,1.000000,,,false,,GET,/orders,503,,
checks,1000000001100000000,0.000000,is 200,,,,,,,,
checks,1000000001200000000,1.000000,is 200,,,,,,,,
http_req_duration,1000000001300000000,0.000000,,read tcp 10.0.0.1:40312->10.0.0.2:80: reset,false,,GET,/orders,0,,
http_req_failed,1000000001300000000,1.000000,,read tcp 10.0.0.1:40312->10.0.0.2:80: reset,false,,GET,/orders,0,,
grpc_req_duration,1000000001400000000,3.000000,,,,,,/shop.Orders/Add,0,,
grpc_req_duration,1000000001500000000,3.000000,,,,,,/shop.Orders/Add,14,,
ws_connecting,1000000001600000000,3.000000,,,,,,/chat,101,,
ws_connecting,1000000001600000000,3.000000,,,,,,/chat,503,,
ws_connecting,1000000001600000000,3.000000,,,,,,/chat,,,
iterations,1000000003000000000,1.000000,,,,,,,,,
";
        let mut metrics = metrics_of(rows, &[]);
        metrics.over_time.end();
        assert_eq!(metrics.request_counts(), (9, 5));
        let tree = metrics.groups.tree();
        assert_eq!(tree["checks"]["is 200"]["fails"], 1);
        // The script does not know this group.
        assert!(tree["groups"]["setup"].is_null());

        let live = metrics.take_requests_and_timeline();
        let seconds: Vec<_> = live
            .timeline
            .intervals
            .iter()
            .map(|it| (it.requests, it.vus))
            .collect();
        assert_eq!(seconds, [(1, 5), (7, 5), (0, 0), (0, 5)]);
        let reasons: Vec<_> = live.failures.keys().collect();
        assert_eq!(
            reasons,
            [
                "/shop.Orders/Add: status 14",
                "GET /orders: read tcp reset",
                "GET /orders: status 503",
                "WS /chat: no response",
                "WS /chat: status 503",
            ]
        );
        assert_eq!(live.first_failures["GET /orders: status 503"], 1.1);
        let attempts = Protocol::ALL.map(|protocol| live.protocols.of(protocol));
        assert_eq!(attempts.map(|attempts| (attempts.failed, attempts.requests)), [(2, 3), (1, 2)]);
    }
}
