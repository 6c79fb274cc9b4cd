//! Waits until [`EndedK6`] knows what `k6` returns, and calls handleSummary() meanwhile.

use std::pin::pin;

use program::Signals;
use protocol::{EndedK6, K6Return, Published};
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::agent_options::RunOptions;
use crate::runner::Runner;
use crate::{in_place_of_k6, pod};

pub fn is_behind_script(options: &RunOptions) -> bool {
    if options.is_local() {
        in_place_of_k6::is_posing()
    } else {
        !pod::is_main_process()
    }
}

impl Runner<'_> {
    /// Returns the agent's exit code. Call this after the last report.
    pub async fn summarize_and_return(&self, ended: EndedK6, signals: &mut Signals) -> u8 {
        let exit_code = tokio::select! {
            exit_code = self.summarize_until_return(ended) => exit_code,
            // Kubernetes kills the pod soon after a signal.
            _signal = signals.next() => {
                wait_for_return(EndedK6 { has_got_signal: true, ..ended }, self.messages.clone()).await
            }
        };
        self.decline_owed_summary().await;
        exit_code
    }

    async fn summarize_until_return(&self, ended: EndedK6) -> u8 {
        self.summarize_own_metrics().await;
        let mut returning = pin!(wait_for_return(ended, self.messages.clone()));
        if self.reporter.owes_summary() && !ended.has_got_signal {
            let needs_verdict = ended.needs_verdict(&self.messages.borrow());
            let metrics = tokio::select! {
                biased;
                metrics = self.wait_for_merged_metrics() => metrics,
                // The metrics come before the verdict, or never.
                exit_code = &mut returning, if needs_verdict => return exit_code,
            };
            self.summarize_whole_test(metrics).await;
        }
        returning.await
    }
}

pub async fn wait_for_return(ended: EndedK6, mut messages: watch::Receiver<Published>) -> u8 {
    if ended.needs_verdict(&messages.borrow()) && !ended.has_got_signal {
        info!("waiting for the verdict over all runners");
    }
    loop {
        let seen = messages.borrow().clone();
        match ended.k6_return(&seen) {
            K6Return::Now(code) => {
                if code != ended.own_code && !ended.has_got_signal {
                    info!("k6 returns {code}, because tminus judges all runners together");
                }
                return code;
            }
            K6Return::AfterSilence { code, patience } => {
                let news = messages.wait_for(|published| *published != seen);
                if !matches!(timeout(patience, news).await, Ok(Ok(_))) {
                    warn!("tminus sent no verdict, so k6 returns {code}");
                    return code;
                }
            }
        }
    }
}
