//! With `--start-only`, reads k6's own counters once a second. Nothing waits for that, and it decides nothing.
//!
//! In: k6's API, and the start time. Out: the load over time, in each status report.

mod readings;

use std::cell::{Cell, OnceCell, RefCell};
use std::future::pending;
use std::time::Duration;

use chrono::TimeDelta;
use protocol::{Work, WorkOverTime};
use tokio::time::{Instant, sleep, timeout};

use crate::k6::api::NoAnswer;
use crate::k6::known_metrics::KnownMetrics;
use crate::k6::{Api, ExecutionStatus};
use readings::{Reading, Readings};

/// Each second is read this long before its end, because k6 closes its API as soon as the test's last second is over.
const READING_LEAD: TimeDelta = TimeDelta::milliseconds(50);
/// k6 is left alone for at least this many seconds after its resume.
const QUIET_SECONDS: f64 = 0.5;
/// A sample reaches its counter through two buffers of 50 ms.
const SAMPLE_DELAY: Duration = Duration::from_millis(200);
/// The start is at least a second after setup(), and the reading of setup()'s requests must not get near it.
const SETUP_READING_TIMEOUT: Duration = Duration::from_millis(300);
/// How long after a reading the next report is due.
const REPORT_DELAY: Duration = Duration::from_millis(200);

/// The counters of one k6 process, as far as they have been read.
pub struct K6Counters {
    readings: RefCell<Readings>,
    /// Empty until the start time is near.
    schedule: OnceCell<Schedule>,
    /// Whether k6 counts nothing, because its summary and its thresholds are both off.
    is_off: Cell<bool>,
    /// For the units of the thresholds' values.
    pub known_metrics: RefCell<KnownMetrics>,
}

/// Times are in seconds since the start time. The clock runs [`READING_LEAD`] ahead, so readings fall on whole seconds.
struct Schedule {
    made_at: Instant,
    time_when_made: f64,
    resume: f64,
}

impl K6Counters {
    /// `has_setup`: whether k6 may count requests before the load.
    pub fn new(has_setup: bool) -> Self {
        let before_load = (!has_setup).then(Work::default);
        Self {
            readings: RefCell::new(Readings::new(before_load)),
            schedule: OnceCell::new(),
            is_off: Cell::new(false),
            known_metrics: RefCell::default(),
        }
    }

    /// A paused k6 lists the metrics that have thresholds, and has no samples to sort for that. v0.57 does not answer
    /// if a Counter has a threshold.
    pub async fn learn_from_paused_k6(&self, api: &Api) {
        if let Some(answer) = api.metrics().await {
            self.known_metrics.borrow_mut().learn(&answer);
        }
    }

    /// Call this right after a setup() that ran before the start time. If k6 does not answer, the requests of the load's
    /// first second are left out instead.
    pub async fn leave_out_setup(&self, api: &Api) {
        sleep(SAMPLE_DELAY).await;
        if let Ok(Ok(counts)) = timeout(SETUP_READING_TIMEOUT, read_counts(api)).await {
            self.readings.borrow_mut().leave_out(counts);
        }
    }

    /// Call this right before the trigger waits for the start time. `offset`: how long after it k6 is resumed.
    pub fn set_start(&self, until_start: TimeDelta, offset: Duration) {
        let now = (READING_LEAD - until_start).as_seconds_f64();
        let resume = now.max(offset.as_secs_f64());
        self.readings.borrow_mut().set_resume(resume);
        self.schedule.get_or_init(|| Schedule {
            made_at: Instant::now(),
            time_when_made: now,
            resume,
        });
    }

    /// Call this when the test begins.
    pub async fn keep_reading(&self, api: &Api) -> ! {
        let Some(schedule) = self.schedule.get() else { pending().await };
        let mut is_in_load = true;
        loop {
            sleep(schedule.time_until_reading()).await;
            let time = schedule.now();
            let reading = self.read(api).await;
            // Only a status from after the reading shows that it has nothing of teardown().
            let status = api.status().await;
            is_in_load = match status {
                Some(status) => status == ExecutionStatus::Running,
                None => is_in_load && !api.is_closed().await,
            };
            match reading {
                Ok(reading) if status == Some(ExecutionStatus::Running) => {
                    self.readings.borrow_mut().add(time, reading)
                }
                // The next reading makes up for a missing one, if there is a next one.
                _ if is_in_load => self.readings.borrow_mut().miss(time),
                _ => {}
            }
        }
    }

    async fn read(&self, api: &Api) -> Result<Reading, NoAnswer> {
        let work = read_counts(api).await?;
        // If k6 counts at all, it has this Gauge, even while no request finishes.
        let is_off = work == Work::default() && api.metric("vus", "value").await?.is_none();
        self.is_off.set(is_off);
        // A busy k6 is spared these requests.
        let has_finished_more = self.readings.borrow().has_finished_more(work);
        let messages = if has_finished_more || is_off {
            None
        } else {
            Some(read_message_count(api).await?)
        };
        Ok(Reading { work, messages })
    }

    /// None if k6 counts nothing.
    pub fn failed_requests(&self) -> Option<u64> {
        (!self.is_off.get()).then(|| self.readings.borrow().counters().total().failed)
    }

    /// None if k6 counts nothing.
    pub fn work_over_time(&self) -> Option<WorkOverTime> {
        (!self.is_off.get()).then(|| self.readings.borrow().counters().clone())
    }

    pub fn time_until_next_second(&self) -> Duration {
        let until_reading = self.schedule.get().map(Schedule::time_until_reading);
        until_reading.unwrap_or_default() + REPORT_DELAY
    }
}

impl Schedule {
    fn now(&self) -> f64 {
        self.time_when_made + self.made_at.elapsed().as_secs_f64()
    }

    fn time_until_reading(&self) -> Duration {
        let now = self.now();
        let earliest = now.max(self.resume + QUIET_SECONDS);
        Duration::from_secs_f64(earliest.floor() + 1.0 - now)
    }
}

/// What k6 has counted since it was started.
async fn read_counts(api: &Api) -> Result<Work, NoAnswer> {
    let requests = read_counter(api, "http_reqs").await?;
    let failed_share = api.metric("http_req_failed", "rate").await?.unwrap_or(0.0);
    Ok(Work {
        requests,
        failed: (failed_share * requests as f64).round() as u64,
        iterations: read_counter(api, "iterations").await?,
        dropped: read_counter(api, "dropped_iterations").await?,
    })
}

/// How many messages k6 has received on WebSockets and gRPC streams.
async fn read_message_count(api: &Api) -> Result<u64, NoAnswer> {
    let of_sockets = read_counter(api, "ws_msgs_received").await?;
    let of_streams = read_counter(api, "grpc_streams_msgs_received").await?;
    Ok(of_sockets.saturating_add(of_streams))
}

/// A Counter without samples is 0.
async fn read_counter(api: &Api, name: &str) -> Result<u64, NoAnswer> {
    let count = api.metric(name, "count").await?;
    Ok(count.unwrap_or(0.0) as u64)
}
