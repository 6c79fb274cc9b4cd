//! The warnings about runners that are short of CPU: one for each cause, however many runners it is true of.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{CpuCause, RunnerName, RunnerShortage};

pub struct ShortRunner<'a> {
    pub name: &'a RunnerName,
    pub node: Option<&'a str>,
    pub shortage: &'a RunnerShortage,
}

/// What the runners of one warning have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SharedCause {
    Limit,
    Machine,
}

pub struct CpuWarning {
    pub cause: SharedCause,
    pub of_result: String,
    /// A shorter text, which is true even if the rest of the test goes well.
    pub so_far: String,
}

/// `is_local`: whether all runners are on this machine.
pub fn cpu_warnings(runners: Vec<ShortRunner>, is_local: bool) -> Vec<CpuWarning> {
    let mut by_cause: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for runner in runners {
        by_cause
            .entry(shared_cause(runner.shortage))
            .or_default()
            .push(runner);
    }
    by_cause
        .into_iter()
        .map(|(cause, runners)| match cause {
            SharedCause::Limit => limit_warning(&runners),
            SharedCause::Machine => machine_warning(&runners, is_local),
        })
        .collect()
}

fn shared_cause(shortage: &RunnerShortage) -> SharedCause {
    match shortage.cause {
        Some(CpuCause::Limit { .. }) => SharedCause::Limit,
        Some(CpuCause::Machine) | None => SharedCause::Machine,
    }
}

/// `load-1 had to wait for a CPU for about 60% of the time, … Raise its CPU limit of 100m`
fn limit_warning(runners: &[ShortRunner]) -> CpuWarning {
    let first = runners[0].shortage;
    let (subject, possessive) = if runners.len() == 1 { ("it", "its") } else { ("they", "their") };
    let what = if runners
        .iter()
        .all(|runner| runner.shortage.kind == first.kind)
    {
        first.kind.to_string()
    } else {
        "were short of CPU".to_owned()
    };
    let have_one_limit = runners
        .iter()
        .all(|runner| runner.shortage.cause == first.cause);
    let advice = match first.cause {
        Some(CpuCause::Limit { millicores }) if have_one_limit => {
            format!("Raise {possessive} CPU limit of {millicores}m")
        }
        _ => "Raise their CPU limits".to_owned(),
    };
    let fact = format!("{} {what} {}", runners_text(runners), duration_text(runners));
    CpuWarning {
        cause: SharedCause::Limit,
        of_result: format!(
            "{fact}, so {subject} may be the bottleneck, and latencies may be too high. {advice}"
        ),
        so_far: format!("so far, {fact}. {advice}"),
    }
}

/// `node-3 had no CPU left for about 80% of the time, which may have slowed load-1 and load-4. …`
fn machine_warning(runners: &[ShortRunner], is_local: bool) -> CpuWarning {
    let nodes: Option<BTreeSet<_>> = runners.iter().map(|runner| runner.node).collect();
    let (machines, is_one) = match nodes {
        Some(nodes) => (list_text(nodes.iter().copied(), "nodes"), nodes.len() == 1),
        None if is_local => ("this machine".to_owned(), true),
        None if runners.len() == 1 => ("the runner's machine".to_owned(), true),
        None => ("the runners' machines".to_owned(), false),
    };
    let advice = if is_one {
        "Use a larger machine, or run less on it"
    } else {
        "Use larger machines, or run less on each"
    };
    let fact = format!(
        "{machines} had no CPU left {}, which may have slowed {}",
        duration_text(runners),
        runners_text(runners)
    );
    CpuWarning {
        cause: SharedCause::Machine,
        of_result: format!(
            "{fact}. That may be the bottleneck, and latencies may be too high. {advice}"
        ),
        so_far: format!("so far, {fact}. {advice}"),
    }
}

/// `for about 60% of the time`, or `for up to 60% of the time`
fn duration_text(runners: &[ShortRunner]) -> String {
    let percents: BTreeSet<_> = runners
        .iter()
        .map(|runner| percent(runner.shortage))
        .collect();
    let about = if percents.len() == 1 { "about" } else { "up to" };
    format!("for {about} {}% of the time", percents.last().unwrap_or(&0))
}

fn percent(shortage: &RunnerShortage) -> u32 {
    shortage.percent_of_time.unwrap_or(0)
}

fn runners_text(runners: &[ShortRunner]) -> String {
    list_text(runners.iter().map(|runner| &**runner.name), "runners")
}

/// `a and b`, `a, b and c`, or `a and 3 other nodes`
fn list_text<'a>(names: impl Iterator<Item = &'a str>, plural: &str) -> String {
    match &names.collect::<Vec<_>>()[..] {
        [] => String::new(),
        [only] => (*only).to_owned(),
        [first, second] => format!("{first} and {second}"),
        [first, second, third] => format!("{first}, {second} and {third}"),
        [first, others @ ..] => format!("{first} and {} other {plural}", others.len()),
    }
}

#[cfg(test)]
mod tests {
    use protocol::Shortage::{self, NoCpuLeft, WaitedForCpu};

    use super::*;

    /// Each runner has a node, which may be empty, and a shortage with its percentage and cause.
    fn texts(runners: &[(&str, Shortage, u32, Option<CpuCause>)], is_local: bool) -> Vec<String> {
        let mut reported = Vec::new();
        for (index, &(node, kind, percent, cause)) in runners.iter().enumerate() {
            let sentence = String::new();
            let shortage = RunnerShortage { kind, percent_of_time: Some(percent), cause, sentence };
            let known_node = (!node.is_empty()).then_some(node);
            reported.push((RunnerName::new(format!("r{index}")), known_node, shortage));
        }
        let short = reported.iter().map(|(name, node, shortage)| ShortRunner {
            name,
            node: *node,
            shortage,
        });
        let warnings = cpu_warnings(short.collect(), is_local);
        warnings
            .into_iter()
            .map(|warning| warning.so_far.replacen("so far, ", "", 1))
            .collect()
    }

    #[test]
    fn each_cause_has_one_warning_with_its_own_runners_and_advice() {
        let limit = |millicores| Some(CpuCause::Limit { millicores });
        let machine = Some(CpuCause::Machine);
        for (runners, is_local, expected) in [
            (
                vec![
                    ("a", WaitedForCpu, 60, limit(100)),
                    ("a", NoCpuLeft, 100, machine),
                    ("a", WaitedForCpu, 10, machine),
                ],
                false,
                &[
                    "r0 had to wait for a CPU for about 60% of the time. Raise its CPU limit of 100m",
                    "a had no CPU left for up to 100% of the time, which may have slowed r1 and r2. Use a larger machine, or run less on it",
                ][..],
            ),
            (
                vec![("a", WaitedForCpu, 60, limit(100)), ("b", NoCpuLeft, 90, limit(2000))],
                false,
                &["r0 and r1 were short of CPU for up to 90% of the time. Raise their CPU limits"],
            ),
            (
                [("a", NoCpuLeft, 80, machine), ("b", NoCpuLeft, 80, machine)].repeat(500),
                false,
                &[
                    "a and b had no CPU left for about 80% of the time, which may have slowed r0 and 999 other runners. Use larger machines, or run less on each",
                ],
            ),
            (
                vec![("", NoCpuLeft, 80, machine)],
                true,
                &[
                    "this machine had no CPU left for about 80% of the time, which may have slowed r0. Use a larger machine, or run less on it",
                ],
            ),
        ] {
            assert_eq!(texts(&runners, is_local), expected);
        }
    }
}
