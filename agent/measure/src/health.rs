//! Finds out whether the runner was short of CPU or memory during the test. If so, its latencies say more about the
//! runner than about the target.

mod cgroup;
mod connections;
mod cpu_supply;
mod cpu_use;
mod memory;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use program::lock;
use protocol::{Shortage, Timeline};

pub use cgroup::Cgroup;
use cgroup::LimitsReached;
pub use connections::{MissingConnections, shortage_of_error};
use cpu_supply::{CpuMeter, CpuSupply};
pub use cpu_use::{available_cpus, cpu_use_of_k6};
pub use memory::{MemoryLimit, free_memory, memory_limit, usable_memory};

/// How long the thread of a [`ResourceWatch`] sleeps at a time.
const TICK: Duration = Duration::from_millis(20);
/// A thread may wake up this late even if a CPU is free for it, so only longer delays count.
const NORMAL_WAKE_UP_DELAY: Duration = Duration::from_millis(5);
/// The runner is short of CPU time if it spent more than this share of the test waiting for a CPU. Above this share,
/// latencies are clearly too high.
const MAX_WAITING_SHARE: f64 = 0.05;
/// The runner is also short of CPU time if it had none to spare for more than this share of the test. Smaller shares
/// hardly affect latencies: in a measurement at 20%, the 95th percentile of a light load did not change.
const MAX_SHARE_WITHOUT_CPU: f64 = 0.3;

/// Watches this runner's CPU and memory during the test.
///
/// A thread sleeps repeatedly, and measures how late it wakes up. It is late when no CPU is free, so its delays show
/// how long k6 has to wait for a CPU, too.
pub struct ResourceWatch {
    /// How often the container had reached its limits before the test.
    limits_reached_before: LimitsReached,
    /// Total wake-up delay in ms since the last read.
    waited_milliseconds: Arc<AtomicU64>,
    /// Whether there was enough CPU time in each second since the start of the test.
    cpu_supplies: Arc<Mutex<Vec<CpuSupply>>>,
}

impl ResourceWatch {
    /// Starts the thread, which runs until the agent exits. Call this when the test begins.
    pub fn start() -> Self {
        let watch = Self {
            limits_reached_before: Cgroup::for_this_container().limits_reached(),
            waited_milliseconds: Arc::default(),
            cpu_supplies: Arc::default(),
        };
        let waited_milliseconds = watch.waited_milliseconds.clone();
        let cpu_supplies = watch.cpu_supplies.clone();
        let mut cpu_meter = CpuMeter::start();
        thread::spawn(move || {
            loop {
                let began = Instant::now();
                sleep(TICK);
                let delay = began.elapsed().saturating_sub(TICK);
                if delay > NORMAL_WAKE_UP_DELAY {
                    waited_milliseconds.fetch_add(delay.as_millis() as u64, Ordering::Relaxed);
                }
                // The meter returns a value only once per second, so the list gets one entry per second.
                if let Some(supply) = cpu_meter.read_each_second() {
                    lock(&cpu_supplies).push(supply);
                }
            }
        });
        watch
    }

    /// Returns how many ms the runner spent waiting for a CPU since the last call.
    pub fn take_waited_milliseconds(&self) -> u64 {
        self.waited_milliseconds.swap(0, Ordering::Relaxed)
    }

    /// What the runner was short of during the test, such as `was short of memory: raise its limit`. Each text must
    /// begin with the words of a [`Shortage`], because `tminus` parses them. The texts have no subject, because
    /// `tminus` prints them after the runner's name.
    pub fn shortages(&self, timeline: &Timeline) -> Vec<String> {
        let container = Cgroup::for_this_container();
        let limits_reached = container.limits_reached();
        let supplies = lock(&self.cpu_supplies);

        // The kernel counts how often the container reached each limit. Compare with the counts before the test.
        let was_throttled = limits_reached.cpu > self.limits_reached_before.cpu;
        let has_reached_memory_limit = limits_reached.memory > self.limits_reached_before.memory;

        let cpu = CpuFindings {
            waiting_share: share_of_waiting(timeline),
            busy_machine_share: share_of_seconds(CpuSupply::MachineIsBusy, &supplies, timeline),
            used_up_limit_share: share_of_seconds(CpuSupply::LimitIsUsedUp, &supplies, timeline),
            was_throttled,
            limit: container.cpu_limit(),
        };
        let mut shortages = Vec::new();
        if let Some(shortage) = cpu.shortage() {
            shortages.push(shortage);
        }
        if has_reached_memory_limit {
            shortages.push(format!("{}: raise its limit", Shortage::Memory));
        }
        shortages
    }
}

/// Share of the test time that the runner spent waiting for a CPU.
fn share_of_waiting(timeline: &Timeline) -> f64 {
    let mut waited_milliseconds = 0;
    for interval in &timeline.intervals {
        waited_milliseconds += interval.milliseconds_without_cpu;
    }
    let seconds = test_seconds(timeline);
    if seconds == 0 {
        return 0.0;
    }
    waited_milliseconds as f64 / 1000.0 / seconds as f64
}

/// How long the test took. The timeline divides it into intervals of `step` seconds.
fn test_seconds(timeline: &Timeline) -> usize {
    timeline.step * timeline.intervals.len()
}

/// Share of the test's seconds in which the CPU supply was `wanted`.
///
/// `supplies`: the supply in each second since the start of the test. Unlike the timeline, this list may continue after
/// the test, while the runner waits for others.
fn share_of_seconds(wanted: CpuSupply, supplies: &[CpuSupply], timeline: &Timeline) -> f64 {
    let measured_seconds = test_seconds(timeline).min(supplies.len());
    let during_test = &supplies[..measured_seconds];
    if during_test.is_empty() {
        return 0.0;
    }
    let seconds = during_test
        .iter()
        .filter(|supply| **supply == wanted)
        .count();
    seconds as f64 / during_test.len() as f64
}

/// The runner's CPU time during the test. Shares are between 0 and 1.
struct CpuFindings {
    /// Share of the test time that the runner spent waiting for a CPU.
    waiting_share: f64,
    /// Share of the test time in which all CPUs that the runner may use on its machine were busy.
    busy_machine_share: f64,
    /// Share of the test time in which the container used all the CPU time that its limit allows.
    used_up_limit_share: f64,
    /// Whether the kernel paused the container at times because of its CPU limit.
    was_throttled: bool,
    /// The container's CPU limit in thousandths of a CPU. None if it has no limit.
    limit: Option<u64>,
}

impl CpuFindings {
    /// Explains in one sentence what the runner was short of, and what to do about it. None if it had enough CPU time.
    fn shortage(&self) -> Option<String> {
        let had_to_wait = self.waiting_share > MAX_WAITING_SHARE;
        let had_busy_machine = self.busy_machine_share > MAX_SHARE_WITHOUT_CPU;
        let has_used_up_limit = self.used_up_limit_share > MAX_SHARE_WITHOUT_CPU;

        // Check this first, because a larger machine does not help a runner that is throttled.
        if let Some(limit) = self.limit
            && self.was_throttled
            && had_to_wait
        {
            let advice = advice_to_raise(limit);
            return Some(cpu_sentence(Shortage::WaitedForCpu, self.waiting_share, &advice));
        }
        // A runner on a busy machine may also have had to wait. Report whichever lasted longer.
        if had_busy_machine && self.busy_machine_share > self.waiting_share {
            let advice = "Use larger machines, or run less on each";
            return Some(cpu_sentence(Shortage::NoCpuLeft, self.busy_machine_share, advice));
        }
        if had_to_wait {
            // The runner was not throttled, so other programs must have used the CPUs.
            let advice = "Run fewer other programs on its machine";
            return Some(cpu_sentence(Shortage::WaitedForCpu, self.waiting_share, advice));
        }
        // The runner hardly had to wait, but its CPU limit left it no time to spare.
        if let Some(limit) = self.limit
            && has_used_up_limit
        {
            let share = self.used_up_limit_share;
            return Some(cpu_sentence(Shortage::NoCpuLeft, share, &advice_to_raise(limit)));
        }
        None
    }
}

fn advice_to_raise(limit: u64) -> String {
    format!("Raise its CPU limit of {limit}m")
}

fn cpu_sentence(shortage: Shortage, share: f64, advice: &str) -> String {
    // Round to a multiple of 5%, so that similar runners report the same sentence, which `tminus` shows only once.
    let percent = (share * 100.0 / 5.0).round() * 5.0;
    format!(
        "{shortage} for about {percent:.0}% of the time, so it may be the bottleneck, and \
         latencies may be too high. {advice}"
    )
}

#[cfg(test)]
mod tests {
    use protocol::Interval;

    use super::*;

    #[test]
    fn a_shortage_of_cpu_time_is_told_with_its_cause() {
        let enough = CpuFindings {
            waiting_share: 0.04,
            busy_machine_share: 0.3,
            used_up_limit_share: 0.3,
            was_throttled: false,
            limit: None,
        };
        let limited = CpuFindings { was_throttled: true, limit: Some(80), ..enough };
        for (findings, expected) in [
            (&enough, None),
            (&limited, None),
            // k6 needs more CPU time than its machine has.
            (
                &CpuFindings { busy_machine_share: 0.96, ..enough },
                Some(("had no CPU left for about 95%", "Use larger machines")),
            ),
            (
                &CpuFindings { busy_machine_share: 0.96, waiting_share: 0.15, ..enough },
                Some(("had no CPU left for about 95%", "Use larger machines")),
            ),
            // Other programs need the CPUs now and then.
            (
                &CpuFindings { waiting_share: 0.15, ..enough },
                Some(("had to wait for a CPU for about 15%", "Run fewer other programs")),
            ),
            // The kernel pauses k6 at its limit. Other programs may need the machine as well.
            (
                &CpuFindings { waiting_share: 0.62, used_up_limit_share: 1.0, ..limited },
                Some(("had to wait for a CPU for about 60%", "Raise its CPU limit of 80m")),
            ),
            (
                &CpuFindings { waiting_share: 0.15, busy_machine_share: 1.0, ..limited },
                Some(("had to wait for a CPU for about 15%", "Raise its CPU limit of 80m")),
            ),
            // k6 v2 computes on only two threads, so the kernel need not pause it.
            (
                &CpuFindings { used_up_limit_share: 1.0, limit: Some(2000), ..enough },
                Some(("had no CPU left for about 100%", "Raise its CPU limit of 2000m")),
            ),
        ] {
            let shortage = findings.shortage();
            let Some((what_happened, advice)) = expected else {
                assert_eq!(shortage, None);
                continue;
            };
            let shortage = shortage.unwrap_or_default();
            assert!(shortage.starts_with(what_happened) && shortage.contains(advice), "{shortage}");
        }
    }

    #[test]
    fn only_the_seconds_of_the_load_count() {
        let (enough, busy) = (CpuSupply::Enough, CpuSupply::MachineIsBusy);
        let load_of_4_seconds = Timeline {
            step: 2,
            intervals: vec![Interval::default(); 2],
            ..Timeline::default()
        };
        let share = |supplies: &[CpuSupply], timeline| share_of_seconds(busy, supplies, timeline);
        assert_eq!(share(&[busy, busy, busy], &load_of_4_seconds), 1.0);
        assert_eq!(share(&[enough, busy, busy, busy], &load_of_4_seconds), 0.75);
        // Other runners are still running the test.
        assert_eq!(share(&[enough, enough, enough, enough, busy, busy], &load_of_4_seconds), 0.0);

        assert_eq!(share(&[], &load_of_4_seconds), 0.0);
        let no_load = Timeline::default();
        assert_eq!(share(&[busy], &no_load), 0.0);
    }
}
