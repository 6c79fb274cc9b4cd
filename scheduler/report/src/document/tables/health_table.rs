//! The CPU and memory of each runner. The log has only the busiest.

use record::RunnerRow;

use crate::document::{Row, Table};
use crate::wording::runners::health_text::{busiest_first, cpu_use_text, memory_use_text};

pub fn health(runners: &[RunnerRow]) -> Table {
    let known = busiest_first(runners);
    let is_local = known.iter().any(|runner| runner.is_local);
    let title = if is_local {
        "CPU and memory of this machine, as each runner saw it"
    } else {
        "CPU and memory of the runners"
    };
    let rows = known.into_iter().map(row).collect();
    Table::new(title, &["CPU in the busiest 10 s", "most memory"], rows)
}

fn row(runner: &RunnerRow) -> Row {
    let cpu = runner.cpu.map(|cpu| cpu_use_text(cpu, runner));
    let memory = runner.memory.map(memory_use_text);
    Row::new(
        "",
        vec![runner.runner.to_string(), cpu.unwrap_or_default(), memory.unwrap_or_default()],
    )
}
