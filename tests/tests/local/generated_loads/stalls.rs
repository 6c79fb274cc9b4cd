//! Holds each stall that a result names against what the target saw.
//!
//! No run has to name one: tminus leaves out a stall during which its runners were short of CPU.

use tminus_tests::number;

use super::{Finished, Request, latency};

/// A stall needs this many requests that wait for an answer.
pub const MIN_WAITING: usize = 3;
/// During a stall, successes stay below this share of those in other seconds.
const QUIET_SHARE: f64 = 0.1;
/// How many seconds a busy k6 may take to read an answer.
const READ_DELAY: f64 = 1.0;

impl Finished {
    pub(super) fn check_stalls(&self) {
        let events = self.summary["tminus"]["events"].as_array().unwrap();
        let stalls: Vec<_> = events
            .iter()
            .filter(|event| event["kind"] == "stall")
            .collect();
        let verdict = self.summary["tminus"]["verdict"].as_str().unwrap();
        assert!(!stalls.is_empty() || !verdict.contains("there was "), "{verdict}");
        for stall in stalls {
            let requests = self.requests_of_stall(stall["text"].as_str().unwrap());
            let (from, to) = (number(&stall["from"]), number(&stall["to"]));

            let was_waiting = |request: &&&Request| {
                self.second_of(request.at) < to && self.second_of_answer(request) > from + 1.0
            };
            let long_requests = requests
                .iter()
                .filter(|request| request.is("hangs") || request.is("crosses"));
            assert!(long_requests.filter(was_waiting).count() >= MIN_WAITING, "{stall}");

            let successes: Vec<_> = requests
                .iter()
                .filter(|request| request.is_answered() && !request.is("refused"))
                .map(|request| self.second_of_answer(request))
                .collect();
            let per_second = |first: &f64| count_between(&successes, *first, first + 1.0);
            let in_busiest_second = successes.iter().map(per_second).fold(0.0, f64::max);
            let in_stall = count_between(&successes, from, to - READ_DELAY);
            assert!(
                in_stall < QUIET_SHARE * in_busiest_second * (to - from),
                "{stall}: {in_stall}"
            );
        }
    }

    /// Those of the script that the stall's text names, or else all.
    fn requests_of_stall(&self, text: &str) -> Vec<&Request> {
        let mut names = self.plan.scripts.iter().map(|script| script.name);
        let named = names.find(|name| text.contains(name));
        let all = self.requests.iter().chain(&self.other_requests);
        all.filter(|request| {
            request.is("main") && named.is_none_or(|name| request.path.contains(name))
        })
        .collect()
    }

    fn second_of_answer(&self, request: &Request) -> f64 {
        self.second_of(request.at + latency(&request.path))
    }
}

fn count_between(seconds: &[f64], from: f64, to: f64) -> f64 {
    seconds
        .iter()
        .filter(|second| (from..to).contains(*second))
        .count() as f64
}
