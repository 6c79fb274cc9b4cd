//! Shows what the target did.
//!
//! In: a stage's [`Summary`]. Out: the [`TargetParts`] that the crate `report` puts into each format.

mod target_charts;
mod target_json;
pub(crate) mod target_lines;
mod target_table;

use report::TargetParts;
use report::document::Target;
use report::drawn_series::DrawnSeries;
use results::Summary;

pub fn target_parts(summary: &Summary) -> TargetParts {
    let Some(target) = &summary.target else {
        return TargetParts::default();
    };
    let lines = target_lines::target_lines(summary);
    let charts = summary.measured().map(|measured| {
        let series = DrawnSeries::from_samples(&measured.merged, summary.state);
        target_charts::target_charts(target, &series.timeline)
    });
    TargetParts {
        changes: target_lines::timed_changes(summary),
        fields: Some(target_json::target_fields(target, lines.clone())),
        section: Some(Target { lines, workloads: target_table::target_table(target) }),
        charts: charts.unwrap_or_default(),
        marks: target_charts::marks(target),
    }
}
