//! What a running runner reports besides its numbers for each second: a few of its requests, and what began to go wrong
//! most recently. The complete lists are only in its result.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::report::clean::{clean_map, clean_number, clean_text};
use crate::script_errors::error_message::shortened;
use crate::{Failure, Interval};

/// How many request names a report lists at most.
pub const MAX_HIGHLIGHTED_REQUESTS: usize = 10;
/// How many problems of each source a report lists. Older ones were in earlier reports.
pub const NEWEST_PROBLEMS: usize = 5;
/// How many characters of a problem are kept.
const MAX_PROBLEM_LEN: usize = 400;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Highlights {
    /// The totals so far of the failing and the busiest request names.
    pub requests: BTreeMap<String, Interval>,
    /// Whether the runner has made requests with other names too.
    pub has_other_requests: bool,
    pub problems: Vec<Problem>,
}

/// The first occurrence of a kind of failure or error.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    pub source: ProblemSource,
    /// Such as `POST http://shop/checkout: status 500`, the name of a check, or the message of an error.
    pub text: String,
    /// In seconds after the start time. Negative before it, as in setup().
    pub first_at: f64,
    /// The parts of `text`, once the report has been read. None unless the source is a request.
    #[serde(skip)]
    pub failure: Option<Failure>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProblemSource {
    Request,
    Check,
    Exception,
    /// Any other error in k6's log.
    Log,
}

impl Highlights {
    /// Makes them few and short, and safe to show and to add up.
    pub(crate) fn clean(&mut self) {
        while self.requests.len() > MAX_HIGHLIGHTED_REQUESTS {
            self.requests.pop_last();
            self.has_other_requests = true;
        }
        clean_map(&mut self.requests, Interval::clean);
        for totals in self.requests.values_mut() {
            totals.forget_names();
        }
        // Requests, checks and k6's log each have their own list.
        self.problems.truncate(3 * NEWEST_PROBLEMS);
        for problem in &mut self.problems {
            problem.text = shortened(&clean_text(&problem.text), MAX_PROBLEM_LEN);
            problem.first_at = clean_number(problem.first_at);
            if problem.source == ProblemSource::Request {
                let is_name = |name: &str| self.requests.contains_key(name);
                problem.failure = Some(Failure::read(problem.text.clone(), is_name));
            }
        }
    }
}
