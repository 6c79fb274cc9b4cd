//! How much room the runners had left, and which of them saw the slowest responses. These lines judge nothing.

use std::collections::BTreeMap;

use program::units::{clock_text, counted, number_text, short_duration_text};
use protocol::{CpuUse, MemoryUse, SPIKE_DURATION};
use record::RunnerRow;

use crate::wording::common::values::{GIBIBYTE, MEBIBYTE, rounded_text};

/// Another runner's memory is named too if it is this many times as full as that of the busiest.
const FULLER_MEMORY: f64 = 1.1;

pub fn health_lines(runners: &[RunnerRow]) -> Vec<String> {
    let mut lines: Vec<_> = busiest_line(runners).into_iter().collect();
    lines.extend(spike_line(runners));
    lines.extend(slowest_lines(runners));
    lines
}

/// The runners whose CPU or memory is known, with the highest share of CPU first.
pub fn busiest_first(runners: &[RunnerRow]) -> Vec<&RunnerRow> {
    let is_known = |runner: &&RunnerRow| runner.cpu.is_some() || runner.memory.is_some();
    let cpu_share = |runner: &RunnerRow| runner.cpu.map_or(-1.0, |cpu| cpu.share);
    let mut known: Vec<_> = runners.iter().filter(is_known).collect();
    known.sort_by(|one, other| cpu_share(other).total_cmp(&cpu_share(one)));
    known
}

/// `busiest runner: load-2, with 99% of its 16 CPUs, and 21 of 27 GiB of memory`
fn busiest_line(runners: &[RunnerRow]) -> Option<String> {
    let known = busiest_first(runners);
    let busiest = *known.first()?;
    let fullest = *known
        .iter()
        .max_by(|one, other| memory_fullness(one).total_cmp(&memory_fullness(other)))?;
    if busiest.is_local {
        return Some(format!("this machine at its busiest: {}", use_text(busiest, fullest.memory)));
    }
    let mut line =
        format!("busiest runner: {}, with {}", busiest.runner, use_text(busiest, busiest.memory));
    if let Some(memory) = fullest.memory
        && memory_fullness(fullest) > FULLER_MEMORY * memory_fullness(busiest)
    {
        line += &format!("; {} needed {}", fullest.runner, memory_use_text(memory));
    }
    Some(line)
}

/// `load-2 used 96% of its 2 CPUs`. None if even the busiest runner had room left.
pub fn near_cpu_limit_text(runners: &[RunnerRow]) -> Option<String> {
    let busiest = *busiest_first(runners).first()?;
    let used = cpu_use_text(busiest.cpu_near_limit()?, busiest);
    let who = if busiest.is_local { "this machine" } else { &busiest.runner };
    Some(format!("{who} used {used}"))
}

/// `load-2 used 99% of its 1 CPU for 3 s, from 0:50`, about the highest spike.
fn spike_line(runners: &[RunnerRow]) -> Option<String> {
    let mut spikes: Vec<_> = runners
        .iter()
        .filter_map(|runner| Some((runner, runner.cpu_spike?)))
        .collect();
    spikes.sort_by(|(_, one), (_, other)| other.used.share.total_cmp(&one.used.share));
    let ((runner, spike), others) = spikes.split_first()?;
    let what = format!(
        "used {} for {} s, from {}",
        cpu_use_text(spike.used, runner),
        SPIKE_DURATION.as_secs(),
        clock_text(spike.from.into())
    );
    Some(if runner.is_local {
        format!("this machine {what}")
    } else if others.is_empty() {
        format!("{} {what}", runner.runner)
    } else {
        format!(
            "{} {what}; {} had a spike too",
            runner.runner,
            counted(others.len(), "other runner")
        )
    })
}

/// The share of its limit. Without one, the number is tiny, but still grows with the memory.
fn memory_fullness(runner: &RunnerRow) -> f64 {
    let share = |memory: MemoryUse| memory.bytes as f64 / memory.limit.unwrap_or(u64::MAX) as f64;
    runner.memory.map_or_default(share)
}

fn use_text(runner: &RunnerRow, memory: Option<MemoryUse>) -> String {
    let of_cpu = runner.cpu.map(|cpu| cpu_use_text(cpu, runner));
    let of_memory = memory.map(|memory| format!("{} of memory", memory_use_text(memory)));
    let parts: Vec<_> = of_cpu.into_iter().chain(of_memory).collect();
    parts.join(", and ")
}

/// `99% of its 0.5 CPUs`, or `20% of its node's 16 CPUs`
pub fn cpu_use_text(cpu: CpuUse, runner: &RunnerRow) -> String {
    let whose = if cpu.is_limit || runner.is_local {
        "its"
    } else if runner.node.is_some() {
        "its node's"
    } else {
        "its machine's"
    };
    let unit = if cpu.cpus == 1.0 { "CPU" } else { "CPUs" };
    format!("{:.0}% of {whose} {} {unit}", 100.0 * cpu.share, number_text(cpu.cpus))
}

/// `21 of 27 GiB`, `300 MiB of 2 GiB`, or without a limit `300 MiB`
pub fn memory_use_text(memory: MemoryUse) -> String {
    let (needed, unit) = amount_and_unit(memory.bytes);
    match memory.limit.map(amount_and_unit) {
        Some((limit, unit_of_limit)) if unit_of_limit == unit => {
            format!("{needed} of {limit} {unit}")
        }
        Some((limit, unit_of_limit)) => format!("{needed} {unit} of {limit} {unit_of_limit}"),
        None => format!("{needed} {unit}"),
    }
}

fn amount_and_unit(bytes: u64) -> (String, &'static str) {
    let bytes = bytes as f64;
    if bytes < GIBIBYTE {
        (rounded_text(bytes / MEBIBYTE), "MiB")
    } else {
        (rounded_text(bytes / GIBIBYTE), "GiB")
    }
}

/// Only runners with the same script make the same requests, so each script has a line. With `--start-only`, no runner
/// is measured, and the table of totals has each p(95).
fn slowest_lines(runners: &[RunnerRow]) -> Vec<String> {
    let mut by_script: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for runner in runners {
        if let Some(p95) = runner.measured.as_ref().and_then(|measured| measured.p95) {
            by_script
                .entry(&runner.script)
                .or_default()
                .push((p95, &runner.runner));
        }
    }
    let mut lines = Vec::new();
    for (script, mut latencies) in by_script {
        latencies.sort_by(|(one, _), (other, _)| one.total_cmp(other));
        let [(lowest, fastest), .., (highest, slowest)] = latencies[..] else {
            continue;
        };
        let [lowest, highest] = [lowest, highest].map(short_duration_text);
        if lowest != highest {
            let of_script = script.as_ref().map_or_default(|name| format!(" of {name}"));
            lines.push(format!(
                "slowest runner{of_script}: {slowest}, with a p(95) of {highest}; fastest: {fastest}, with {lowest}"
            ));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::{RunnerEnd, RunnerState, Status};
    use protocol::exit;
    use record::MeasuredByRunner;
    use results::{Summary, Verdict, fixtures};
    use serde_json::{Value, json};

    use super::*;
    use crate::junit::junit_file::CaseStatus;
    use crate::wording::judging::finding_lists::notes;
    use crate::wording::judging::verdict::verdict;
    use crate::wording::judging::warnings::warnings_text;
    use crate::{json, junit};

    const SHORTAGE: &str = "had no CPU left for about 95% of the time";

    fn with_health(mut runner: RunnerState, health: &Value) -> RunnerState {
        let report = Arc::make_mut(runner.report.as_mut().unwrap());
        report.process.health = serde_json::from_value(health.clone()).unwrap();
        runner.node = Some("a".to_owned());
        runner
    }

    fn runners(healths: &[Value]) -> Vec<RunnerState> {
        let finished = |index| fixtures::finished(&format!("load-{index}"), 0, json!({}));
        let numbered = healths.iter().enumerate();
        numbered
            .map(|(index, health)| with_health(finished(index), health))
            .collect()
    }

    fn summary(runners: Vec<RunnerState>, is_start_only: bool, is_local: bool) -> Summary {
        let mut outcome = fixtures::outcome(runners);
        outcome.plan.as_mut().unwrap().is_start_only = is_start_only;
        outcome.share_a_clock = is_local;
        fixtures::summary(&outcome)
    }

    /// The limits are 16 CPUs and 27 GiB.
    fn limited(share: f64, gibibytes: u64) -> Value {
        json!({
            "cpu": {"share": share, "cpus": 16, "isLimit": true},
            "memory": {"bytes": gibibytes << 30, "limit": 27_u64 << 30},
        })
    }

    #[test]
    fn the_line_has_the_runner_with_the_least_room() {
        let unlimited = json!({"cpu": {"share": 0.2, "cpus": 4, "isLimit": false}, "memory": {"bytes": 300 << 20}});
        let only_memory = json!({"memory": {"bytes": 45 << 20, "limit": 1 << 30}});
        for (healths, is_local, expected) in [
            (
                vec![limited(0.5, 22), limited(0.99, 21), Value::Null],
                false,
                "busiest runner: load-1, with 99% of its 16 CPUs, and 21 of 27 GiB of memory",
            ),
            (
                vec![limited(0.5, 26), limited(0.6, 2)],
                false,
                "busiest runner: load-1, with 60% of its 16 CPUs, and 2 of 27 GiB of memory; load-0 needed 26 of 27 GiB",
            ),
            (
                vec![unlimited],
                false,
                "busiest runner: load-0, with 20% of its node's 4 CPUs, and 300 MiB of memory",
            ),
            (
                vec![only_memory],
                false,
                "busiest runner: load-0, with 45 MiB of 1 GiB of memory",
            ),
            (
                vec![limited(0.5, 26), limited(0.6, 2)],
                true,
                "this machine at its busiest: 60% of its 16 CPUs, and 26 of 27 GiB of memory",
            ),
            (vec![json!({}), Value::Null], false, ""),
        ] {
            for is_start_only in [false, true] {
                let summary = summary(runners(&healths), is_start_only, is_local);
                assert_eq!(health_lines(&summary.runners).concat(), expected);
                assert_eq!(summary.verdict(), Verdict::Passed);
            }
        }
    }

    #[test]
    fn a_spike_has_a_line_if_the_busiest_ten_seconds_hide_it() {
        let health = |of_ten, of_three| {
            let mut health = limited(of_ten, 1);
            health["spike"] = json!({"share": of_three, "cpus": 1, "isLimit": true, "from": 50});
            health
        };
        for (healths, is_local, expected) in [
            (vec![health(0.4, 0.9)], false, None),
            (vec![health(0.95, 0.99)], false, None),
            (
                vec![health(0.4, 0.99)],
                false,
                Some("load-0 used 99% of its 1 CPU for 3 s, from 0:50"),
            ),
            (
                vec![health(0.4, 0.91), health(0.4, 0.99)],
                false,
                Some(
                    "load-1 used 99% of its 1 CPU for 3 s, from 0:50; 1 other runner had a spike too",
                ),
            ),
            (
                vec![health(0.4, 0.99); 2],
                true,
                Some("this machine used 99% of its 1 CPU for 3 s, from 0:50"),
            ),
        ] {
            for is_start_only in [false, true] {
                let summary = summary(runners(&healths), is_start_only, is_local);
                assert_eq!(health_lines(&summary.runners).get(1).map(String::as_str), expected);
                assert_eq!(summary.verdict(), Verdict::Passed);
            }
        }
    }

    #[test]
    fn a_shortage_is_told_once_however_the_runner_ends() {
        let shortage = json!({"kind": "noCpuLeft", "percentOfTime": 95});
        let mut health = limited(1.0, 1);
        health["shortages"] = json!([shortage]);
        let ended = |code| {
            let runner = fixtures::finished("a", code, json!({}));
            with_health(runner, &health)
        };
        let mut killed = ended(0);
        killed.status = Status::Ended(RunnerEnd::killed(None));
        Arc::make_mut(killed.report.as_mut().unwrap()).numbers = Default::default();
        for (runner, is_red) in
            [(ended(0), false), (ended(exit::SCRIPT_THREW), true), (killed, true)]
        {
            for is_start_only in [false, true] {
                let summary = summary(vec![runner.clone()], is_start_only, false);
                let told = notes(&summary).join("\n");
                assert_eq!(told.matches(SHORTAGE).count(), 1, "{told}");
                assert_eq!(summary.verdict().has_failed(), is_red);
                assert_ne!(summary.verdict(), Verdict::Passed);
                let file = &json::render(&summary)["tminus"];
                assert_eq!(file["shortOfCpu"], true);
                assert_eq!(file["runners"][0]["cpu"]["share"], 1.0);
            }
        }
    }

    #[test]
    fn a_shortage_of_cpu_is_named_next_to_a_missed_threshold() {
        let health = json!({"shortages": [{"kind": "noCpuLeft", "percentOfTime": 95}]});
        let missed = json!({"orders": {"count": 1, "rate": 1, "thresholds": {"count>9": true}}});
        for (code, metrics, is_in_verdict) in
            [(exit::THRESHOLDS, missed, true), (exit::SCRIPT_THREW, json!({}), false)]
        {
            for is_start_only in [false, true] {
                let measured = if is_start_only { json!({}) } else { metrics.clone() };
                let runner = fixtures::finished("a", code, measured);
                let summary = summary(vec![with_health(runner, &health)], is_start_only, false);
                assert_eq!(summary.verdict().exit_code(), code);
                assert_eq!(
                    verdict(&summary).ends_with("; a runner was short of CPU"),
                    is_in_verdict
                );
                let cases = junit::suites(&summary)
                    .into_iter()
                    .flat_map(|suite| suite.cases);
                let failed: Vec<_> = cases
                    .filter(|case| case.status == CaseStatus::Failed)
                    .collect();
                assert!(matches!(&failed[..], [only] if only.text.contains(SHORTAGE)), "{code}");
            }
        }
    }

    #[test]
    fn a_runner_near_its_cpu_limit_is_named_next_to_a_missed_threshold() {
        let missed = json!({"orders": {"count": 1, "rate": 1, "thresholds": {"count>9": true}}});
        for (code, share, is_local, expected) in [
            (exit::THRESHOLDS, 0.91, false, Some("a used 91% of its 16 CPUs")),
            (exit::THRESHOLDS, 0.96, true, Some("this machine used 96% of its 16 CPUs")),
            (exit::THRESHOLDS, 0.9, false, None),
            (exit::SCRIPT_THREW, 0.96, false, None),
            (0, 0.96, false, None),
        ] {
            for is_start_only in [false, true] {
                let is_missed = code == exit::THRESHOLDS && !is_start_only;
                let metrics = if is_missed { missed.clone() } else { json!({}) };
                let runner =
                    with_health(fixtures::finished("a", code, metrics), &limited(share, 1));
                let summary = summary(vec![runner], is_start_only, is_local);
                assert_eq!(summary.verdict().exit_code(), code);
                assert_eq!(warnings_text(&summary).as_deref(), expected, "{code} {share}");
            }
        }
    }

    #[test]
    fn enough_cpu_is_known_only_if_each_runner_would_have_told() {
        for (other, is_start_only, expected) in [
            (json!({}), true, json!(false)),
            (Value::Null, true, Value::Null),
            (Value::Null, false, json!(false)),
        ] {
            let summary = summary(runners(&[limited(0.1, 1), other]), is_start_only, false);
            assert_eq!(json::render(&summary)["tminus"]["shortOfCpu"], expected);
        }
    }

    #[test]
    fn the_slowest_runner_of_each_script_is_named_beside_the_fastest() {
        for (latencies, expected) in [
            (
                &[("", 21.0), ("", 900.0), ("", 20.0)][..],
                "slowest runner: r1, with a p(95) of 900ms; fastest: r2, with 20ms",
            ),
            (
                &[("a.js", 1.0), ("b.js", 900.0), ("a.js", 2.0)],
                "slowest runner of a.js: r2, with a p(95) of 2ms; fastest: r0, with 1ms",
            ),
            (&[("", 20.0), ("", 20.001)], ""),
            (&[("", 20.0)], ""),
        ] {
            let row = |(index, (script, p95)): (usize, &(&str, f64))| RunnerRow {
                runner: format!("r{index}").as_str().into(),
                script: (!script.is_empty()).then(|| script.to_string()),
                measured: Some(MeasuredByRunner { p95: Some(*p95), ..MeasuredByRunner::default() }),
                ..RunnerRow::default()
            };
            let rows: Vec<_> = latencies.iter().enumerate().map(row).collect();
            assert_eq!(health_lines(&rows).concat(), expected);
        }
    }
}
