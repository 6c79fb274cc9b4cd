//! How far from their start times the runners of a test stage started.

use model::StageOutcome;
use record::{RunnerRow, Spread};

/// What is known about the runners' clocks, apart from the errors that they report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClockAgreement {
    /// All runners have one clock. The spread is then exact, even if the clock is wrong.
    OneClock,
    Unknown,
    /// The clocks were far apart, whatever errors the runners report.
    Disproved,
}

impl ClockAgreement {
    pub fn new(outcome: &StageOutcome) -> Self {
        if outcome.clocks_apart.is_some() {
            Self::Disproved
        } else if outcome.share_a_clock {
            Self::OneClock
        } else {
            Self::Unknown
        }
    }
}

/// Calculates how far from their start times the runners started. None if no runner reported its start.
pub fn spread(runners: &[RunnerRow], agreement: ClockAgreement) -> Option<Spread> {
    let mut reported_starts = Range::default();
    // The reported starts, each widened by its runner's clock error.
    let mut possible_starts = Range::default();
    // From the earliest possible request to the latest possible first response.
    let mut until_answered = Range::default();
    let mut have_all_answers = true;
    for runner in runners {
        let Some(behind_plan) = runner.behind_plan else {
            continue;
        };
        let clock_error = if agreement == ClockAgreement::OneClock {
            0.0
        } else {
            runner.clock_error.unwrap_or(0.0)
        };
        // The planned start is at 0. Without that point, runners that are all equally late would seem to be on time.
        reported_starts.include(0.0);
        reported_starts.include(behind_plan);
        possible_starts.include(0.0);
        possible_starts.include(behind_plan - clock_error);
        possible_starts.include(behind_plan + clock_error);
        if let Some(first_request) = runner.lateness
            && let Some(first_answer) = runner.first_answer
        {
            until_answered.include(first_request - runner.offset - clock_error);
            until_answered.include(first_answer - runner.offset + clock_error);
        } else {
            have_all_answers = false;
        }
    }
    let has_bound = match agreement {
        ClockAgreement::OneClock => true,
        ClockAgreement::Unknown => have_one_reference(runners),
        ClockAgreement::Disproved => false,
    };
    let bounds_the_target = have_all_answers && has_bound;
    Some(Spread {
        measured: reported_starts.width()?,
        at_most: if has_bound { possible_starts.width() } else { None },
        answered: if bounds_the_target { until_answered.width() } else { None },
    })
}

/// Whether the clock errors of all runners that reported their start are known, and counted from the same time.
pub fn have_one_reference(runners: &[RunnerRow]) -> bool {
    let started = runners.iter().filter(|runner| runner.behind_plan.is_some());
    let mut references = started.map(|runner| runner.clock_reference);
    let first = references.next().flatten();
    first.is_some() && references.all(|reference| reference == first)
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
    use protocol::ClockReference;

    use super::ClockAgreement::{Disproved, OneClock, Unknown};
    use super::*;

    #[test]
    fn the_spread_includes_the_errors_of_the_clocks() {
        let row = |behind_plan, clock_error: Option<f64>| RunnerRow {
            behind_plan,
            clock_error,
            clock_reference: clock_error.map(|_| ClockReference::Utc),
            ..RunnerRow::default()
        };
        let expected = |measured, at_most| Some(Spread { measured, at_most, answered: None });
        let on_many_machines = |rows: &[RunnerRow]| spread(rows, Unknown);
        let on_one_machine = |rows: &[RunnerRow]| spread(rows, OneClock);

        let not_started = row(None, None);
        let mut rows =
            vec![row(Some(1.0), Some(0.5)), not_started.clone(), row(Some(3.0), Some(0.25))];
        assert_eq!(on_many_machines(&rows), expected(3.0, Some(3.25)));
        assert_eq!(spread(&rows, Disproved), expected(3.0, None));

        rows[0].clock_reference = Some(ClockReference::ApiServer);
        assert_eq!(on_many_machines(&rows), expected(3.0, None));
        rows[2].clock_reference = Some(ClockReference::ApiServer);
        assert_eq!(on_many_machines(&rows), expected(3.0, Some(3.25)));

        let with_unknown_error = row(Some(-0.5), None);
        rows.push(with_unknown_error);
        assert_eq!(on_many_machines(&rows), expected(3.5, None));
        assert_eq!(on_one_machine(&rows), expected(3.5, Some(3.5)));
        assert_eq!(on_one_machine(&[not_started]), None);
    }

    #[test]
    fn the_target_gets_a_request_before_its_answer() {
        let row = |lateness, first_answer| RunnerRow {
            behind_plan: Some(0.0),
            lateness: Some(lateness),
            first_answer,
            clock_error: Some(0.5),
            clock_reference: Some(ClockReference::Utc),
            ..RunnerRow::default()
        };
        let mut rows =
            vec![row(1.0, Some(9.0)), RunnerRow { offset: 100.0, ..row(103.0, Some(104.0)) }];
        let answered = |rows: &[RunnerRow], agreement| spread(rows, agreement)?.answered;
        assert_eq!(answered(&rows, OneClock), Some(8.0));
        assert_eq!(answered(&rows, Unknown), Some(9.0));
        assert_eq!(answered(&rows, Disproved), None);
        rows[0].clock_error = None;
        rows[0].clock_reference = None;
        assert_eq!([answered(&rows, OneClock), answered(&rows, Unknown)], [Some(8.0), None]);
        rows.push(row(2.0, None));
        assert_eq!(answered(&rows, OneClock), None);
    }
}
