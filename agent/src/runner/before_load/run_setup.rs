//! Makes k6 run the script's setup() before the start time.
//!
//! With `--setup once`, one runner runs setup() for all runners. The scheduler chooses it, and publishes its name.

use std::time::Duration;

use protocol::store::{DataKey, DataOf};
use protocol::{Published, RunnerName, Setup, SharedSetup, StoreError};
use tokio::time::timeout;
use tracing::{info, warn};

use crate::end::EndReason;
use crate::runner::Runner;

/// How long to try to remove setup()'s data.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);

/// What a runner must do next with `--setup once`.
enum SetupTask {
    /// Run setup() for all runners.
    Run,
    /// Give k6 the data that setup() returned in another runner.
    TakeData(SharedSetup),
    /// Nothing more: setup() ran here, and the scheduler has told the other runners where its data is.
    Done,
}

/// Whether a runner may run setup() now. It runs as late as possible, because its data, such as a token, may expire.
fn may_set_up(messages: &Published) -> bool {
    // Once the start time is set, there is no point in waiting any longer.
    messages.set_up_now || messages.plan.is_some()
}

impl Runner<'_> {
    /// Makes k6 run setup(), or gives it the data that setup() returned in another runner.
    pub async fn run_setup(&self) -> Result<(), EndReason> {
        match self.test.setup {
            // k6 runs setup() itself when it is resumed.
            Setup::K6 => Ok(()),
            Setup::Early => {
                // Each runner runs its own setup(). Tell the scheduler that this one is ready for it.
                self.reporter.change(|report| {
                    report.setup.is_awaited = true;
                    report.setup.timeout = Some(self.test.longest_setup());
                });
                // The wait ends as soon as the closure returns `Some`.
                self.wait_for_scheduler(|messages| may_set_up(messages).then_some(()))
                    .await?;
                self.end_if_too_late()?;
                self.reporter.set_reason("running setup()");
                self.setup.run().await?;
                Ok(())
            }
            Setup::Once => self.share_setup().await,
        }
    }

    /// Takes part in `--setup once`, until k6 has setup()'s data.
    async fn share_setup(&self) -> Result<(), EndReason> {
        // Offer to run setup(). Its data is stored in parts, and `Some(0)` tells the scheduler that this runner takes
        // part in `--setup once`, but has stored nothing yet.
        self.reporter.change(|report| {
            report.setup.parts = Some(0);
            report.setup.timeout = Some(self.test.longest_setup());
        });
        loop {
            self.reporter.set_reason("waiting for the setup() data");
            let task = self
                .wait_for_scheduler(|messages| self.next_setup_task(messages))
                .await?;
            match task {
                // Keep looping afterwards, until the scheduler announces whose data the runners use.
                SetupTask::Run => self.run_setup_for_all().await?,
                SetupTask::TakeData(shared) => return self.take_data(shared).await,
                SetupTask::Done => return Ok(()),
            }
        }
    }

    /// Finds out from the scheduler's messages what to do next. None if there is nothing to do yet.
    fn next_setup_task(&self, messages: &Published) -> Option<SetupTask> {
        let this_runner = &self.options.runner;
        if let Some(shared) = &messages.setup_data {
            if shared.runner == *this_runner {
                return Some(SetupTask::Done);
            }
            return Some(SetupTask::TakeData(shared.clone()));
        }
        // Only the last one counts, because the scheduler chooses another runner if the previous one is lost.
        let is_chosen = messages.chosen_for_setup.last() == Some(this_runner);
        if is_chosen && !self.setup.has_run_here() {
            return Some(SetupTask::Run);
        }
        None
    }

    async fn run_setup_for_all(&self) -> Result<(), EndReason> {
        info!("setup() runs here for all runners");
        self.reporter.set_reason("running setup() for all runners");
        // If the user has disabled setup(), all runners get empty data.
        if self.test.script.wants_setup() {
            self.setup.run().await?;
        } else {
            self.setup.skip();
        }
        let key = self.key_of_setup_data(&self.options.runner);
        let parts = match self.store.write_data(key, self.setup.data()).await {
            Err(StoreError::TooLarge(excess)) => return Err(EndReason::SetupDataTooLarge(excess)),
            stored => stored?,
        };
        // The scheduler learns from this that the data is stored, and tells the other runners.
        self.reporter
            .change(|report| report.setup.parts = Some(parts));
        Ok(())
    }

    /// Gives k6 the data from another runner's setup().
    async fn take_data(&self, shared: SharedSetup) -> Result<(), EndReason> {
        let key = self.key_of_setup_data(&shared.runner);
        let data = self.store.read_data(key, shared.parts).await?;
        let adopted = self.setup.adopt_data(data).await;
        adopted.map_err(|reason| EndReason::NoSetupData(shared.runner, reason))
    }

    /// Removes the data that setup() returned for all runners. It is no longer needed, and may contain secrets, such as
    /// test users' tokens.
    pub async fn remove_setup_data(&self) {
        // Several runners may have stored data, because setup() runs again elsewhere if its runner is lost.
        let runners = self.messages.borrow().chosen_for_setup.clone();
        let remove_all = async {
            for runner in &runners {
                let key = self.key_of_setup_data(runner);
                self.store.remove_data(key).await?;
            }
            Ok::<(), StoreError>(())
        };
        match timeout(REMOVAL_TIMEOUT, remove_all).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => warn!("the setup() data remains until the Job is deleted: {error}"),
            Err(_too_late) => warn!("the setup() data remains until the Job is deleted"),
        }
    }

    fn key_of_setup_data<'a>(&'a self, runner: &'a RunnerName) -> DataKey<'a> {
        DataKey { of: DataOf::Setup, stage: &self.options.stage, runner }
    }
}
