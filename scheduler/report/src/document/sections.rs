//! The one list of a run's sections, for both modes and all formats. A section is empty if its numbers are missing.

use protocol::LoggedErrors;
use results::{MeasuredStage, Summary};

use crate::document::compared_steps_table::compared_steps_table;
use crate::document::key_metrics::{counted_metrics, key_metrics};
use crate::document::requests_by_load::RequestsByLoad;
use crate::document::shown_metrics::ShownMetrics;
use crate::document::steps_table::steps_table;
use crate::document::tables::{self, load_parts};
use crate::document::{Part, Table, TargetParts, errors};
use crate::html::charts::page_charts;
use crate::wording::common::test_names::TestNames;
use crate::wording::load::step_text::steps_sentence;

pub struct Section {
    pub part: Part,
    /// What the log has instead of `part`.
    only_for_log: Option<Table>,
    /// None if the log lacks it.
    pub place_in_log: Option<LogPlace>,
    /// The short logs that have it too.
    short_logs: &'static [LogForm],
}

/// People read a page from its top, but a log from its end. So the log has the details first, and then what decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogPlace {
    RunnerGroups,
    Requests,
    Failures,
    Steps,
    Thresholds,
    Runners,
    Comparison,
}

/// How much of a result the log shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LogForm {
    Whole,
    /// What k6's own summary lacks.
    BesideK6,
    /// A warm-up's numbers matter only if something went wrong, and must not be mistaken for those of the test.
    WarmUp,
    WithoutResults,
}

/// In the order of the HTML report and the Markdown summary. `width`: the room for a short table, in characters.
pub fn sections(summary: &Summary, target: &TargetParts, width: usize) -> Vec<Section> {
    use LogForm::{BesideK6, WarmUp};
    use LogPlace::{Comparison, Failures, Requests, RunnerGroups, Runners, Steps, Thresholds};

    let nothing_measured = MeasuredStage::default();
    let measured = summary.measured().unwrap_or(&nothing_measured);
    let names = TestNames::for_stage(summary);
    let metrics = ShownMetrics::new(summary);
    let charts = page_charts(summary, target);
    let counted_metrics = summary.counted().map_or_default(counted_metrics);
    let if_failed: &[_] = if summary.verdict().has_failed() { &[WarmUp] } else { &[] };
    let has_totals = summary
        .counted()
        .is_some_and(|counted| counted.totals.is_some());
    let if_totals: &[_] = if has_totals { &[WarmUp] } else { &[] };
    let mut sections = vec![
        Section::new(Part::Charts(charts.first)),
        Section::new(Part::Metrics(counted_metrics)),
        table(steps_table(measured, &names)).in_log(Steps, &[BesideK6]),
        Section::new(Part::Lead(steps_sentence(&measured.steps, &measured.thresholds, &names))),
        requests_by_load(measured, width).in_log(Steps, &[BesideK6]),
        Section::new(Part::Charts(charts.below_requests_by_load)),
        table(compared_steps_table(summary.compared_steps.as_ref()))
            .in_log(Comparison, &[BesideK6]),
        table(tables::thresholds(summary)).in_log(Thresholds, if_failed),
        Section::new(Part::Metrics(key_metrics(summary))),
        table(tables::failures(measured)).in_log(Failures, &[BesideK6, WarmUp]),
        logged_errors(errors::logged(summary)).in_log(Failures, &[BesideK6, WarmUp]),
        Section::new(Part::Charts(charts.others)),
        table(tables::runner_groups("Scripts", &measured.scripts)).in_log(RunnerGroups, &[]),
        table(load_parts::scenarios(measured)).in_log(Requests, &[BesideK6]),
        table(load_parts::groups(measured)).in_log(Requests, &[BesideK6]),
        table(tables::runner_groups("Clusters", &measured.clusters)).in_log(RunnerGroups, &[]),
        table(tables::requests(measured)).in_log(Requests, &[]),
        table(tables::comparison(summary)).in_log(Comparison, &[BesideK6]),
        table(tables::checks_table(metrics)).in_log(Failures, &[]),
        table(tables::runners(summary)).in_log(Runners, if_totals),
        table(tables::health(&summary.runners)),
    ];
    sections.extend(tables::all_metrics(metrics).map(table));
    sections
}

fn table(table: Table) -> Section {
    Section::new(Part::Table(table))
}

/// A build server masks secrets in its log, but not in files. So only the log has the messages.
fn logged_errors(logged: &LoggedErrors) -> Section {
    Section {
        only_for_log: Some(errors::table(logged)),
        ..table(errors::table(&logged.without_messages()))
    }
}

fn requests_by_load(measured: &MeasuredStage, width: usize) -> Section {
    let Some(requests) = RequestsByLoad::new(measured) else {
        return table(Table::new("", &[], Vec::new()));
    };
    let whole = Box::new(requests.whole_table());
    let short = Box::new(requests.short_table(width));
    Section::new(Part::WideTable { whole, short })
}

impl Section {
    fn new(part: Part) -> Self {
        Self { part, only_for_log: None, place_in_log: None, short_logs: &[] }
    }

    fn in_log(self, place: LogPlace, short_logs: &'static [LogForm]) -> Self {
        Self { place_in_log: Some(place), short_logs, ..self }
    }

    /// None if a log of this form lacks it.
    pub fn table_in_log(&self, form: LogForm) -> Option<&Table> {
        let is_in_form = form == LogForm::Whole || self.short_logs.contains(&form);
        let table = match &self.part {
            Part::Table(table) => self.only_for_log.as_ref().unwrap_or(table),
            Part::WideTable { short, .. } => &**short,
            Part::Metrics(_) | Part::Lead(_) | Part::Charts(_) => return None,
        };
        (self.place_in_log.is_some() && is_in_form).then_some(table)
    }
}
