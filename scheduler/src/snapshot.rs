//! One look at a stage, for the commands that do not follow it.

use std::time::Duration;

use coordinator::{Backend, Snapshot};
use model::Error;
use protocol::StageName;
use tokio::time::sleep;

/// The time allowed for reading the messages that were published for the runners, such as the start time.
const TIME_TO_READ_MESSAGES: Duration = Duration::from_secs(1);

/// Returns the current state of a stage: its runners, and the messages that were published for them.
pub async fn complete_snapshot(
    backend: &mut impl Backend,
    stage: &StageName,
) -> Result<Snapshot, Error> {
    // The first snapshot of a stage contains no messages, because `poll` only starts reading them in the background.
    backend.poll(stage).await?;
    sleep(TIME_TO_READ_MESSAGES).await;
    backend.poll(stage).await
}
