//! Which request gave way at what load.
//!
//! The order names no cause: behind a shared limit, quick requests double first.

use std::collections::BTreeSet;

use record::{Step, StepRequests, are_too_many_failed};

use crate::events::far_above;

/// The median of fewer requests shows no change.
pub const MIN_SAMPLES_OF_NAME: u64 = 5;

/// The requests of one name, step by step.
#[derive(Debug)]
pub struct RequestCourse<'a> {
    pub name: &'a str,
    /// One for each step. None if no such request ended in it.
    pub points: Vec<Option<CoursePoint>>,
}

#[derive(Debug, Clone, Copy)]
pub struct CoursePoint {
    pub measured: StepRequests,
    pub has_enough_samples: bool,
    /// Whether its median is far above the lowest earlier one.
    pub is_slow: bool,
    pub is_failing: bool,
    /// How far above, in ms.
    added_time: f64,
}

/// Those that changed come first: by the step in which they did, and then by the time that it added.
pub fn request_courses(steps: &[Step]) -> Vec<RequestCourse<'_>> {
    let names: BTreeSet<_> = steps
        .iter()
        .flat_map(|step| step.by_request.keys())
        .collect();
    let mut courses: Vec<_> = names
        .into_iter()
        .map(|name| RequestCourse::new(name, steps))
        .collect();
    courses.sort_by(|one, other| other.first_added_time().total_cmp(&one.first_added_time()));
    courses.sort_by_key(|course| course.first_change().unwrap_or(usize::MAX));
    courses
}

impl<'a> RequestCourse<'a> {
    fn new(name: &'a str, steps: &[Step]) -> Self {
        let mut points = Vec::new();
        let mut lowest_median = f64::INFINITY;
        for step in steps {
            let measured = step.by_request.get(name);
            let point = measured.map(|measured| CoursePoint::new(*measured, lowest_median));
            // Failures are often quick.
            if let Some(point) = point
                && point.has_enough_samples
                && !point.is_failing
            {
                lowest_median = lowest_median.min(point.measured.median);
            }
            points.push(point);
        }
        Self { name, points }
    }

    /// The position of the first step in which it was slow or failing.
    pub fn first_change(&self) -> Option<usize> {
        let has_changed = |point: CoursePoint| point.is_slow || point.is_failing;
        self.points
            .iter()
            .position(|point| point.is_some_and(has_changed))
    }

    /// Whether it has enough samples to show a change: at the `peak`, and in an earlier step if there is one.
    pub fn can_show_change(&self, peak: usize) -> bool {
        let has_enough =
            |point: &Option<CoursePoint>| point.is_some_and(|point| point.has_enough_samples);
        has_enough(&self.points[peak]) && (peak == 0 || self.points[..peak].iter().any(has_enough))
    }

    fn first_added_time(&self) -> f64 {
        let point = self
            .first_change()
            .and_then(|position| self.points[position]);
        point.map_or_default(|point| point.added_time)
    }
}

impl CoursePoint {
    /// `lowest_median`: infinite if no earlier step has set one.
    fn new(measured: StepRequests, lowest_median: f64) -> Self {
        let StepRequests { requests, failed, median } = measured;
        let has_enough_samples = requests >= MIN_SAMPLES_OF_NAME;
        Self {
            measured,
            has_enough_samples,
            is_slow: has_enough_samples && median >= far_above(lowest_median),
            is_failing: are_too_many_failed(protocol::Attempts { requests, failed }),
            added_time: (median - lowest_median).max(0.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::steps_with_requests;

    #[test]
    fn requests_are_ordered_by_their_first_change_and_its_size() {
        for (rows, expected) in [
            (&["a 100 150 200", "b 10 50 109", "c 200 300 399"][..], "a2"),
            (&["a 30 30 900", "b 500 1000 1100"], "b1 a2"),
            (&["a 30 300 9000", "b 500 1000 1000"], "b1 a1"),
            // A cold start is no change, and hides none.
            (&["a 900 30 30", "b 900 30 300"], "b2"),
            (&["a 30 900/4 -", "b 30/4 900 900", "c - 30/5 900/5"], "c2"),
            (&["a 30 30/9/2 30/301/3", "b 30 30 30/300/3", "c 30 1/3/3 -"], "c1 b2"),
        ] {
            let steps = steps_with_requests("✓1 ✓2 ✓3", rows);
            let mut changes = Vec::new();
            for course in request_courses(&steps) {
                changes.extend(
                    course
                        .first_change()
                        .map(|step| format!("{}{step}", course.name)),
                );
            }
            assert_eq!(changes.join(" "), expected, "{rows:?}");
        }
    }

    #[test]
    fn quick_failures_make_no_later_step_slow() {
        let steps = steps_with_requests("✓1 ✗2 ✓3", &["a 300 1/9/9 300"]);
        assert!(request_courses(&steps)[0].points[2].is_some_and(|point| !point.is_slow));
    }
}
