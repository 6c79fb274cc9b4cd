//! The agent's own code for measuring by the API server, and the little that it needs from the rest of the agent.
#![allow(
    unused,
    reason = "the bench needs only a part of each of the agent's files"
)]

#[path = "../../../agent/src/clock/api_progress.rs"]
mod api_progress;
#[path = "../../../agent/src/clock/api_request.rs"]
pub mod api_request;
#[path = "../../../agent/src/clock/api_sampling.rs"]
mod api_sampling;
#[path = "../../../agent/src/clock/api_server.rs"]
pub mod api_server;
#[path = "../../../agent/src/clock/common_time.rs"]
mod common_time;
#[path = "../../../agent/src/clock/error_parts.rs"]
mod error_parts;
#[path = "../../../agent/src/clock/measurement.rs"]
pub mod measurement;
#[path = "../../../agent/src/clock/pacing.rs"]
mod pacing;
#[path = "../../../agent/src/clock/source.rs"]
pub mod source;
#[path = "../../../agent/src/clock/ticks.rs"]
mod ticks;

use std::time::Duration;

const DEFAULT_MAX_ERROR: Duration = Duration::from_millis(50);

pub mod host {
    use chrono::{DateTime, TimeDelta, Utc};
    use protocol::store::kubernetes::server_answer::ServerAnswer;
    use rand::rngs::StdRng;

    use super::api_request::NoSample;

    /// The agent's trait of this name, without NTP.
    pub trait Host {
        type ApiConnection;

        fn read_both_clocks(&self) -> (TimeDelta, DateTime<Utc>) {
            super::measurement::read_both_clocks()
        }

        fn random(&self) -> StdRng {
            rand::make_rng()
        }

        fn connect_to_api_server(&self) -> Result<Self::ApiConnection, NoSample>;

        async fn ask_api_server(
            &self,
            connection: &Self::ApiConnection,
        ) -> Result<ServerAnswer, NoSample>;
    }
}
