//! Finds out when k6 actually began to generate load. That is a few milliseconds after the start time, because k6 first
//! has to start its VUs and connect to the target.

use chrono::{DateTime, Utc};

use super::selection::Tags;

/// k6's first request and its first iteration. Times are in ns since 1970, by this machine's clock.
#[derive(Debug, Default)]
pub struct FirstLoad {
    /// When k6 sent its first request.
    request_sent: Option<i64>,
    /// When k6 got its first response. By then, the load had certainly reached the target.
    answer_received: Option<i64>,
    iteration_began: Option<i64>,
}

/// The activity whose duration a sample measures. The sample's time and that duration show when the activity began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoadSample {
    Request,
    /// A WebSocket handshake. k6 stamps this sample with its start time, and the other two with their end time.
    WebSocket,
    Iteration,
}

impl LoadSample {
    /// Classifies a sample by its metric and tags. None if it cannot show when the load began.
    pub fn of(metric: &str, tags: &impl Tags) -> Option<Self> {
        // k6 puts the samples of setup() into this group. They are not part of the load, and setup() may take a
        // different time in each runner.
        if tags.get("group") == "::setup" {
            return None;
        }
        // The HTTP status 0 means that no response arrived, so the target may never have received the request.
        if metric == "http_req_duration" && tags.get("status") == "0" {
            return None;
        }
        match metric {
            "http_req_duration" | "grpc_req_duration" => Some(Self::Request),
            "ws_connecting" => Some(Self::WebSocket),
            "iteration_duration" => Some(Self::Iteration),
            _ => None,
        }
    }
}

impl FirstLoad {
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
        let mut first_load = FirstLoad::default();
        assert_eq!(first_load.began_at(), None);

        first_load.add(LoadSample::Iteration, nanoseconds(9), 8.0);
        assert_eq!(first_load.began_at(), time(1));
        assert_eq!(first_load.answered_at(), None);

        first_load.add(LoadSample::Request, nanoseconds(7), 3.0);
        first_load.add(LoadSample::Request, nanoseconds(500), 498.0);
        first_load.add(LoadSample::WebSocket, nanoseconds(3), 5.0);
        assert_eq!(first_load.began_at(), time(2));
        assert_eq!(first_load.answered_at(), time(7));
    }
}
