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
    /// A change names it.
    Shifted,
}

/// In the order of the CSV. `shifted`: further values that get a column.
pub fn columns(plans: &[Plan], shifted: &BTreeSet<&ValueName>) -> Vec<Column> {
    let mut by_name = choose_columns(plans, shifted);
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
    columns.sort_by_key(|column| column.kind);
    columns
}

/// They have no cells yet, because a value that only some builds limit has its cell in the others too.
fn choose_columns(plans: &[Plan], shifted: &BTreeSet<&ValueName>) -> BTreeMap<ValueName, Column> {
    let mut columns: BTreeMap<ValueName, Column> = BTreeMap::new();
    for (_build, run, values) in plans.iter().flat_map(Plan::values) {
        let main = MainValues::new(&values);
        for value in &values {
            let kind = main
                .kind(value)
                .or_else(|| {
                    stored_row(value, run)
                        .filter(|row| row.fails)
                        .map(|_| ColumnKind::FailedGate)
                })
                .or_else(|| shifted.contains(&value.name).then_some(ColumnKind::Shifted));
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

fn stored_row<'a>(value: &Value, run: &'a PastRun) -> Option<&'a DifferenceFields> {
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

    /// Whether it follows the main values and the thresholds of all tests in the CSV.
    pub fn is_at_end_of_csv(&self) -> bool {
        self.kind > ColumnKind::Threshold
    }

    /// Whether it is a column only because its value has failed the gate, or a change names it.
    pub fn is_added_for_change(&self) -> bool {
        matches!(self.kind, ColumnKind::FailedGate | ColumnKind::Shifted)
    }

    pub fn is_of_capacity(&self) -> bool {
        matches!(self.kind, ColumnKind::Capacity(_))
    }

    /// False if it only repeats another column. Also if only its threshold made it a column, and that has one of its own.
    pub fn is_on_page(&self) -> bool {
        self.has_threshold || (self.kind != ColumnKind::Threshold && !self.is_repeated)
    }

    /// A median that has merely moved has only a chart.
    pub fn is_in_table(&self) -> bool {
        self.is_on_page() && !(self.kind == ColumnKind::Shifted && self.name.statistic == "med")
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
pub(super) fn limit(expression: &str) -> Option<f64> {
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
