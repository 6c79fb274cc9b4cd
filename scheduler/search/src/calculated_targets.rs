//! Searches on simulated targets, for tests.

use protocol::LoadPart;

use crate::judge::judge_all;
use crate::next::{SearchStep, next_step};
use crate::{Measurements, Search, SearchEnding, Trial, TrialFailure, TrialVerdict};

pub const PRECISION: f64 = 0.05;
/// The script's full load, in requests per second.
pub const WHOLE_LOAD: f64 = 800.0;
/// How long a trial takes, in seconds.
const TRIAL: f64 = 12.0;
/// A search that needs more trials than this would never finish.
const MAX_TRIALS: usize = 40;

/// What a trial measures. The arguments are its load in requests per second, and how many seconds after the start of
/// the search it begins.
pub type Target = fn(load: f64, second: f64) -> Measurements;

/// Searches until there is nothing left to try.
pub fn search_on(target: Target) -> Search {
    let mut search = Search {
        test_name: "a test".to_owned(),
        runners: 2,
        ..Search::new(chrono::DateTime::UNIX_EPOCH, std::time::Duration::ZERO)
    };
    while search.trials.len() < MAX_TRIALS {
        let (SearchStep::Try(part) | SearchStep::TryAgain(part)) = next_step(&search, PRECISION)
        else {
            search.ending = Some(SearchEnding::Complete);
            break;
        };
        let second = search.trials.len() as f64 * TRIAL;
        let sent_rate = part.share() * WHOLE_LOAD;
        let measured = Measurements { sent_rate, ..target(sent_rate, second) };
        search
            .trials
            .push(trial(part, measured, TrialVerdict::NoLoad));
        judge_all(&mut search.trials);
    }
    search
}

pub fn trial(part: LoadPart, measured: Measurements, verdict: TrialVerdict) -> Trial {
    Trial {
        number: 1,
        part,
        measured,
        verdict,
        began_after: 0.0,
        directory: None,
        summary: Default::default(),
    }
}

/// What is measured if the target answers this many requests per second, with this 95th percentile in ms. The script
/// requires it to be below 200.
pub fn answers(rate: f64, p95: f64) -> Measurements {
    let threshold = "http_req_duration p(95)<200".to_owned();
    let has_failed = p95 >= 200.0;
    Measurements {
        iterations: 10.0 * rate,
        rate,
        sent_rate: rate,
        has_requests: true,
        median: Some(p95 / 2.0),
        p95: Some(p95),
        failed_test: has_failed.then(|| TrialFailure::Thresholds(vec![threshold])),
        ..Measurements::default()
    }
}
