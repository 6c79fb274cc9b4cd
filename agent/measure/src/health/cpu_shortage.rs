//! Decides whether a runner was short of CPU during its load, and what would help.

use std::time::Duration;

use protocol::{CpuCause, RunnerShortage, Shortage};

use super::cpu_supply::{CpuSecond, CpuSupply};

/// The runner is short of CPU time if it spent more than this share of the test waiting for a CPU. Above this share,
/// latencies are clearly too high.
const MAX_WAITING_SHARE: f64 = 0.05;
/// The runner is also short of CPU time if it had none to spare for more than this share of the test. Smaller shares
/// hardly affect latencies: in a measurement at 20%, the 95th percentile of a light load did not change.
const MAX_SHARE_WITHOUT_CPU: f64 = 0.3;

/// The sums of the load's seconds so far.
#[derive(Default)]
pub struct CpuHistory {
    watched: Duration,
    waited: Duration,
    with_busy_machine: Duration,
    with_used_up_limit: Duration,
    /// The part of `waited` that is from seconds in which the kernel paused the container.
    waited_while_throttled: Duration,
    limit: Option<u64>,
}

impl CpuHistory {
    /// `waited`: how long the runner waited for a CPU in this second.
    pub fn add(&mut self, second: &CpuSecond, waited: Duration) {
        self.watched += second.duration;
        self.waited += waited;
        match second.supply {
            CpuSupply::Enough => {}
            CpuSupply::MachineIsBusy => self.with_busy_machine += second.duration,
            CpuSupply::LimitIsUsedUp => self.with_used_up_limit += second.duration,
        }
        if second.was_throttled {
            self.waited_while_throttled += waited;
        }
        self.limit = second.limit;
    }

    pub fn shortage(&self) -> Option<RunnerShortage> {
        if self.watched.is_zero() {
            return None;
        }
        let findings = CpuFindings {
            waiting_share: self.waited.div_duration_f64(self.watched),
            busy_machine_share: self.with_busy_machine.div_duration_f64(self.watched),
            used_up_limit_share: self.with_used_up_limit.div_duration_f64(self.watched),
            waited_for_limit: 2 * self.waited_while_throttled > self.waited,
            limit: self.limit,
        };
        findings.shortage()
    }
}

/// The runner's CPU time during the test. Shares are between 0 and 1.
struct CpuFindings {
    /// Share of the test time that the runner spent waiting for a CPU.
    waiting_share: f64,
    /// Share of the test time in which all CPUs that the runner may use on its machine were busy.
    busy_machine_share: f64,
    /// Share of the test time in which the container used all the CPU time that its limit allows.
    used_up_limit_share: f64,
    /// Whether it mostly waited because the kernel paused the container at its CPU limit.
    waited_for_limit: bool,
    /// The container's CPU limit in thousandths of a CPU. None if it has no limit.
    limit: Option<u64>,
}

impl CpuFindings {
    /// None if the runner had enough CPU time.
    fn shortage(&self) -> Option<RunnerShortage> {
        let had_to_wait = self.waiting_share > MAX_WAITING_SHARE;
        let had_busy_machine = self.busy_machine_share > MAX_SHARE_WITHOUT_CPU;
        let has_used_up_limit = self.used_up_limit_share > MAX_SHARE_WITHOUT_CPU;
        let own_limit = self.limit.map(|millicores| CpuCause::Limit { millicores });

        // Check this first, because a larger machine does not help a runner that is throttled.
        if let Some(limit) = own_limit
            && self.waited_for_limit
            && had_to_wait
        {
            return Some(cpu_shortage(Shortage::WaitedForCpu, self.waiting_share, limit));
        }
        // A runner on a busy machine may also have had to wait. Report whichever lasted longer.
        if had_busy_machine && self.busy_machine_share > self.waiting_share {
            return Some(cpu_shortage(
                Shortage::NoCpuLeft,
                self.busy_machine_share,
                CpuCause::Machine,
            ));
        }
        if had_to_wait {
            // It did not wait for its limit, so other programs must have used the CPUs.
            return Some(cpu_shortage(
                Shortage::WaitedForCpu,
                self.waiting_share,
                CpuCause::Machine,
            ));
        }
        // The runner hardly had to wait, but its CPU limit left it no time to spare.
        if let Some(limit) = own_limit
            && has_used_up_limit
        {
            return Some(cpu_shortage(Shortage::NoCpuLeft, self.used_up_limit_share, limit));
        }
        None
    }
}

fn cpu_shortage(kind: Shortage, share: f64, cause: CpuCause) -> RunnerShortage {
    // Round to a multiple of 5%, so that similar runners report the same number.
    let percent = (share * 100.0 / 5.0).round() as u32 * 5;
    RunnerShortage {
        kind,
        percent_of_time: Some(percent),
        cause: Some(cause),
        sentence: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortage_of_cpu_time_is_told_with_its_cause() {
        let enough = CpuFindings {
            waiting_share: 0.04,
            busy_machine_share: 0.3,
            used_up_limit_share: 0.3,
            waited_for_limit: false,
            limit: None,
        };
        let limited = CpuFindings { waited_for_limit: true, limit: Some(80), ..enough };
        for (findings, expected) in [
            (&enough, None),
            (&limited, None),
            // k6 needs more CPU time than its machine has.
            (
                &CpuFindings { busy_machine_share: 0.96, ..enough },
                Some((Shortage::NoCpuLeft, 95, CpuCause::Machine)),
            ),
            (
                &CpuFindings { busy_machine_share: 0.96, waiting_share: 0.15, ..enough },
                Some((Shortage::NoCpuLeft, 95, CpuCause::Machine)),
            ),
            // Other programs need the CPUs now and then.
            (
                &CpuFindings { waiting_share: 0.15, ..enough },
                Some((Shortage::WaitedForCpu, 15, CpuCause::Machine)),
            ),
            // The kernel pauses k6 at its limit. Other programs may need the machine as well.
            (
                &CpuFindings { waiting_share: 0.62, used_up_limit_share: 1.0, ..limited },
                Some((Shortage::WaitedForCpu, 60, CpuCause::Limit { millicores: 80 })),
            ),
            (
                &CpuFindings { waiting_share: 0.15, busy_machine_share: 1.0, ..limited },
                Some((Shortage::WaitedForCpu, 15, CpuCause::Limit { millicores: 80 })),
            ),
            // k6 v2 computes on only two threads, so the kernel need not pause it.
            (
                &CpuFindings { used_up_limit_share: 1.0, limit: Some(2000), ..enough },
                Some((Shortage::NoCpuLeft, 100, CpuCause::Limit { millicores: 2000 })),
            ),
        ] {
            let expected =
                expected.map(|(kind, percent, cause)| (kind, Some(percent), Some(cause)));
            let shortage = findings.shortage();
            assert_eq!(
                shortage.map(|found| (found.kind, found.percent_of_time, found.cause)),
                expected
            );
        }
    }

    #[test]
    fn the_limit_is_the_cause_only_if_most_of_the_waiting_was_for_it() {
        for (throttled_seconds, expected) in [
            (0, CpuCause::Machine),
            (1, CpuCause::Machine),
            (6, CpuCause::Limit { millicores: 500 }),
        ] {
            let mut history = CpuHistory::default();
            for number in 0..10 {
                let second = CpuSecond {
                    duration: Duration::from_secs(1),
                    supply: CpuSupply::MachineIsBusy,
                    used: None,
                    was_throttled: number < throttled_seconds,
                    limit: Some(500),
                };
                history.add(&second, Duration::from_millis(200));
            }
            assert_eq!(history.shortage().unwrap().cause, Some(expected), "{throttled_seconds}");
        }
    }

    #[test]
    fn a_shortage_must_last_for_a_share_of_the_load() {
        let (enough, busy) = (CpuSupply::Enough, CpuSupply::MachineIsBusy);
        for (supplies, waited_milliseconds, expected) in [
            (&[][..], 0, None),
            (&[busy, enough, enough, enough], 40, None),
            (&[enough, busy, busy, busy], 0, Some((Shortage::NoCpuLeft, Some(75)))),
            (&[enough, enough], 200, Some((Shortage::WaitedForCpu, Some(20)))),
        ] {
            let mut history = CpuHistory::default();
            for supply in supplies {
                let second = CpuSecond {
                    duration: Duration::from_secs(1),
                    supply: *supply,
                    used: None,
                    was_throttled: false,
                    limit: None,
                };
                history.add(&second, Duration::from_millis(waited_milliseconds));
            }
            let shortage = history.shortage();
            let found = shortage.map(|shortage| (shortage.kind, shortage.percent_of_time));
            assert_eq!(found, expected, "{supplies:?}");
        }
    }
}
