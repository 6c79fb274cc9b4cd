//! A task reads the scheduler's messages, and each step of the runner waits for those that it needs.

use std::future::pending;

use protocol::{Published, StageName, Store, StoreError};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::Runner;

/// Starts a task that reads the scheduler's messages for a test stage (a warm-up or the main test). Returns the
/// messages so far, and the task. The task is in a `JoinSet`, so that dropping it cancels the task.
pub fn read_messages(
    store: Store,
    stage: StageName,
) -> (watch::Receiver<Published>, JoinSet<StoreError>) {
    let (sender, messages) = watch::channel(Published::default());
    let mut reader = JoinSet::new();
    // `follow` sends the current messages to the channel whenever they change, and returns only with an error.
    reader.spawn(async move { store.follow(&stage, &sender).await });
    (messages, reader)
}

/// Waits until the task that reads messages fails.
pub async fn wait_for_error(message_reader: &mut JoinSet<StoreError>) -> StoreError {
    let ended_task = message_reader.join_next().await;
    let error_or_panic = ended_task.expect("this task was started");
    error_or_panic.expect("this task does not panic")
}

impl Runner<'_> {
    /// Waits until `find` finds something in the scheduler's messages, and returns that.
    pub(super) async fn wait_for_message<T>(&self, find: impl Fn(&Published) -> Option<T>) -> T {
        let mut messages = self.messages.clone();
        loop {
            if let Some(found) = find(&messages.borrow_and_update()) {
                return found;
            }
            if messages.changed().await.is_err() {
                // The task that reads messages failed. Just wait, because `wait_for_error` then ends the runner.
                pending::<()>().await;
            }
        }
    }

    /// Waits until `condition` is true for the scheduler's messages.
    pub(super) async fn wait_until(&self, condition: impl Fn(&Published) -> bool) {
        let find = |messages: &Published| if condition(messages) { Some(()) } else { None };
        self.wait_for_message(find).await;
    }
}
