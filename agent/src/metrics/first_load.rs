//! Finds out when k6 actually began to generate load. That is a few milliseconds after the start time, because k6 first
//! has to start its VUs and connect to the target.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

/// k6's first request and its first iteration. Times are in ns since 1970, by this machine's clock.
#[derive(Debug, Default)]
pub struct FirstLoad {
    /// When k6 sent its first request.
    request_sent: Option<i64>,
    /// When k6 got its first response. By then, the load had certainly reached the target.
    answer_received: Option<i64>,
    iteration_began: Option<i64>,
    /// How long after k6 is resumed its first iteration is due. None if that is unknown.
    iteration_due_after: Option<Duration>,
}

/// The activity whose duration a sample measures. The sample's time and that duration show when the activity began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoadSample {
    Request,
    /// A WebSocket handshake. k6 stamps this sample with its start time, and the other two with their end time.
    WebSocket,
    Iteration,
}

impl FirstLoad {
    pub fn new(iteration_due_after: Option<Duration>) -> Self {
        Self { iteration_due_after, ..Self::default() }
    }

    /// Call this for every sample, not only the first, because the request that began first may finish after others.
    ///
    /// `time`: the sample's time, in ns since 1970.
    pub fn add(&mut self, sample: LoadSample, time: i64, duration_in_milliseconds: f64) {
        // In ns, like `time`.
        let duration = (duration_in_milliseconds * 1e6) as i64;
        match sample {
            LoadSample::Request => {
                keep_earliest(&mut self.request_sent, time.saturating_sub(duration));
                keep_earliest(&mut self.answer_received, time);
            }
            LoadSample::WebSocket => {
                keep_earliest(&mut self.request_sent, time);
                keep_earliest(&mut self.answer_received, time.saturating_add(duration));
            }
            LoadSample::Iteration => {
                keep_earliest(&mut self.iteration_began, time.saturating_sub(duration));
            }
        }
    }

    /// When k6 sent its first request, or began its first iteration if it makes no requests. None if neither has
    /// finished yet.
    pub fn began_at(&self) -> Option<DateTime<Utc>> {
        let nanoseconds = self.request_sent.or(self.iteration_began)?;
        Some(DateTime::from_timestamp_nanos(nanoseconds))
    }

    /// When k6 really got going: the beginning of its first iteration, minus the wait that the script plans before it.
    /// Unlike the first request, this does not depend on what the iteration does. None until one has finished.
    pub fn running_since(&self) -> Option<DateTime<Utc>> {
        let iteration_began = self.iteration_began?;
        // An earlier request belongs to an iteration that has not finished.
        let began = iteration_began.min(self.request_sent.unwrap_or(i64::MAX));
        let planned_wait = TimeDelta::from_std(self.iteration_due_after?).ok()?;
        DateTime::from_timestamp_nanos(began).checked_sub_signed(planned_wait)
    }

    /// When k6 got its first response. None if there was none yet.
    pub fn answered_at(&self) -> Option<DateTime<Utc>> {
        Some(DateTime::from_timestamp_nanos(self.answer_received?))
    }
}

fn keep_earliest(earliest: &mut Option<i64>, time: i64) {
    if earliest.is_none_or(|so_far| time < so_far) {
        *earliest = Some(time);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_request_may_end_after_others_and_counts_more_than_an_iteration() {
        let nanoseconds = |milliseconds: i64| milliseconds * 1_000_000;
        let time = |milliseconds| Some(DateTime::from_timestamp_nanos(nanoseconds(milliseconds)));
        let mut first_load = FirstLoad::new(Some(Duration::from_millis(1)));
        assert_eq!(first_load.began_at(), None);

        first_load.add(LoadSample::Iteration, nanoseconds(9), 8.0);
        assert_eq!(first_load.began_at(), time(1));
        assert_eq!(first_load.answered_at(), None);

        first_load.add(LoadSample::Request, nanoseconds(7), 3.0);
        first_load.add(LoadSample::Request, nanoseconds(500), 498.0);
        first_load.add(LoadSample::WebSocket, nanoseconds(3), 5.0);
        assert_eq!(first_load.began_at(), time(2));
        assert_eq!(first_load.answered_at(), time(7));
        assert_eq!(first_load.running_since(), time(0));
    }
}
