//! How far apart the runners of a test stage started.

use serde::Serialize;

use super::row::RunnerRow;

/// How far apart the runners started, in milliseconds. A runner's start is its first request, or its first iteration if
/// the test sends no requests.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Spread {
    /// From the first runner's first request to the last runner's, by their own clocks.
    pub measured: f64,
    /// The largest possible spread if the clocks are wrong. None if their errors are unknown.
    pub at_most: Option<f64>,
    /// From the earliest request until every runner had its first response, including any known clock errors. This
    /// bounds how far apart the first requests reached the target. None unless every runner reported a response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answered: Option<f64>,
}

/// Calculates how far apart the runners started. None if no runner reported its start.
///
/// `share_a_clock`: whether all runners are on one machine. The spread is then exact, even if the clock is wrong.
pub fn spread(runners: &[RunnerRow], share_a_clock: bool) -> Option<Spread> {
    let mut reported_starts = Range::default();
    // The same starts, each widened by its runner's clock error.
    let mut possible_starts = Range::default();
    // From the earliest possible start to the latest possible first response.
    let mut until_answered = Range::default();
    let mut are_clock_errors_known = true;
    let mut have_all_answers = true;
    for runner in runners {
        // `lateness` is when the runner started, and `first_answer` when it got its first response. Both are in
        // milliseconds since the common start time.
        let Some(start) = runner.lateness else {
            continue;
        };
        let known_clock_error = if share_a_clock { Some(0.0) } else { runner.clock_error };
        if known_clock_error.is_none() {
            are_clock_errors_known = false;
        }
        let clock_error = known_clock_error.unwrap_or(0.0);
        let earliest_start = start - clock_error;
        let latest_start = start + clock_error;
        reported_starts.include(start);
        possible_starts.include(earliest_start);
        possible_starts.include(latest_start);
        until_answered.include(earliest_start);
        match runner.first_answer {
            Some(first_answer) => until_answered.include(first_answer + clock_error),
            None => have_all_answers = false,
        }
    }
    Some(Spread {
        measured: reported_starts.width()?,
        at_most: if are_clock_errors_known { possible_starts.width() } else { None },
        answered: if have_all_answers { until_answered.width() } else { None },
    })
}

/// The smallest range that contains all values included so far.
#[derive(Default)]
struct Range {
    /// The lowest and the highest value. None until there is a value.
    ends: Option<(f64, f64)>,
}

impl Range {
    /// Extends the range to a value.
    fn include(&mut self, value: f64) {
        let (lowest, highest) = self.ends.unwrap_or((value, value));
        self.ends = Some((lowest.min(value), highest.max(value)));
    }

    /// None if there are no values.
    fn width(&self) -> Option<f64> {
        let (lowest, highest) = self.ends?;
        Some(highest - lowest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_spread_includes_the_errors_of_the_clocks() {
        let row =
            |lateness, clock_error| RunnerRow { lateness, clock_error, ..RunnerRow::default() };
        let expected = |measured, at_most| Some(Spread { measured, at_most, answered: None });
        let on_many_machines = |rows: &[RunnerRow]| spread(rows, false);
        let on_one_machine = |rows: &[RunnerRow]| spread(rows, true);

        let not_started = row(None, None);
        let mut rows =
            vec![row(Some(1.0), Some(0.5)), not_started.clone(), row(Some(3.0), Some(0.25))];
        assert_eq!(on_many_machines(&rows), expected(2.0, Some(2.75)));

        let with_unknown_error = row(Some(0.5), None);
        rows.push(with_unknown_error);
        assert_eq!(on_many_machines(&rows), expected(2.5, None));
        assert_eq!(on_one_machine(&rows), expected(2.5, Some(2.5)));
        assert_eq!(on_one_machine(&[not_started]), None);
    }

    #[test]
    fn the_target_gets_a_request_before_its_answer() {
        let row = |lateness, first_answer| RunnerRow {
            lateness: Some(lateness),
            first_answer,
            clock_error: Some(0.5),
            ..RunnerRow::default()
        };
        let mut rows = vec![row(1.0, Some(9.0)), row(3.0, Some(4.0))];
        let answered = |rows: &[RunnerRow], share_a_clock| spread(rows, share_a_clock)?.answered;
        assert_eq!(answered(&rows, true), Some(8.0));
        assert_eq!(answered(&rows, false), Some(9.0));
        rows.push(row(2.0, None));
        assert_eq!(answered(&rows, true), None);
    }
}
