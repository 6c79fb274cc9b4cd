//! The values of a test that a history follows from build to build.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use protocol::clean::clean_text;
use protocol::{Condition, Protocol, without_tags};
use record::{DifferenceFields, Meaning, RunRecord, Unit, ValueUnit};
use results::{Quantity, Topic};

use super::PastRun;
use super::capacity::PEAKS;
use super::plans::Plan;
use super::time_thresholds::time_thresholds;
use crate::margin::{MIN_FACTOR, Margin};
use crate::values::{Value, ValueName};

/// Two numbers that differ by less than this share look the same on the page.
const SAME_NUMBER: f64 = 1e-3;

pub struct Column {
    pub name: ValueName,
    pub unit: ValueUnit,
    /// By the position of the build. A build that does not know the value has no cell.
    pub cells: BTreeMap<usize, Cell>,
    /// The thresholds of the last build that has a cell.
    pub thresholds: Vec<String>,
    /// Whether any build has a threshold on it.
    pub has_threshold: bool,
    /// Whether it is the median of a time that has a threshold on another statistic.
    pub is_median_of_test: bool,
    /// Whether it is a rate over the time of sending. A report has k6's own, over the whole test.
    pub is_rate_while_sending: bool,
    /// Whether another column has the same samples in each build, as a scenario has those of its only request.
    is_repeated: bool,
    kind: ColumnKind,
}

#[derive(Clone)]
pub struct Cell {
    pub number: f64,
    /// The load at which the target gave way, if `number` is one that held.
    pub up_to: Option<f64>,
    /// Only if the build's comparison called it better or worse, which is stored since 0.22.
    pub meaning: Option<Meaning>,
    pub is_missed: bool,
    /// Those of its thresholds, except of one that is there only to show the value.
    pub limits: Vec<f64>,
}

/// In the order of the CSV's columns. Spreadsheets refer to these by position, so a new kind goes at the end.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ColumnKind {
    HighestLoad,
    HeldLoad,
    LightLoad,
    Failures,
    Rate,
    Time,
    Threshold,
    /// With its place among the figures of capacity.
    Capacity(usize),
    /// What a threshold saw, if that is not the value itself.
    Judged,
    FailedGate,
    /// It is one of a build's largest gains or losses. The CSV has none.
    Moved,
    /// A change names it.
    Shifted,
    /// That of a time with a threshold.
    Median,
}

/// The CSV has one part of all tests before the next part of any.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CsvPart {
    MainValuesAndThresholds,
    FurtherValues,
    Medians,
}

/// What gets a column besides the fixed ones.
#[derive(Default)]
pub struct FurtherValues<'a> {
    /// Whether each value does that has failed the gate.
    pub has_failures_of_gate: bool,
    /// Whether the median of each time with a threshold does, and not only one that was better or worse.
    pub has_all_medians: bool,
    pub moved: BTreeSet<&'a ValueName>,
    pub shifted: BTreeSet<&'a ValueName>,
}

/// In the order of the CSV.
pub fn columns(plans: &[Plan], further: &FurtherValues) -> Vec<Column> {
    let mut by_name = choose_columns(plans, further);
    let mut judged: BTreeMap<ValueName, Vec<_>> = BTreeMap::new();
    // The last plan is the one that was used last.
    for (build, run, values) in plans.iter().flat_map(Plan::values) {
        let with_column: Vec<_> = values
            .into_iter()
            .filter(|value| by_name.contains_key(&value.name))
            .collect();
        for value in &with_column {
            let Some(column) = by_name.get_mut(&value.name) else {
                continue;
            };
            let was_repeated = column.cells.is_empty() || column.is_repeated;
            column.is_repeated =
                was_repeated && with_column.iter().any(|other| value.repeats(other));
            column.cells.insert(build, Cell::new(value, run));
            column.has_threshold |= !value.thresholds.is_empty();
            column.is_rate_while_sending |= is_rate_while_sending(value, &run.file);
            if let Some(number) = other_judged_number(value, run) {
                judged
                    .entry(value.name.clone())
                    .or_default()
                    .push((build, number));
            }
            column.thresholds = value
                .thresholds
                .keys()
                .filter(|text| limit(text).is_some())
                .cloned()
                .collect();
        }
    }
    let mut columns = capacity_columns(plans);
    for (name, mut column) in by_name {
        if let Some(numbers) = judged.get(&name) {
            columns.push(column.split_off_thresholds(numbers));
        }
        columns.push(column);
    }
    mark_medians_of_tests(&mut columns);
    columns.sort_by_key(|column| column.kind);
    columns
}

fn mark_medians_of_tests(columns: &mut [Column]) {
    let limited: BTreeSet<_> = columns
        .iter()
        .filter(|column| column.is_limited_time() && column.name.statistic != "med")
        .map(|column| column.name.metric.clone())
        .collect();
    for column in columns {
        column.is_median_of_test = is_median(&column.name) && limited.contains(&column.name.metric);
    }
}

fn is_median(name: &ValueName) -> bool {
    name.topic == Topic::Total && name.statistic == "med"
}

fn is_rate_while_sending(value: &Value, run: &RunRecord) -> bool {
    let own_rate = || run.metrics.value(&value.name.metric, "rate");
    value.quantity == Quantity::Throughput && own_rate().is_some_and(|rate| rate != value.number)
}

/// They have no cells yet, because a value that only some builds limit has its cell in the others too.
fn choose_columns(plans: &[Plan], further: &FurtherValues) -> BTreeMap<ValueName, Column> {
    let mut columns: BTreeMap<ValueName, Column> = BTreeMap::new();
    for (_build, run, values) in plans.iter().flat_map(Plan::values) {
        let main = MainValues::new(&values);
        let limited_times = time_thresholds(&run.file)
            .map(|threshold| threshold.metric)
            .collect();
        for value in &values {
            let kind = main
                .kind(value)
                .or_else(|| further.kind(value, run, &limited_times));
            match (kind, columns.get_mut(&value.name)) {
                (None, _) => {}
                (Some(kind), Some(column)) => column.kind = kind.min(column.kind),
                (Some(kind), None) => {
                    columns.insert(
                        value.name.clone(),
                        Column::new(value.name.clone(), unit(value, &run.file), kind),
                    );
                }
            }
        }
    }
    columns
}

impl FurtherValues<'_> {
    /// `limited_times`: the metrics of the run's thresholds on times.
    fn kind(
        &self,
        value: &Value,
        run: &PastRun,
        limited_times: &BTreeSet<&str>,
    ) -> Option<ColumnKind> {
        let name = &value.name;
        let row = stored_row(value, run);
        if self.has_failures_of_gate && row.is_some_and(|row| row.fails) {
            Some(ColumnKind::FailedGate)
        } else if self.moved.contains(name) {
            Some(ColumnKind::Moved)
        } else if self.shifted.contains(name) {
            Some(ColumnKind::Shifted)
        } else {
            let is_of_test = is_median(name) && limited_times.contains(name.metric.as_str());
            (is_of_test && (self.has_all_medians || row.is_some())).then_some(ColumnKind::Median)
        }
    }
}

fn capacity_columns(plans: &[Plan]) -> Vec<Column> {
    let mut columns = BTreeMap::new();
    for (build, run) in plans.iter().flat_map(|plan| &plan.runs) {
        for (place, (name, unit, number)) in run.capacity.figures(&run.file).into_iter().enumerate()
        {
            if let Some(number) = number {
                let value = Value::new(name, "", Quantity::Other, number).about(Topic::Capacity);
                let cell = Cell::new(&value, run);
                let column = columns
                    .entry(place)
                    .or_insert_with(|| Column::new(value.name, unit, ColumnKind::Capacity(place)));
                column.cells.insert(*build, cell);
            }
        }
    }
    columns.into_values().collect()
}

/// None unless the value has a threshold, and that saw another number.
fn other_judged_number(value: &Value, run: &PastRun) -> Option<f64> {
    if value.thresholds.is_empty() {
        return None;
    }
    let judged = run
        .judged_numbers
        .get(&run.file, &value.name.metric, &value.name.statistic)?;
    ((judged - value.number).abs() > SAME_NUMBER * value.number.abs()).then_some(judged)
}

pub(super) fn stored_row<'a>(value: &Value, run: &'a PastRun) -> Option<&'a DifferenceFields> {
    let ValueName { metric, statistic, .. } = &value.name;
    let clean_metric = LazyCell::new(|| clean_text(metric));
    run.changed_rows.iter().find(|row| {
        row.statistic == *statistic && (row.metric == *metric || row.metric == *clean_metric)
    })
}

impl Column {
    fn new(name: ValueName, unit: ValueUnit, kind: ColumnKind) -> Self {
        Self {
            name,
            unit,
            cells: BTreeMap::new(),
            thresholds: Vec::new(),
            has_threshold: false,
            is_median_of_test: false,
            is_rate_while_sending: false,
            is_repeated: false,
            kind,
        }
    }

    /// Moves its thresholds to a column of their own. `judged`: the builds in which they saw another number, with that number.
    fn split_off_thresholds(&mut self, judged: &[(usize, f64)]) -> Self {
        let mut cells = self.cells.clone();
        for (build, number) in judged {
            cells.entry(*build).and_modify(|cell| cell.number = *number);
        }
        for cell in self.cells.values_mut() {
            cell.is_missed = false;
            cell.limits.clear();
        }
        Self {
            cells,
            thresholds: mem::take(&mut self.thresholds),
            has_threshold: mem::take(&mut self.has_threshold),
            ..Self::new(
                ValueName { topic: Topic::Judged, ..self.name.clone() },
                self.unit,
                ColumnKind::Judged,
            )
        }
    }

    pub fn csv_part(&self) -> CsvPart {
        if self.kind <= ColumnKind::Threshold {
            CsvPart::MainValuesAndThresholds
        } else if self.is_added_as_median() {
            CsvPart::Medians
        } else {
            CsvPart::FurtherValues
        }
    }

    /// Whether it is one of the `FurtherValues`.
    pub fn is_added(&self) -> bool {
        self.kind >= ColumnKind::FailedGate
    }

    /// Whether it is a column only because its time has a threshold on another statistic.
    pub fn is_added_as_median(&self) -> bool {
        self.kind == ColumnKind::Median
    }

    pub fn is_of_capacity(&self) -> bool {
        matches!(self.kind, ColumnKind::Capacity(_))
    }

    pub fn is_limited_time(&self) -> bool {
        self.has_threshold && self.unit == ValueUnit::Milliseconds
    }

    /// False if it only repeats another column. Also if only its threshold made it a column, and that has one of its own.
    pub fn is_on_page(&self) -> bool {
        self.has_threshold
            || self.is_median_of_test
            || (self.kind != ColumnKind::Threshold && !self.is_repeated)
    }

    /// A further value that only a change names has only a chart.
    pub fn is_in_table(&self) -> bool {
        self.is_median_of_test || (self.is_on_page() && self.kind != ColumnKind::Shifted)
    }

    /// Whether it is the highest rate of requests, or the most CPU or memory that a runner has used.
    pub fn is_peak(&self) -> bool {
        self.name.topic == Topic::Capacity && PEAKS.contains(&self.name.metric.as_str())
    }

    /// The lowest and the highest number.
    pub fn range(&self) -> (f64, f64) {
        let numbers = || self.cells.values().map(|cell| cell.number);
        (numbers().fold(f64::MAX, f64::min), numbers().fold(f64::MIN, f64::max))
    }

    /// Whether all its numbers lie within the smallest margin that any comparison has, and no cell stands out.
    pub fn has_never_changed(&self) -> bool {
        let (lowest, highest) = self.range();
        let is_apart = match self.unit {
            ValueUnit::Milliseconds => Margin::for_time(MIN_FACTOR).separates(lowest, highest),
            // A fall from 100% to 92% is not small.
            ValueUnit::Share => {
                Margin::new(MIN_FACTOR).separates(lowest, highest)
                    || Margin::new(MIN_FACTOR).separates(1.0 - lowest, 1.0 - highest)
            }
            _ => Margin::new(MIN_FACTOR).separates(lowest, highest),
        };
        let has_moved = |cell: &Cell| cell.meaning.is_some();
        let misses: BTreeSet<_> = self.cells.values().map(|cell| cell.is_missed).collect();
        self.cells.len() == 1
            || !(is_apart || misses.len() > 1 || self.cells.values().any(has_moved))
    }
}

impl Cell {
    fn new(value: &Value, run: &PastRun) -> Self {
        Self {
            number: value.number,
            up_to: value.up_to,
            // Before 0.22, a row that failed the gate had no meaning.
            meaning: stored_row(value, run)
                .map(|row| row.meaning)
                .filter(|meaning| meaning.is_gain_or_loss()),
            is_missed: value.thresholds.values().any(|is_missed| *is_missed),
            limits: value
                .thresholds
                .keys()
                .filter_map(|text| limit(text))
                .collect(),
        }
    }
}

/// None for a threshold such as `p(95)>=0`, which only makes k6 export the value.
fn limit(expression: &str) -> Option<f64> {
    let condition = Condition::parse(expression)?;
    let always_holds =
        condition.holds(0.0) && condition.holds(f64::MAX) && condition.holds(condition.limit);
    (!always_holds && condition.limit.is_finite()).then_some(condition.limit)
}

/// A run's main rate and main time, which depend on its protocol.
struct MainValues<'a> {
    rate: Option<&'a ValueName>,
    time: Option<&'a ValueName>,
}

impl<'a> MainValues<'a> {
    fn new(values: &'a [Value]) -> Self {
        let find = |metric: &str, statistic: Option<&str>| {
            let mut names = values.iter().map(|value| &value.name);
            names.find(|name| {
                name.topic == Topic::Total
                    && name.metric == metric
                    && statistic.is_none_or(|wanted| name.statistic == wanted)
            })
        };
        let mut times = Protocol::ALL
            .iter()
            .map(|protocol| protocol.duration_metric())
            .chain(["iteration_duration"]);
        Self {
            rate: find("http_reqs", Some("rate")).or(find("iterations", Some("rate"))),
            // A script's `summaryTrendStats` may lack the p(95).
            time: times.find_map(|metric| find(metric, Some("p(95)")).or(find(metric, None))),
        }
    }

    /// None for a value that needs no column.
    fn kind(&self, value: &Value) -> Option<ColumnKind> {
        let name = &value.name;
        let is_total_share = name.topic == Topic::Total
            && value.is_watched
            && value.quantity.attempts().is_some()
            && !name.metric.contains('{');
        if name.topic == Topic::HighestLoad {
            Some(ColumnKind::HighestLoad)
        } else if name.topic == Topic::HeldLoad {
            Some(ColumnKind::HeldLoad)
        } else if name.topic == Topic::LightLoad
            && value.quantity == Quantity::Time
            && name.request.is_none()
        {
            Some(ColumnKind::LightLoad)
        } else if is_total_share {
            Some(ColumnKind::Failures)
        } else if self.rate == Some(name) {
            Some(ColumnKind::Rate)
        } else if self.time == Some(name) {
            Some(ColumnKind::Time)
        } else {
            (!value.thresholds.is_empty()).then_some(ColumnKind::Threshold)
        }
    }
}

fn unit(value: &Value, run: &RunRecord) -> ValueUnit {
    let ValueName { metric, statistic, .. } = &value.name;
    let is_share = run
        .metrics
        .0
        .get(metric)
        .is_some_and(|fields| fields.is_rate());
    let is_data = run.unit(without_tags(metric)) == Some(Unit::Data);
    match value.quantity {
        Quantity::Time if statistic != "count" => ValueUnit::Milliseconds,
        Quantity::FailedShare { .. } | Quantity::PassedShare { .. } => ValueUnit::Share,
        Quantity::Other if is_share => ValueUnit::Share,
        _ if is_data && statistic == "rate" => ValueUnit::BytesPerSecond,
        _ if is_data => ValueUnit::Bytes,
        _ if statistic == "rate" => ValueUnit::PerSecond,
        _ => ValueUnit::Plain,
    }
}
