//! One request for the API server's time, and why it can fail.

use http::StatusCode;
use protocol::Uncompared;
use protocol::store::kubernetes::in_short;
use protocol::store::kubernetes::server_answer::{ServerAnswer, ask_server, check_store};

/// Why a request gave no sample.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoSample {
    #[error("only other API servers have answered than the one that tminus has reached")]
    OtherServer,
    /// No test could start meanwhile.
    #[error("{0}")]
    Away(String),
    /// Only this path fails, with this HTTP status.
    #[error("GET /api gets the status {0}")]
    Refused(u16),
    #[error("the API server has too many requests")]
    Busy,
    #[error("{0}")]
    Other(String),
}

impl From<&NoSample> for Uncompared {
    fn from(failure: &NoSample) -> Self {
        match failure {
            NoSample::OtherServer => Self::OtherServers,
            NoSample::Refused(status) => Self::Status(*status),
            NoSample::Busy => Self::Status(StatusCode::TOO_MANY_REQUESTS.as_u16()),
            NoSample::Away(_) | NoSample::Other(_) => Self::NoAnswer,
        }
    }
}

pub async fn ask_for_time(client: &kube::Client) -> Result<ServerAnswer, NoSample> {
    let error = match ask_server(client).await {
        Ok(answer) => return Ok(answer),
        Err(error) => error,
    };
    let kube::Error::Api(status) = &error else {
        return Err(NoSample::Away(in_short(&error)));
    };
    if status.code == StatusCode::TOO_MANY_REQUESTS {
        Err(NoSample::Busy)
    } else if check_store(client).await.is_ok() {
        Err(NoSample::Refused(status.code))
    } else {
        Err(NoSample::Away(in_short(&error)))
    }
}
