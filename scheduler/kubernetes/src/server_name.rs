//! Finds out the name of the API server that is to carry the time between the runners.

use std::time::Duration;

use kube::Client;
use protocol::Uncompared;
use protocol::store::kubernetes::server_answer::{ask_server, check_store};
use protocol::store::retry::retry_while_away;
use tokio::time::{sleep, timeout};

const MAX_ATTEMPTS: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(250);
const TOO_MANY_REQUESTS: Uncompared = Uncompared::Status(429);
/// A busy moment must not cost the whole stage its common clock.
const RETRY_DELAY_IF_BUSY: Duration = Duration::from_secs(5);

/// The name of the server that answers. This waits out an outage, because no test could start meanwhile. It soon gives
/// up if only this request fails, as it can behind a gateway.
pub async fn ask_for_name(client: Client) -> Result<String, Uncompared> {
    let mut name = ask_once(&client).await;
    for _ in 1..MAX_ATTEMPTS {
        if name.is_ok() || retry_while_away(|| check_store(&client)).await.is_err() {
            break;
        }
        let is_busy = name == Err(TOO_MANY_REQUESTS);
        sleep(if is_busy { RETRY_DELAY_IF_BUSY } else { RETRY_DELAY }).await;
        name = ask_once(&client).await;
    }
    name
}

async fn ask_once(client: &Client) -> Result<String, Uncompared> {
    match timeout(TIMEOUT, ask_server(client)).await {
        Ok(Ok(answer)) => Ok(answer.name),
        Ok(Err(kube::Error::Api(status))) => Err(Uncompared::Status(status.code)),
        Ok(Err(_)) | Err(_) => Err(Uncompared::NoAnswer),
    }
}
