//! The errors in k6's log, grouped and counted: exceptions, calls of `console.error`, and k6's own errors.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::mem;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::report::clean::{clean_count, clean_number, clean_text};
use crate::script_errors::error_message::{common_text, exception_name, pattern, shortened};

/// How many different errors a runner reports. Those of 1,000 runners then take up about 10 MB.
pub const MAX_ERRORS_OF_RUNNER: usize = 20;
/// How many different errors are kept for all runners together.
const MAX_ERRORS: usize = 50;
/// How many different errors are counted at a time. If there are more, the rarer half makes room, so that an error that
/// begins late in the test is still found.
const MAX_COUNTED: usize = 2000;
/// How many characters of a message are kept.
const MAX_MESSAGE_LEN: usize = 300;
/// How many characters of a place are kept.
const MAX_PLACE_LEN: usize = 60;

/// The most frequent errors of one runner, or of several.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct LoggedErrors {
    /// The most frequent one comes first.
    pub most_frequent: Vec<LoggedError>,
    /// How many times any other error was logged.
    pub others: u64,
}

/// An error that was logged once or many times, perhaps with different numbers and IDs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoggedError {
    pub source: ErrorSource,
    /// In files, this is only the kind of the error, such as `TypeError`.
    // Elsewhere, it has `…` in place of the numbers and IDs that differed: `order … failed with status 500`.
    pub message: String,
    /// Where it was thrown, such as `orders.js:12`. None without a stack trace, as for `console.error`.
    pub place: Option<String>,
    pub count: u64,
    /// When it was first logged, in seconds after the start time. Negative before it, as in setup().
    pub first_at: f64,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum ErrorSource {
    /// An exception that ended an iteration.
    Exception,
    /// The script called `console.error`.
    Console,
    /// k6 itself, for instance one of its outputs.
    K6,
}

impl LoggedErrors {
    /// Adds up the errors of several runners.
    pub fn from_runners<'a>(runners: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut counter = ErrorCounter::default();
        for runner in runners {
            counter.others = counter.others.saturating_add(runner.others);
            for error in &runner.most_frequent {
                counter.add(error.clone());
            }
        }
        counter.most_frequent(MAX_ERRORS)
    }

    /// The same errors for a file. Each has its kind in place of its message, which may contain a secret.
    #[must_use]
    pub fn without_messages(&self) -> Self {
        let mut errors = self.clone();
        for error in &mut errors.most_frequent {
            error.message = error.kind().to_owned();
        }
        Self::from_runners([&errors])
    }

    pub fn is_empty(&self) -> bool {
        self.most_frequent.is_empty()
    }

    /// Makes a runner's errors few and short, and safe to show and to add up.
    pub(crate) fn clean(&mut self) {
        self.most_frequent.truncate(MAX_ERRORS_OF_RUNNER);
        self.most_frequent.shrink_to_fit();
        for error in &mut self.most_frequent {
            error.clean();
        }
        self.others = clean_count(self.others);
    }
}

impl LoggedError {
    fn kind(&self) -> &'static str {
        match self.source {
            ErrorSource::Exception => exception_name(&self.message).unwrap_or("an exception"),
            ErrorSource::Console | ErrorSource::K6 => "a logged error",
        }
    }

    fn clean(&mut self) {
        self.message = shortened(&clean_text(&self.message), MAX_MESSAGE_LEN);
        if let Some(place) = &mut self.place {
            *place = shortened(&clean_text(place), MAX_PLACE_LEN);
        }
        self.count = clean_count(self.count);
        self.first_at = clean_number(self.first_at);
    }
}

/// Groups any number of errors, with a fixed amount of memory.
#[derive(Debug, Default)]
pub struct ErrorCounter {
    errors: BTreeMap<ErrorKey, LoggedError>,
    /// How many times the errors that had to make room were logged.
    others: u64,
}

/// What errors must have in common to count as the same: their source, their place, and the pattern of their message.
type ErrorKey = (ErrorSource, Option<String>, String);

impl ErrorCounter {
    /// Returns whether the error is of a new kind.
    pub fn add(&mut self, mut error: LoggedError) -> bool {
        error.clean();
        let group = (error.source, error.place.clone(), pattern(&error.message));
        if let Some(known) = self.errors.get_mut(&group) {
            known.message = common_text(&known.message, &error.message);
            known.count = known.count.saturating_add(error.count);
            known.first_at = known.first_at.min(error.first_at);
            return false;
        }
        if self.errors.len() == MAX_COUNTED {
            self.errors = self.take_most_frequent(MAX_COUNTED / 2).collect();
        }
        self.errors.insert(group, error);
        true
    }

    pub fn most_frequent(mut self, most_kept: usize) -> LoggedErrors {
        let kept = self.take_most_frequent(most_kept);
        let most_frequent = kept.map(|(_group, error)| error).collect();
        LoggedErrors { most_frequent, others: self.others }
    }

    /// Removes all errors. Returns the most frequent ones, and adds the rest to `others`.
    fn take_most_frequent(
        &mut self,
        most_kept: usize,
    ) -> impl Iterator<Item = (ErrorKey, LoggedError)> + use<> {
        let mut errors: Vec<_> = mem::take(&mut self.errors).into_iter().collect();
        // Among equally frequent errors, exceptions come first, and then the earlier ones.
        errors.sort_by(|(_, one), (_, other)| one.first_at.total_cmp(&other.first_at));
        errors.sort_by_key(|(_, error)| (Reverse(error.count), error.source));
        for (_group, rare) in errors.iter().skip(most_kept) {
            self.others = self.others.saturating_add(rare.count);
        }
        errors.into_iter().take(most_kept)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn logged(message: &str, first_at: f64) -> LoggedError {
        let message = message.to_owned();
        LoggedError { source: ErrorSource::Console, message, place: None, count: 1, first_at }
    }

    /// A word that is different for each number, and does not look like an ID.
    fn word(number: u32) -> String {
        let letter = |digit: u8| char::from(digit - b'0' + b'a');
        number.to_string().bytes().map(letter).collect()
    }

    #[test]
    fn a_late_error_is_found_among_any_number_of_others() {
        let mut counter = ErrorCounter::default();
        for number in 0..10_000 {
            counter.add(logged(&format!("no user {}", word(number)), 0.0));
            if number >= 9000 && number % 100 == 0 {
                counter.add(logged(&format!("order {number}: status 500"), f64::from(number)));
            }
            assert!(counter.errors.len() <= MAX_COUNTED);
        }
        let errors = counter.most_frequent(1);
        let expected = LoggedError { count: 10, ..logged("order …: status 500", 9000.0) };
        assert_eq!((errors.most_frequent, errors.others), (vec![expected], 10_000));
    }

    #[test]
    fn a_thousand_runners_have_few_and_short_errors_together() {
        let mut runners = Vec::new();
        for runner in 0..1000 {
            let shared = logged(&format!("user {runner} has no cart"), f64::from(2000 - runner));
            let own = logged(&format!("{} {}", word(runner), "long ".repeat(100)), 0.0);
            runners.push(LoggedErrors { most_frequent: vec![shared, own], others: 1 });
        }
        let all = LoggedErrors::from_runners(&runners);
        let expected = LoggedError { count: 1000, ..logged("user … has no cart", 1001.0) };
        assert_eq!(all.most_frequent[0], expected);
        assert_eq!(all.most_frequent[1].message.chars().count(), MAX_MESSAGE_LEN);
        assert_eq!((all.most_frequent.len(), all.others), (MAX_ERRORS, 2000 - 49));
    }
}
