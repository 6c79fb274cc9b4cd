//! An HTTP server to make load on. It answers 200, or 503 if the path contains `/refused/`. It knows when each path was asked for, and with which
//! bodies.

use std::collections::{BTreeSet, HashMap};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, getrlimit, setrlimit};

pub struct Target {
    pub url: String,
    record: Arc<Mutex<Record>>,
}

#[derive(Default)]
struct Record {
    requests: HashMap<String, Vec<Instant>>,
    /// The different bodies that each path got.
    bodies: HashMap<String, BTreeSet<String>>,
    has_had_enough: bool,
}

fn lock(record: &Mutex<Record>) -> MutexGuard<'_, Record> {
    record.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Target {
    /// `latency`: how long the answer to a path takes.
    pub fn start(address: &str, latency: fn(&str) -> Duration) -> io::Result<Self> {
        let listener = listen(address)?;
        let url = format!("http://{}", listener.local_addr()?);
        let record = Arc::new(Mutex::default());
        let record_of_server = record.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let record = record_of_server.clone();
                thread::spawn(move || serve(stream, latency, &record));
            }
        });
        Ok(Self { url, record })
    }

    /// Answers `enough` instead of `ok` from now on, which ends `load.js` with `DURATION=until-enough`. So a test can
    /// do something during the load, however long that takes on a busy machine.
    pub fn end_load(&self) {
        lock(&self.record).has_had_enough = true;
    }

    /// The different bodies that a path got.
    pub fn bodies(&self, path: &str) -> BTreeSet<String> {
        lock(&self.record)
            .bodies
            .get(path)
            .cloned()
            .unwrap_or_default()
    }

    /// When a path was asked for, the first request first.
    pub fn requests(&self, path: &str) -> Vec<Instant> {
        lock(&self.record)
            .requests
            .get(path)
            .cloned()
            .unwrap_or_default()
    }

    /// The path and the time of each request.
    pub fn all_requests(&self) -> Vec<(String, Instant)> {
        let mut all = Vec::new();
        for (path, times) in &lock(&self.record).requests {
            all.extend(times.iter().map(|time| (path.clone(), *time)));
        }
        all
    }

    /// The rows that `rows.js` has asked for in a stage, sorted.
    pub fn rows(&self, stage: &str) -> Vec<usize> {
        let prefix = format!("/{stage}/row/");
        let requests = self.all_requests().into_iter();
        let mut rows: Vec<_> = requests
            .filter_map(|(path, _at)| path.strip_prefix(&prefix)?.parse().ok())
            .collect();
        rows.sort_unstable();
        rows
    }

    /// The requests of each runner that has made load.
    pub fn loads(&self) -> HashMap<String, Vec<Instant>> {
        let of_runner = |(path, times): (&String, &Vec<Instant>)| {
            Some((path.strip_prefix("/load/")?.to_owned(), times.clone()))
        };
        lock(&self.record)
            .requests
            .iter()
            .filter_map(of_runner)
            .collect()
    }

    /// From the first request of the first runner to the first one of the last runner.
    ///
    /// # Panics
    /// If no runner has made load.
    pub fn spread(&self) -> Duration {
        let mut first_requests = Vec::new();
        for requests in self.loads().values() {
            first_requests.push(requests[0]);
        }
        let last = first_requests.iter().max().unwrap();
        let first = first_requests.iter().min().unwrap();
        *last - *first
    }

    /// When the first runner and the last one began the spike of `pack.js` in a stage.
    ///
    /// # Panics
    /// If another number of runners took part.
    #[track_caller]
    pub fn start_of_spike(&self, stage: &str, runners: usize) -> Range<Instant> {
        let mut first_requests = Vec::new();
        for (path, requests) in &lock(&self.record).requests {
            if path.starts_with(&format!("/spike/{stage}/")) {
                first_requests.push(requests[0]);
            }
        }
        assert_eq!(first_requests.len(), runners, "{stage}");
        first_requests.sort();
        first_requests[0]..first_requests[runners - 1]
    }

    /// Forgets all requests so far.
    pub fn forget(&self) {
        lock(&self.record).requests.clear();
    }

    /// The share of a path's requests that come in a burst: after less than a third of the gap that one k6 with this
    /// `rate` per second leaves.
    ///
    /// # Panics
    /// If the path got too few requests to tell.
    #[track_caller]
    pub fn share_in_bursts(&self, path: &str, rate: f64) -> f64 {
        let mut times = self.requests(path);
        times.sort();
        assert!(times.len() >= 8, "{path} got {} requests", times.len());
        let third_of_gap = Duration::from_secs_f64(1.0 / rate / 3.0);
        let in_bursts = times
            .windows(2)
            .filter(|pair| pair[1] - pair[0] < third_of_gap);
        in_bursts.count() as f64 / times.len() as f64
    }

    /// Whether no runner has made load.
    pub fn is_idle(&self) -> bool {
        self.loads().is_empty()
    }
}

/// Listens, and lifts this process's limit of open files. The targets of all tests share it, and have more connections
/// than the usual 1,024.
pub(crate) fn listen(address: &str) -> io::Result<TcpListener> {
    let (_soft_limit, hard_limit) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, hard_limit, hard_limit)?;
    TcpListener::bind(address)
}

fn serve(
    stream: TcpStream,
    latency: fn(&str) -> Duration,
    record: &Mutex<Record>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let (mut reader, mut writer) = (BufReader::new(&stream), &stream);
    loop {
        let Some((path, body)) = read_request(&mut reader)? else {
            return Ok(());
        };
        let now = Instant::now();
        let mut record = lock(record);
        record.requests.entry(path.clone()).or_default().push(now);
        record.bodies.entry(path.clone()).or_default().insert(body);
        let answer = if record.has_had_enough { "enough" } else { "ok" };
        drop(record);
        thread::sleep(latency(&path));
        let status = if path.contains("/refused/") {
            "503 Service Unavailable"
        } else {
            "200 OK"
        };
        let response =
            format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{answer}", answer.len());
        writer.write_all(response.as_bytes())?;
    }
}

/// The path and the body of the next request; none at the end of the connection.
pub fn read_request(reader: &mut impl BufRead) -> io::Result<Option<(String, String)>> {
    let (mut request, mut length) = (String::new(), 0);
    if reader.read_line(&mut request)? == 0 {
        return Ok(None);
    }
    loop {
        let mut header = String::new();
        reader.read_line(&mut header)?;
        match header.trim().to_ascii_lowercase().split_once(": ") {
            Some(("content-length", value)) => length = value.parse().map_err(io::Error::other)?,
            Some(_) => {}
            None => break,
        }
    }
    // k6's figures for a Prometheus are no text.
    let mut body = Vec::new();
    reader.take(length).read_to_end(&mut body)?;
    let body = String::from_utf8_lossy(&body).into_owned();
    Ok(Some((request.split(' ').nth(1).unwrap_or_default().to_owned(), body)))
}
