//! Finds out when k6 actually began to generate load. That is a few milliseconds after the start time, because k6 first
//! has to start its VUs and connect to the target.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use crate::steady_time::SteadyTime;

/// k6's first request and its first iteration.
#[derive(Debug, Default)]
pub struct FirstLoad {
    /// When k6 sent its first request.
    request_sent: Option<SteadyTime>,
    /// When k6 got its first response. By then, the load had certainly reached the target.
    answer_received: Option<SteadyTime>,
    iteration_began: Option<SteadyTime>,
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
    pub fn add(&mut self, sample: LoadSample, time: SteadyTime, milliseconds: f64) {
        match sample {
            LoadSample::Request => {
                keep_earliest(&mut self.request_sent, time.minus_milliseconds(milliseconds));
                keep_earliest(&mut self.answer_received, time);
            }
            LoadSample::WebSocket => {
                keep_earliest(&mut self.request_sent, time);
                keep_earliest(&mut self.answer_received, time.plus_milliseconds(milliseconds));
            }
            LoadSample::Iteration => {
                keep_earliest(&mut self.iteration_began, time.minus_milliseconds(milliseconds));
            }
        }
    }

    /// When k6 sent its first request, or began its first iteration if it makes no requests. None if neither has
    /// finished yet.
    pub fn began_at(&self) -> Option<DateTime<Utc>> {
        let began = self.request_sent.or(self.iteration_began)?;
        Some(began.to_date_time())
    }

    /// When k6 really got going: the beginning of its first iteration, minus the wait that the script plans before it.
    /// Unlike the first request, this does not depend on what the iteration does. None until one has finished.
    pub fn running_since(&self) -> Option<DateTime<Utc>> {
        let iteration_began = self.iteration_began?;
        // An earlier request belongs to an iteration that has not finished.
        let began = iteration_began.min(self.request_sent.unwrap_or(SteadyTime::MAX));
        let planned_wait = TimeDelta::from_std(self.iteration_due_after?).ok()?;
        began.to_date_time().checked_sub_signed(planned_wait)
    }

    /// When k6 got its first response. None if there was none yet.
    pub fn answered_at(&self) -> Option<DateTime<Utc>> {
        Some(self.answer_received?.to_date_time())
    }
}

fn keep_earliest(earliest: &mut Option<SteadyTime>, time: SteadyTime) {
    if earliest.is_none_or(|so_far| time < so_far) {
        *earliest = Some(time);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_request_may_end_after_others_and_counts_more_than_an_iteration() {
        let at = |milliseconds| SteadyTime::EPOCH.plus_milliseconds(milliseconds);
        let time = DateTime::from_timestamp_millis;
        let mut first_load = FirstLoad::new(Some(Duration::from_millis(1)));
        assert_eq!(first_load.began_at(), None);

        first_load.add(LoadSample::Iteration, at(9.0), 8.0);
        assert_eq!(first_load.began_at(), time(1));
        assert_eq!(first_load.answered_at(), None);

        first_load.add(LoadSample::Request, at(7.0), 3.0);
        first_load.add(LoadSample::Request, at(500.0), 498.0);
        first_load.add(LoadSample::WebSocket, at(3.0), 5.0);
        assert_eq!(first_load.began_at(), time(2));
        assert_eq!(first_load.answered_at(), time(7));
        assert_eq!(first_load.running_since(), time(0));
    }
}
