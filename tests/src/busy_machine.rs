//! Tests share their cores, so any runner can be late or short of CPU. That must not change a test's result.
//! [`Process`](crate::Process) sees to that for each program. A test that needs idle cores waits for them.

use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use crate::until;

/// The variable of `--late-tolerance`.
pub(crate) const LATE_TOLERANCE: &str = "TMINUS_LATE_TOLERANCE";

/// Lets the runners of a command start a minute late, unless it sets or removes that variable itself. A test about
/// lateness passes its own `--late-tolerance` to `tminus start`. The tests in `alone` get the usual second.
pub fn tolerate_late_runners(command: &mut Command) -> &mut Command {
    let has_own_value = command
        .get_envs()
        .any(|(name, _value)| name == LATE_TOLERANCE);
    if !has_own_value {
        command.env(LATE_TOLERANCE, if is_test_alone() { "1s" } else { "1m" });
    }
    command
}

/// Each test's thread has the test's name. A thread that the test spawns has none, and so must set the variable itself.
fn is_test_alone() -> bool {
    thread::current()
        .name()
        .is_some_and(|name| name.contains("alone::"))
}

/// Waits until three quarters of this machine's CPU time are idle.
///
/// # Panics
/// If they are still in use after three minutes.
#[track_caller]
pub fn wait_for_idle_machine() {
    until(
        "an idle machine, which this test needs: stop other work, such as a build",
        || {
            let before = CpuTicks::read();
            thread::sleep(Duration::from_secs(1));
            let after = CpuTicks::read();
            let idle_share = (after.idle - before.idle) / (after.all - before.all);
            (idle_share >= 0.75).then_some(())
        },
    );
}

/// The time of all CPUs since the machine has started.
struct CpuTicks {
    idle: f64,
    all: f64,
}

impl CpuTicks {
    fn read() -> Self {
        let stat = fs::read_to_string("/proc/stat").unwrap();
        // After `cpu`: user, nice, system, idle, iowait, irq, softirq and steal.
        let words = stat.split_whitespace().skip(1).take(8);
        let ticks: Vec<f64> = words.map(|word| word.parse().unwrap()).collect();
        Self { idle: ticks[3] + ticks[4], all: ticks.iter().sum() }
    }
}

/// A result's text with the verdict that it has on an idle machine. Other warnings, and lines of JSON, stay as they are.
pub fn as_with_enough_cpu(text: &str) -> String {
    let lines: Vec<_> = text
        .split('\n')
        // Where pods are slow to end, this progress follows the verdict.
        .filter(|line| !line.ends_with(" s for the pods to finish"))
        .map(without_use_of_cpu)
        .map(without_lack_of_cpu)
        .collect();
    lines.join("\n")
}

/// Removes a last clause such as `this machine used 96% of its 2 CPUs`.
fn without_use_of_cpu(line: &str) -> &str {
    let Some(start) = line.rfind(", and ").max(line.rfind("; ")) else {
        return line;
    };
    let (before, clause) = line.split_at(start);
    let ends_with_cpus = clause.trim_end_matches('s').ends_with(" CPU");
    if clause.contains(" used ") && ends_with_cpus {
        before
    } else {
        line
    }
}

fn without_lack_of_cpu(line: &str) -> String {
    const WARNING: &str = "a runner was short of CPU";
    if line.starts_with('{') {
        return line.to_owned();
    }
    let Some(before) = line.strip_suffix(WARNING) else {
        return line.replace(&format!("{WARNING}, and "), "");
    };
    if let Some(green) = before.strip_suffix(", but ") {
        return green.replacen("! ", "✓ ", 1);
    }
    let other_reasons = before.strip_suffix(", and ").or(before.strip_suffix("; "));
    other_reasons.unwrap_or(line).to_owned()
}
