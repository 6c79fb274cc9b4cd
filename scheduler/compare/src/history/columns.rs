//! The values of a test that a history follows from build to build.

use std::collections::{BTreeMap, BTreeSet};

use protocol::clean::clean_text;
use protocol::{Condition, Protocol, without_tags};
use results::summary_file::SummaryFile;
use results::{Meaning, Quantity, Topic, Unit, ValueUnit};

use super::plans::Plan;
use crate::comparison::stored_rows;
use crate::margin::{MIN_FACTOR, Margin};
use crate::values::{Value, ValueName};

pub struct Column {
    pub name: ValueName,
    pub unit: ValueUnit,
    /// By the position of the build. A build that does not know the value has no cell.
    pub cells: BTreeMap<usize, Cell>,
    /// The thresholds of the last build that has a cell.
    pub thresholds: Vec<String>,
    kind: ColumnKind,
}

pub struct Cell {
    pub number: f64,
    /// The load at which the target gave way, if `number` is one that held.
    pub up_to: Option<f64>,
    /// What the build's comparison made of it. None if there was none, and before 0.22.
    pub meaning: Option<Meaning>,
    pub is_missed: bool,
    /// Those of its thresholds, except of one that is there only to show the value.
    pub limits: Vec<f64>,
}

/// In the order of the columns.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ColumnKind {
    Capacity,
    HeldLoad,
    LightLoad,
    Failures,
    Rate,
    Time,
    /// A change names it, so it should be in view.
    Shifted,
    Threshold,
}

/// The main values and those with a threshold, and also those with the names in `shifted`.
pub fn columns(plans: &[Plan], shifted: &BTreeSet<&ValueName>) -> Vec<Column> {
    // A value that only some builds limit has its cell in the others too.
    let mut kinds = BTreeMap::new();
    for (_build, run, values) in plans.iter().flat_map(Plan::values) {
        let main = MainValues::new(&values);
        for value in &values {
            let other_kind = shifted.contains(&value.name).then_some(ColumnKind::Shifted);
            if let Some(kind) = main.kind(value).into_iter().chain(other_kind).min() {
                let (known_kind, _unit) = kinds
                    .entry(value.name.clone())
                    .or_insert((kind, unit(value, run)));
                *known_kind = kind.min(*known_kind);
            }
        }
    }
    let new_column = |(name, (kind, unit)): (ValueName, _)| {
        (
            name.clone(),
            Column { name, unit, cells: BTreeMap::new(), thresholds: Vec::new(), kind },
        )
    };
    let mut by_name: BTreeMap<_, _> = kinds.into_iter().map(new_column).collect();
    // The last plan is the one that was used last.
    for (build, run, values) in plans.iter().flat_map(Plan::values) {
        let meanings = stored_meanings(run);
        for value in values {
            if let Some(column) = by_name.get_mut(&value.name) {
                let key = (clean_text(&value.name.metric), clean_text(&value.name.statistic));
                column
                    .cells
                    .insert(build, Cell::new(&value, meanings.get(&key).copied()));
                column.thresholds = value
                    .thresholds
                    .into_keys()
                    .filter(|text| limit(text).is_some())
                    .collect();
            }
        }
    }
    let mut columns: Vec<_> = by_name.into_values().collect();
    columns.sort_by_key(|column| column.kind);
    columns
}

impl Column {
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
        let has_moved =
            |cell: &Cell| matches!(cell.meaning, Some(Meaning::Better | Meaning::Worse));
        let misses: BTreeSet<_> = self.cells.values().map(|cell| cell.is_missed).collect();
        self.cells.len() == 1
            || !(is_apart || misses.len() > 1 || self.cells.values().any(has_moved))
    }
}

impl Cell {
    fn new(value: &Value, meaning: Option<Meaning>) -> Self {
        Self {
            number: value.number,
            up_to: value.up_to,
            meaning,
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
            && value.is_judged
            && value.quantity.attempts().is_some()
            && !name.metric.contains('{');
        if name.topic == Topic::HighestLoad {
            Some(ColumnKind::Capacity)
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

fn unit(value: &Value, run: &SummaryFile) -> ValueUnit {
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

/// What a run's comparison said, by metric and statistic.
fn stored_meanings(run: &SummaryFile) -> BTreeMap<(String, String), Meaning> {
    let rows = stored_rows(run).into_iter();
    rows.map(|row| ((row.metric, row.method), row.meaning))
        .collect()
}
