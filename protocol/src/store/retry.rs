//! Retries failed requests to the API server. kube's own retries are turned off, because they can wait for minutes.
//!
//! - [`retry_while_busy`] gives up after a minute, or after 10 s without any response. It is for single requests while
//!   a user waits.
//! - [`retry_while_away`] retries for as long as the API server is unreachable. It is for requests that must succeed
//!   for the load test to go on.
//! - [`retry_unless_refused`] is like [`retry_while_away`], but gives up at the first rejection, unless the API server
//!   was unreachable before.
//! - [`retry`] lets the caller decide when to give up.

use std::fmt::{self, Display};
use std::time::Duration;

use program::warn_if_it_lasts;
use tokio::time::{Instant, sleep};

use super::StoreError;
use super::jitter::with_jitter;
use super::kubernetes::connection::{in_short, is_tls_error};

/// The longest pause between two attempts.
pub(super) const RETRY_AFTER: Duration = Duration::from_millis(750);
/// How long an API server may be busy while a user waits for a single request.
const MAX_WAIT_IF_BUSY: Duration = Duration::from_mins(1);
/// How long to retry if the API server does not respond at all. This is shorter, so that a user with a wrong address
/// finds out soon.
const MAX_WAIT_IF_SILENT: Duration = Duration::from_secs(10);

/// Retries a request until it succeeds, or the API server has rejected it for some seconds.
///
/// There is no time limit while the API server is unreachable. Callers can set one with `timeout`.
pub async fn retry_while_away<T, F>(request: impl Fn() -> F) -> Result<T, StoreError>
where
    F: Future<Output = Result<T, kube::Error>>,
{
    let mut patience = Patience::default();
    let attempt = async || request().await.map_err(StoreError::from);
    retry(attempt, |error| patience.gives_up_after(error)).await
}

/// Retries a request until it succeeds, or the API server rejects it. An unreachable API server is no reason to give
/// up.
///
/// Call this only right after another request has succeeded. That rules out an API server that is still starting up and
/// rejects everything, so a rejection can be trusted.
pub async fn retry_unless_refused<T, F>(request: impl Fn() -> F) -> Result<T, StoreError>
where
    F: Future<Output = Result<T, kube::Error>>,
{
    let mut patience = Patience::default();
    let mut was_unreachable = false;
    let attempt = async || request().await.map_err(StoreError::from);
    let is_final = |error: &StoreError| {
        // `patience` must see every error, even if its answer is not used, because it times the rejections.
        let is_out_of_patience = patience.gives_up_after(error);
        if !is_refusal(error) {
            was_unreachable = true;
        }
        if was_unreachable {
            // The API server may have restarted, and then rejects everything for some seconds.
            is_out_of_patience
        } else {
            is_refusal(error)
        }
    };
    retry(attempt, is_final).await
}

/// Whether the request was rejected. Otherwise the API server is unreachable or busy, which is worth retrying forever.
fn is_refusal(error: &StoreError) -> bool {
    // `worth_retrying_for` returns `Duration::MAX` only for an unreachable or busy API server.
    error.worth_retrying_for() < Duration::MAX
}

/// Retries a request while the API server is busy, for at most a minute, or while it does not respond, for some
/// seconds. Any other response is final.
pub async fn retry_while_busy<T, F>(request: impl Fn() -> F) -> Result<T, kube::Error>
where
    F: Future<Output = Result<T, kube::Error>>,
{
    let began = Instant::now();
    // `retry` logs errors that persist. Wrap them in `BriefError`, because kube's own error texts are long.
    let attempt = async || request().await.map_err(|error| BriefError { error });
    let is_final = |brief: &BriefError| began.elapsed() >= longest_wait(&brief.error);
    retry(attempt, is_final).await.map_err(|brief| brief.error)
}

/// How long to retry a request that fails with this error.
fn longest_wait(error: &kube::Error) -> Duration {
    if is_tls_error(error) {
        // A rejected certificate would be rejected again.
        return Duration::ZERO;
    }
    match error {
        // The API server gets too many requests (429), or has a problem of its own (5xx).
        kube::Error::Api(status) if status.code == 429 || status.code >= 500 => MAX_WAIT_IF_BUSY,
        // There was no connection, or it broke.
        kube::Error::HyperError(_) | kube::Error::Service(_) => MAX_WAIT_IF_SILENT,
        // Another attempt would not help, for example if a response cannot be parsed.
        _ => Duration::ZERO,
    }
}

/// A kube error that is logged in a few words.
struct BriefError {
    error: kube::Error,
}

impl Display for BriefError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&in_short(&self.error))
    }
}

/// Repeats an attempt until it succeeds, or until `is_final` says that its error is not worth a retry.
pub async fn retry<T, E, F>(
    attempt: impl Fn() -> F,
    mut is_final: impl FnMut(&E) -> bool,
) -> Result<T, E>
where
    F: Future<Output = Result<T, E>>,
    E: Display,
{
    loop {
        let error = match attempt().await {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        if is_final(&error) {
            return Err(error);
        }
        warn_if_it_lasts(error);
        sleep(with_jitter(RETRY_AFTER)).await;
    }
}

/// Decides when to give up, because the API server rejects every request.
///
/// One rejection is not enough, because an API server that has just started may reject everything for some seconds.
#[derive(Debug, Default)]
pub struct Patience {
    /// When the current series of rejections began. `None` if the last request was not rejected.
    refused_since: Option<Instant>,
}

impl Patience {
    /// Call this after each success.
    pub fn renew(&mut self) {
        self.refused_since = None;
    }

    /// Call this after each error. Returns whether to give up, because there have been only rejections for too long.
    pub fn gives_up_after(&mut self, error: &StoreError) -> bool {
        if !is_refusal(error) {
            // There is no time limit while the API server is unreachable or busy.
            self.renew();
            return false;
        }
        let refused_since = *self.refused_since.get_or_insert_with(Instant::now);
        refused_since.elapsed() >= error.worth_retrying_for()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::BTreeSet;
    use std::future::ready;

    use kube::core::Status;

    use super::*;

    fn answer(code: u16) -> kube::Error {
        let status = Status::failure("no", "No").with_code(code);
        kube::Error::Api(status.boxed())
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_api_server_is_asked_again_and_any_other_answer_is_final() {
        for (code, attempts) in [(429, 3), (500, 3), (503, 3), (403, 1), (404, 1), (409, 1)] {
            let tried = Cell::new(0);
            let ended = retry_while_busy(|| {
                tried.set(tried.get() + 1);
                ready(if tried.get() < 3 { Err(answer(code)) } else { Ok(()) })
            });
            assert_eq!(ended.await.is_ok(), attempts == 3, "{code}");
            assert_eq!(tried.get(), attempts, "{code}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn runners_that_fail_together_do_not_retry_together() {
        let mut pauses = BTreeSet::new();
        for _runner in 0..100 {
            let began = Instant::now();
            let fail_at_first =
                || ready(if began.elapsed().is_zero() { Err(answer(503)) } else { Ok(()) });
            assert!(retry_while_away(fail_at_first).await.is_ok());
            pauses.insert(began.elapsed());
        }
        assert!(pauses.len() > 20, "{pauses:?}");
        assert!(
            pauses
                .iter()
                .all(|pause| (RETRY_AFTER / 2..=RETRY_AFTER).contains(pause))
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_api_server_is_not_asked_for_ever() {
        let ended = retry_while_busy(|| ready(Err::<(), _>(answer(503))));
        assert!(ended.await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_is_final_after_ten_seconds() {
        let began = Instant::now();
        let ended = retry_while_away(|| ready(Err::<(), _>(answer(403))));
        assert!(ended.await.is_err());
        assert!((10..12).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());

        let began = Instant::now();
        let ended = retry_unless_refused(|| ready(Err::<(), _>(answer(403))));
        assert!(ended.await.is_err());
        assert_eq!(began.elapsed().as_secs(), 0);
    }
}
