//! Adds up requests, and the reasons why they failed, by name. This takes a fixed amount of memory, however many names
//! there are: the most frequent and the slowest keep their names, and the rest is added up as [`OTHERS`].

use std::collections::BTreeMap;

use protocol::{Interval, LiveMetrics, OTHERS, take_unimportant_names};

use super::Distribution;

/// How many names, and how many failure reasons, a runner reports. Twice as many names are counted at a time.
const MOST_NAMES: usize = 100;
/// How many failure reasons are kept for one name.
const MOST_REASONS: usize = 20;

#[derive(Default)]
pub struct NamedRequests {
    /// By names such as `GET /orders`.
    by_name: BTreeMap<String, RequestTotals>,
}

/// The requests with one name.
#[derive(Default)]
pub struct RequestTotals {
    /// This interval spans the whole test.
    pub counts: Interval,
    pub durations: Distribution,
    /// By reasons such as `status 503`.
    failures: BTreeMap<String, Failures>,
}

/// The requests that failed for one reason.
#[derive(Clone, Copy)]
struct Failures {
    count: u64,
    /// In ms since 1970.
    first_at: i64,
}

impl NamedRequests {
    /// The totals of this name. A new name may take the place of others.
    pub fn totals_of(&mut self, name: &str) -> &mut RequestTotals {
        if !self.by_name.contains_key(name) {
            if self.by_name.len() >= 2 * MOST_NAMES {
                self.merge_unimportant_names();
            }
            self.by_name
                .insert(name.to_owned(), RequestTotals::default());
        }
        self.by_name.get_mut(name).expect("it was added")
    }

    pub fn all(&self) -> &BTreeMap<String, RequestTotals> {
        &self.by_name
    }

    /// Leaves only [`MOST_NAMES`], and [`OTHERS`].
    pub fn merge_unimportant_names(&mut self) {
        for totals in take_unimportant_names(&mut self.by_name, MOST_NAMES, |totals| &totals.counts)
        {
            let others = self.by_name.entry(OTHERS.to_owned()).or_default();
            others.add_all(&totals);
        }
    }

    /// Fills in the requests and the most frequent failures.
    ///
    /// `seconds_after_start`: converts a time in ms since 1970.
    pub fn write_to(&self, live: &mut LiveMetrics, seconds_after_start: impl Fn(i64) -> f64) {
        for (name, totals) in &self.by_name {
            live.requests.insert(name.clone(), totals.counts.clone());
            for (reason, failures) in &totals.failures {
                let name_and_reason = format!("{name}: {reason}");
                let first_at = seconds_after_start(failures.first_at);
                live.first_failures
                    .insert(name_and_reason.clone(), first_at);
                live.failures.insert(name_and_reason, failures.count);
            }
        }
        live.keep_frequent_failures(MOST_NAMES);
    }
}

impl RequestTotals {
    pub fn count_failure(&mut self, reason: &str, milliseconds_since_1970: i64) {
        self.counts.failed += 1;
        self.add_failures(reason, Failures { count: 1, first_at: milliseconds_since_1970 });
    }

    fn add_failures(&mut self, reason: &str, failures: Failures) {
        let has_room = self.failures.len() < MOST_REASONS || self.failures.contains_key(reason);
        let kept_reason = if has_room { reason } else { OTHERS };
        if let Some(sum) = self.failures.get_mut(kept_reason) {
            sum.count += failures.count;
            sum.first_at = sum.first_at.min(failures.first_at);
        } else {
            self.failures.insert(kept_reason.to_owned(), failures);
        }
    }

    fn add_all(&mut self, other: &Self) {
        self.counts.add_same_runner(&other.counts);
        self.durations.add_all(&other.durations);
        for (reason, failures) in &other.failures {
            self.add_failures(reason, *failures);
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::LatencyHistogram;

    use super::*;

    #[test]
    fn a_slow_request_and_the_reason_for_failures_are_kept_among_any_number_of_names() {
        let mut requests = NamedRequests::default();
        for number in 0..5000 {
            let (name, milliseconds) = match number {
                2500 => ("GET /checkout".to_owned(), 400.0),
                _ => (format!("GET /products/{number}"), 1.0),
            };
            let totals = requests.totals_of(&name);
            let bucket = LatencyHistogram::bucket_of(milliseconds);
            totals.counts.count_request(milliseconds, bucket);
            totals.durations.add(milliseconds);
            totals.count_failure("status 500", number);
            assert!(requests.all().len() <= 2 * MOST_NAMES);
        }
        requests.merge_unimportant_names();
        assert_eq!(requests.all()[OTHERS].durations.sorted().count(), 4900);

        let mut live = LiveMetrics::default();
        requests.write_to(&mut live, |milliseconds| milliseconds as f64 / 1e3);
        assert_eq!(live.requests[OTHERS].requests, 4900);
        assert_eq!(live.failures["others: status 500"], 4900);
        assert_eq!(live.first_failures["GET /checkout: status 500"], 2.5);
    }
}
