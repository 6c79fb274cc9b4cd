//! A target whose limit is known, to find it by load tests.
//!
//! It does not work, but only calculates when an answer would be ready, and waits until then. So a busy machine does not
//! lower its limit.

use std::collections::VecDeque;
use std::io::{self, BufReader, Write};
use std::net::TcpStream;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use crate::target::{listen, read_request};

/// How long an answer takes if nothing else is to be done.
const USUAL: Duration = Duration::from_millis(20);

/// How long requests may wait before a target refuses more of them. Some always come at the same moment.
const MAX_QUEUE: Duration = Duration::from_millis(100);

/// A queue this long comes from an overload, and not from a busy machine that sends some requests at once.
const QUEUE_OF_OVERLOAD: Duration = Duration::from_millis(800);

/// What the target does with more requests than it can answer in time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Overload {
    /// They wait for each other, so that answers take longer and longer.
    Queue,
    /// All answers become slower, the more requests there are: 200 ms at the limit.
    Slower,
    /// It refuses them with 503.
    Refuse,
}

#[derive(Debug, Clone, Copy)]
pub struct Limited {
    /// How many requests per second it can answer in time.
    pub limit: f64,
    pub overload: Overload,
    /// The limit from the first overload on.
    pub after_overload: Option<f64>,
    /// It stops for the second time, each time that the first one has passed.
    pub stops: Option<(Duration, Duration)>,
}

#[derive(Default)]
struct State {
    first_request: Option<Instant>,
    was_overloaded: bool,
    /// When all requests so far will have been worked off.
    free_at: Option<Instant>,
    /// The requests of the last two seconds.
    recent: VecDeque<Instant>,
}

impl Limited {
    /// A target whose limit never changes.
    pub fn new(limit: f64, overload: Overload) -> Self {
        Self { limit, overload, after_overload: None, stops: None }
    }

    /// Starts it at an address such as `127.0.0.1:0`, and returns its URL.
    pub fn start(self, address: &str) -> io::Result<String> {
        let listener = listen(address)?;
        let url = format!("http://{}", listener.local_addr()?);
        let state = Arc::new(Mutex::new(State::default()));
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let state = state.clone();
                thread::spawn(move || self.serve(stream, &state));
            }
        });
        Ok(url)
    }

    fn serve(self, stream: TcpStream, state: &Mutex<State>) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let mut writer = &stream;
        let mut reader = BufReader::new(&stream);
        while read_request(&mut reader)?.is_some() {
            let now = Instant::now();
            let ready_at = {
                let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
                self.ready_at(&mut state, now)
            };
            let status = match ready_at {
                Some(ready_at) => {
                    thread::sleep(ready_at.saturating_duration_since(Instant::now()));
                    "200 OK"
                }
                None => "503 Service Unavailable",
            };
            write!(writer, "HTTP/1.1 {status}\r\ncontent-length: 2\r\n\r\nok")?;
        }
        Ok(())
    }

    /// When the answer to a request is ready. None if it is refused.
    fn ready_at(self, state: &mut State, now: Instant) -> Option<Instant> {
        let since_first = now - *state.first_request.get_or_insert(now);
        let mut free_at = state.free_at.unwrap_or(now).max(now);
        state.was_overloaded |= free_at - now > QUEUE_OF_OVERLOAD;
        let limit = match self.after_overload {
            Some(lower_limit) if state.was_overloaded => lower_limit,
            _ => self.limit,
        };
        if let Some((every, length)) = self.stops {
            let since_stop =
                Duration::from_secs_f64(since_first.as_secs_f64() % every.as_secs_f64());
            if since_stop < length {
                free_at = free_at.max(now + length - since_stop);
            }
        }
        match self.overload {
            Overload::Queue => {}
            Overload::Slower => {
                state.recent.push_back(now);
                while state
                    .recent
                    .front()
                    .is_some_and(|first| now - *first > Duration::from_secs(2))
                {
                    state.recent.pop_front();
                }
                let use_of_limit = state.recent.len() as f64 / 2.0 / limit;
                return Some(
                    now + USUAL + Duration::from_millis(180).mul_f64(use_of_limit.powi(3)),
                );
            }
            Overload::Refuse => {
                let is_full = free_at - now > MAX_QUEUE;
                if is_full {
                    return None;
                }
            }
        }
        let free_at = free_at + Duration::from_secs_f64(1.0 / limit);
        state.free_at = Some(free_at);
        Some(free_at + USUAL)
    }
}
