//! Waits until [`EndedK6`] knows what `k6` returns.

use protocol::{EndedK6, K6Return, Published};
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::agent_options::RunOptions;
use crate::{in_place_of_k6, pod};

pub fn is_behind_script(options: &RunOptions) -> bool {
    if options.is_local() {
        in_place_of_k6::is_posing()
    } else {
        !pod::is_main_process()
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
