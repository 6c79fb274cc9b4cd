//! The table of the target's workloads: their pods, CPU, memory and restarts.

use results::{TargetActivity, UsageSeries, Workload};
use screen::Need::{Essential, Usual};

use crate::output::target_lines::{has_changed, pod_numbers};
use report::document::table_builder::TableBuilder;
use report::document::{Row, Table};
use report::wording::common::values::{cpu_text, memory_text};

const ROWS_IN_LOG: usize = 8;

/// Those that changed come first, then those that restarted, and then those that used the most CPU.
pub fn most_notable_first(target: &TargetActivity) -> Vec<&Workload> {
    let peak = |workload: &Workload| workload.cpu.peak().map_or_default(|peak| peak.value);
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
    let workloads: Vec<_> = most_notable_first(target)
        .into_iter()
        .flat_map(Workload::with_containers)
        .collect();
    let mut table = TableBuilder::new("Workloads", &workloads, |workload| {
        Row::named("", workload.name.clone())
    });
    table.column("pods", Usual, |workload| pod_numbers(workload).join(" → "));
    table.column("peak CPU", Essential, |workload| cpu_cell(&workload.cpu));
    table.column("memory", Usual, |workload| memory_cell(&workload.memory));
    table.column("restarts", Essential, |workload| workload.restarts.to_string());
    if has_throttling {
        table.column("throttled", Usual, |workload| {
            Some(percent_text(workload.throttling.peak()?.value))
        });
    }
    table.build().with_rows_in_log(ROWS_IN_LOG)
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
