//! The script's setup() in one k6: whether it has run, and what it returned.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::Api;
use super::api::FunctionError;

pub struct SetupFunction {
    api: Api,
    state: watch::Sender<State>,
}

enum State {
    NotRun,
    /// It stays in this state if it fails or is cancelled, because both end the runner.
    Running,
    Done {
        /// As JSON. The script's handleSummary() gets it too.
        data: Arc<[u8]>,
        /// None if it has not run here before the start time: the data is from another runner, or k6 ran it later.
        took: Option<Duration>,
    },
}

impl SetupFunction {
    pub fn new(api: Api) -> Self {
        Self { api, state: watch::Sender::new(State::NotRun) }
    }

    /// Makes the paused k6 run setup(). Dropping this future closes the request, and k6 then cancels setup().
    pub async fn run(&self) -> Result<(), FunctionError> {
        let began = Instant::now();
        self.state.send_replace(State::Running);
        let data = self.api.set_up().await?;
        self.set_done(data, Some(began.elapsed()));
        Ok(())
    }

    /// Counts a setup() that the user has disabled as run, without data.
    pub fn skip(&self) {
        self.set_done(Vec::new(), Some(Duration::ZERO));
    }

    /// Gives k6 the data from another runner's setup(). Fails with k6's reason.
    pub async fn adopt_data(&self, data: Vec<u8>) -> Result<(), String> {
        self.api.put_setup_data(data.clone()).await?;
        self.set_done(data, self.took());
        Ok(())
    }

    /// Asks k6 for the data of a setup() that it ran itself. Call this while k6 lingers after the test.
    pub async fn fetch_data(&self) {
        if let Ok(data) = self.api.get_setup_data().await {
            self.set_done(data, self.took());
        }
    }

    pub async fn wait_while_running(&self) {
        let mut states = self.state.subscribe();
        // The channel cannot close, because `self` has its sender.
        let _ = states
            .wait_for(|state| !matches!(state, State::Running))
            .await;
    }

    /// Whether it has run to its end in this runner, before the start time.
    pub fn has_run_here(&self) -> bool {
        self.took().is_some()
    }

    /// How long that took.
    pub fn took(&self) -> Option<Duration> {
        match *self.state.borrow() {
            State::Done { took, .. } => took,
            State::NotRun | State::Running => None,
        }
    }

    /// What setup() returned, as JSON. Empty if that is unknown.
    pub fn data(&self) -> Arc<[u8]> {
        match &*self.state.borrow() {
            State::Done { data, .. } => Arc::clone(data),
            State::NotRun | State::Running => Arc::default(),
        }
    }

    fn set_done(&self, data: Vec<u8>, took: Option<Duration>) {
        self.state
            .send_replace(State::Done { data: data.into(), took });
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use protocol::exit;
    use serde_json::json;

    use super::*;
    use crate::k6::fake::{Answer, FakeApi};

    #[tokio::test]
    async fn others_wait_only_while_it_runs_and_then_find_its_data() {
        let fake = FakeApi::start(Answer::Never).await;
        let setup = SetupFunction::new(fake.api());
        assert!(setup.wait_while_running().now_or_never().is_some());
        let waiting = async {
            fake.wait_for_connections(1).await;
            fake.set_answer(Answer::Attributes(json!({"data": 7})));
            setup.wait_while_running().await;
            assert!(setup.has_run_here());
            assert_eq!(*setup.data(), *b"7");
        };
        let (outcome, ()) = tokio::join!(setup.run(), waiting);
        outcome.unwrap();
    }

    #[tokio::test]
    async fn a_failed_setup_has_the_exit_code_of_plain_k6_and_has_not_run() {
        let fake = FakeApi::start(Answer::Error("Error: no login\n\tat setup (a.js:3)\n")).await;
        let setup = SetupFunction::new(fake.api());
        assert_eq!(setup.run().await.unwrap_err().exit_code, exit::SCRIPT_THREW);
        assert!(!setup.has_run_here());
    }

    #[tokio::test]
    async fn an_abort_cancels_the_request_and_setup_has_not_run() {
        let fake = FakeApi::start(Answer::Never).await;
        let setup = SetupFunction::new(fake.api());
        tokio::select! {
            _ = setup.run() => panic!("k6 has not answered"),
            () = fake.wait_for_connections(1) => {}
        }
        fake.wait_for_connections(0).await;
        assert!(!setup.has_run_here());
    }

    #[tokio::test]
    async fn the_data_of_another_runner_does_not_change_whether_it_has_run_here() {
        let fake = FakeApi::start(Answer::Attributes(json!({"data": 7}))).await;
        for has_run in [false, true] {
            let setup = SetupFunction::new(fake.api());
            if has_run {
                setup.run().await.unwrap();
            }
            setup.adopt_data(b"8".to_vec()).await.unwrap();
            assert_eq!(*setup.data(), *b"8");
            assert_eq!(setup.has_run_here(), has_run);
        }
    }
}
