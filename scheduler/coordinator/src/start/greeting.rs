//! The messages with which a scheduler makes itself known to a stage's runners. Each runner answers with a fresh report.

use std::time::Duration;

use futures_util::future::BoxFuture;
use protocol::{ApiServerClock, Message, Published};
use tokio::time::sleep;

use crate::{Backend, Publishing, StageRun, machine_now};

impl<P: Backend> StageRun<'_, P> {
    /// The API server that is to carry the time between the runners. None with `--at`, whose time is UTC.
    pub(super) fn choose_api_server(&self) -> BoxFuture<'static, Option<ApiServerClock>> {
        let is_by_utc = self.run.settings.options.at.is_some();
        let asking = self.run.backend.api_server_name().filter(|_| !is_by_utc);
        let runners = self.run.settings.quorum.wanted;
        Box::pin(async move { Some(ApiServerClock::new(asking?.await, runners)) })
    }

    /// Returns a future that first waits for `delay`. Then it tells the runners how long this scheduler waits for them.
    /// Before that, it stores the run's options, the API server's name and the runners' settings.
    pub(super) fn greet_runners_after(
        &self,
        delay: Duration,
        api_server: Option<ApiServerClock>,
    ) -> Publishing<Published> {
        let stage = &self.outcome.stage;
        let send_api_server = api_server.map(|clock| {
            self.run
                .backend
                .publish(stage, Message::ApiServerClock(clock))
        });
        let send_further_tests = self
            .run
            .backend
            .publish(stage, Message::FurtherTests(self.rule_for_further_tests()));
        let stored_run = self.run.settings.stored_run.clone();
        let send_stored_run =
            stored_run.map(|json| self.run.backend.publish(stage, Message::StoredRun(json)));
        let settings = self
            .run
            .settings
            .for_runners
            .as_ref()
            .map(|settings| self.outcome.kind.settings(settings));
        let send_settings =
            settings.map(|settings| self.run.backend.publish(stage, Message::Settings(settings)));
        // The runners may also have to wait until it is time for setup().
        let until_fixed_start = self
            .start
            .at
            .and_then(|at| (at - machine_now()).to_std().ok());
        let max_wait = self
            .run
            .settings
            .options
            .max_wait
            .saturating_add(until_fixed_start.unwrap_or_default());
        let send_max_wait = self.run.backend.publish(stage, Message::MaxWait(max_wait));
        Box::pin(async move {
            sleep(delay).await;
            if let Some(send_stored_run) = send_stored_run {
                send_stored_run.await?;
            }
            send_further_tests.await?;
            // The order matters: a runner assumes that it gets none of the messages before one that it sees.
            if let Some(send_api_server) = send_api_server {
                send_api_server.await?;
            }
            if let Some(send_settings) = send_settings {
                send_settings.await?;
            }
            send_max_wait.await
        })
    }
}
