//! The table of the target's workloads: their pods, CPU, memory and restarts.

use results::{TargetActivity, UsageSeries, Workload};

use crate::document::{Row, Table};
use crate::wording::common::values::{cpu_text, memory_text};
use crate::wording::load::target_lines::{has_changed, pod_numbers};

const ROWS_IN_LOG: usize = 8;

/// Those that changed come first, then those that restarted, and then those that used the most CPU.
pub fn most_notable_first(target: &TargetActivity) -> Vec<&Workload> {
    let peak = |workload: &Workload| workload.cpu.peak().map_or(0.0, |peak| peak.value);
    let mut workloads: Vec<_> = target.workloads.iter().collect();
    workloads.sort_by(|one, other| peak(other).total_cmp(&peak(one)));
    // `false` is sorted before `true`, and the others keep their order.
    workloads.sort_by_cached_key(|workload| (!has_changed(workload), workload.restarts == 0));
    workloads
}

pub fn target_table(target: &TargetActivity) -> Table {
    let has_throttling = target
        .workloads_and_containers()
        .any(|part| part.throttling.peak().is_some());
    let rows: Vec<_> = most_notable_first(target)
        .into_iter()
        .flat_map(Workload::with_containers)
        .map(|workload| workload_row(workload, has_throttling))
        .collect();
    let mut columns = vec!["pods", "peak CPU", "memory", "restarts"];
    if has_throttling {
        columns.push("throttled");
    }
    let essential_columns = &["peak CPU", "restarts"];
    Table { essential_columns, ..Table::new("Workloads", &columns, rows) }
        .with_rows_in_log(ROWS_IN_LOG)
}

fn workload_row(workload: &Workload, has_throttling: bool) -> Row {
    let mut cells = vec![
        workload.name.clone(),
        pod_numbers(workload).join(" → "),
        cpu_cell(&workload.cpu).unwrap_or_default(),
        memory_cell(&workload.memory).unwrap_or_default(),
        workload.restarts.to_string(),
    ];
    if has_throttling {
        let peak = workload.throttling.peak();
        cells.push(
            peak.map(|peak| percent_text(peak.value))
                .unwrap_or_default(),
        );
    }
    Row::new("", cells)
}

/// `95m (95% of limit)`, for the busiest pod.
fn cpu_cell(cpu: &UsageSeries) -> Option<String> {
    let peak = cpu.peak()?;
    let mut text = cpu_text(peak.value);
    if let Some(limit) = peak.allowance.limit {
        text += &format!(" ({} of limit)", percent_text(peak.value / limit));
    } else if let Some(request) = peak.allowance.request {
        text += &format!(" ({} of request)", percent_text(peak.value / request));
    }
    Some(text)
}

/// `2Mi → 43Mi of 64Mi`: the first and the highest reading of the pod that used the most, and its limit.
fn memory_cell(memory: &UsageSeries) -> Option<String> {
    let peak = memory.peak()?;
    let first = memory.for_busiest_pod()?.first()?;
    let mut text = format!("{} → {}", memory_text(first.value), memory_text(peak.value));
    if let Some(limit) = peak.allowance.limit {
        text += &format!(" of {}", memory_text(limit));
    }
    Some(text)
}

fn percent_text(share: f64) -> String {
    format!("{:.0}%", 100.0 * share)
}
