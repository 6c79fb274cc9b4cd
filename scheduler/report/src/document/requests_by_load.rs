//! The table that shows which request gave way at what load.

use std::collections::BTreeSet;

use program::units::{counted, percent_text, short_duration_text};
use protocol::FEW_NAMES;
use results::{LoadLimit, LoadMeasure, MeasuredStage, RequestCourse, request_courses};

use crate::document::tables::origin_of_requests;
use crate::document::{Row, Table};
use crate::wording::common::phrases::first_and_count;
use crate::wording::common::request_names::without_origin;
use crate::wording::load::step_text::{load_heading, load_unit};

/// Each can take two rows.
const REQUESTS_IN_LOG: usize = 6;
const ROOM_FOR_NAMES: usize = 30;
const MAX_CELL_WIDTH: usize = "100.00%".len();
const GAP: usize = 2;

pub struct RequestsByLoad<'a> {
    measured: &'a MeasuredStage,
    /// Those that changed come first.
    courses: Vec<RequestCourse<'a>>,
    /// For each of those, the position of the step in which it did. Not empty.
    first_changes: Vec<usize>,
    peak: usize,
    measure: LoadMeasure,
}

impl<'a> RequestsByLoad<'a> {
    /// None if no request changed, or if there is only one, whose numbers the steps already have.
    pub fn new(measured: &'a MeasuredStage) -> Option<Self> {
        let steps = &measured.steps;
        let courses = request_courses(steps);
        let first_changes: Vec<_> = courses
            .iter()
            .filter_map(RequestCourse::first_change)
            .collect();
        if first_changes.is_empty() || courses.len() == 1 {
            return None;
        }
        let peak_step = LoadLimit::from_steps(steps).map(|limit| limit.peak);
        let peak = steps
            .iter()
            .position(|step| Some(step) == peak_step)
            .unwrap_or(0);
        Some(Self {
            measured,
            courses,
            first_changes,
            peak,
            measure: LoadMeasure::for_steps(steps),
        })
    }

    pub fn changed(&self) -> &[RequestCourse<'a>] {
        &self.courses[..self.first_changes.len()]
    }

    /// All requests and steps.
    pub fn whole_table(&self) -> Table {
        self.table(&self.courses, &(0..self.measured.steps.len()).collect())
    }

    /// The first requests that changed, with as many steps as fit into this many characters.
    pub fn short_table(&self, width: usize) -> Table {
        let changed = self.changed().len();
        let shown = changed.min(REQUESTS_IN_LOG);
        let positions = self.positions_within(width);
        let mut left_out = Vec::new();
        if changed > shown {
            left_out.push(format!("and {} more that changed", changed - shown));
        }
        let unchanged = self.courses.len() - changed - self.with_too_few_samples().count();
        if unchanged > 0 {
            left_out.push(format!("and {unchanged} without a clear change"));
        }
        let mut table = self.table(&self.courses[..shown], &positions);
        table.rows_in_log = table.rows.len();
        table.left_out = (!left_out.is_empty()).then(|| left_out.join(", "));
        table
    }

    fn positions_within(&self, width: usize) -> BTreeSet<usize> {
        let steps = &self.measured.steps;
        let first_change = self.first_changes[0];
        let mut by_importance = vec![0, first_change, self.peak, first_change.saturating_sub(1)];
        by_importance.extend(&self.first_changes);
        let mut nearest_first: Vec<_> = (0..steps.len()).collect();
        nearest_first.sort_by_key(|position| position.abs_diff(first_change + 1));
        by_importance.extend(nearest_first);

        let mut kept = BTreeSet::new();
        let mut used = ROOM_FOR_NAMES;
        for position in by_importance {
            let heading = load_heading(&steps[position], self.measure);
            let needed = GAP + heading.chars().count().max(MAX_CELL_WIDTH);
            // It takes two steps to show a change.
            let fits = used + needed <= width || kept.len() < 2;
            if fits && kept.insert(position) {
                used += needed;
            }
        }
        kept
    }

    fn table(&self, courses: &[RequestCourse], positions: &BTreeSet<usize>) -> Table {
        let steps = &self.measured.steps;
        let origin = origin_of_requests(self.measured);
        let mut rows = Vec::new();
        for course in courses {
            rows.push(median_row(
                without_origin(course.name, origin.as_deref()),
                course,
                positions,
            ));
            rows.extend(failed_row(course, positions));
        }
        let mut remarks = Vec::new();
        if positions.len() < steps.len() {
            remarks.push(format!("These are {} of {} steps.", positions.len(), steps.len()));
        }
        remarks.extend(self.too_few_text(origin.as_deref()));
        remarks.extend(missing_names_text(self.measured));
        let loads: Vec<_> = positions
            .iter()
            .map(|position| load_heading(&steps[*position], self.measure))
            .collect();
        let headings: Vec<_> = loads.iter().map(String::as_str).collect();
        let title = format!("Median by request, at {}", load_unit(self.measure));
        Table {
            conclusion: (!remarks.is_empty()).then(|| remarks.join(" ")),
            ..Table::new(&title, &headings, rows)
        }
    }

    /// A request that is very rare, or hangs, shows no change, and must not pass for a healthy one.
    fn with_too_few_samples(&self) -> impl Iterator<Item = &RequestCourse<'a>> {
        let others = self.courses[self.first_changes.len()..].iter();
        others.filter(|course| !course.can_show_change(self.peak))
    }

    fn too_few_text(&self, origin: Option<&str>) -> Option<String> {
        let courses = self.with_too_few_samples();
        let names: Vec<_> = courses
            .map(|course| without_origin(course.name, origin))
            .collect();
        let named = first_and_count(&names, "more name")?;
        Some(format!("Too few responses to tell: {named}."))
    }
}

fn median_row(name: String, course: &RequestCourse, positions: &BTreeSet<usize>) -> Row {
    let mut row = Row::new("", vec![name]);
    for position in positions {
        match course.points[*position] {
            Some(point) => row.push(short_duration_text(point.measured.median), point.is_slow),
            None => row.cells.push("–".to_owned()),
        }
    }
    row
}

/// None if it failed in none of these steps.
fn failed_row(course: &RequestCourse, positions: &BTreeSet<usize>) -> Option<Row> {
    let mut row = Row::new("", vec!["  failed".to_owned()]);
    for position in positions {
        match course.points[*position].filter(|point| point.measured.failed > 0) {
            Some(point) => row.push(percent_text(point.measured.failed_share()), point.is_failing),
            None => row.cells.push(String::new()),
        }
    }
    row.cells[1..]
        .iter()
        .any(|cell| !cell.is_empty())
        .then_some(row)
}

/// None if the steps know the name of each request and each failure.
pub fn missing_names_text(measured: &MeasuredStage) -> Option<String> {
    let mut unnamed_requests = 0_u64;
    let mut unnamed_failures = 0_u64;
    for step in &measured.steps {
        unnamed_requests = unnamed_requests.saturating_add(step.requests);
        unnamed_failures = unnamed_failures.saturating_add(step.failed);
        for named in step.by_request.values() {
            unnamed_requests = unnamed_requests.saturating_sub(named.requests);
            unnamed_failures = unnamed_failures.saturating_sub(named.failed);
        }
    }
    let unnamed = if unnamed_requests > 0 {
        counted(unnamed_requests as usize, "request")
    } else if unnamed_failures > 0 {
        counted(unnamed_failures as usize, "failure")
    } else {
        return None;
    };
    let reason = if measured.merged.requests.len() > FEW_NAMES {
        format!("only the {FEW_NAMES} most frequent names are followed, and no rarer ones")
    } else {
        "a runner's result is incomplete".to_owned()
    };
    Some(format!("The steps have no name for {unnamed}: {reason}."))
}

#[cfg(test)]
mod tests {
    use results::fixtures::{self, steps_with_requests};
    use results::{Finding, Medians, TestEvent, Trouble};
    use screen::plain_text;

    use super::*;
    use crate::document::run_document::document;
    use crate::text::table_lines::table_lines;

    fn summary(marks: &str, rows: &[&str]) -> results::Summary {
        let mut summary = fixtures::summary(&fixtures::outcome(Vec::new()));
        fixtures::measured_mut(&mut summary).steps = steps_with_requests(marks, rows);
        summary
    }

    #[test]
    fn the_log_keeps_the_first_step_the_highest_and_those_around_the_first_changes() {
        let rows = [
            "cart 30 30 30 30 30 30 300 900 2000/50/9 40",
            "home 30 30 30 30 30 30 30 30 30 30",
            "hung 30 30 30 - - - - - - -",
            "orders 500 500 600 1700 2500 3000 4000/20/1 5000 - 900",
        ];
        let summary = summary("✓1 ✓2 ✓3 ✓4 ✓5 ✓6 ✓7 ✗8 ✗9 ✓9→0", &rows);
        let table = RequestsByLoad::new(fixtures::measured(&summary))
            .unwrap()
            .short_table(80);
        let text = plain_text(&table_lines(&table, 80));
        insta::assert_snapshot!("ten_steps", text + &table.conclusion.unwrap_or_default());
    }

    #[test]
    fn a_request_with_too_few_samples_at_each_lighter_load_is_not_called_unchanged() {
        let rows = ["page 100 100 300", "save 100/3 100/4 2000/8"];
        let summary = summary("✓6 ✓8 ✗16", &rows);
        let table = RequestsByLoad::new(fixtures::measured(&summary))
            .unwrap()
            .short_table(80);
        assert_eq!(table.left_out, None);
        assert_eq!(table.conclusion.unwrap(), "Too few responses to tell: save.");
    }

    #[test]
    fn the_table_replaces_the_sentences_about_single_requests() {
        for (rows, has_table) in [
            (&["<i>|a 30 300", "b 30 30"][..], true),
            (&["<i>|a 30 40", "b 30 30"], false),
            (&["<i>|a 30 300"], false),
        ] {
            let mut summary = summary("✓1 ✓2", rows);
            let trouble = Trouble::Slowing(Medians { usual: 30.0, raised: 300.0 });
            let event = TestEvent { trouble, time: 9..20, request: Some("b".to_owned()) };
            summary.findings.push(Finding::Event(event));
            let document = document(&summary, &crate::TargetParts::default());
            for text in [crate::markdown::render(&document), crate::html::render(&document)] {
                assert_eq!(text.contains("&lt;i"), has_table, "{text}");
                assert_eq!(text.contains("grew slower"), !has_table, "{text}");
            }
            assert!(
                crate::json::render(&summary)
                    .to_string()
                    .contains("grew slower")
            );
        }
    }

    #[test]
    fn requests_and_failures_without_a_name_are_counted() {
        for (requests, failed, expected) in
            [(50, 0, ""), (70, 9, "20 requests"), (50, 9, "9 failures")]
        {
            let mut summary = summary("✓1", &["a 30"]);
            fixtures::measured_mut(&mut summary).steps[0].requests = requests;
            fixtures::measured_mut(&mut summary).steps[0].failed = failed;
            let text = missing_names_text(fixtures::measured(&summary)).unwrap_or_default();
            assert!(text.contains(expected) && text.is_empty() == expected.is_empty(), "{text}");
        }
    }
}
