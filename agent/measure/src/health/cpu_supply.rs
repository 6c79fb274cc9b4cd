//! Finds out for each second how much CPU time the runner used, and whether k6 had enough. If not, requests wait inside
//! k6, and their latencies are too high.

use std::fs;
use std::time::{Duration, Instant};

use protocol::CpuUse;

use super::cgroup::{Cgroup, Scope};

/// CPU time counts as used up if less than this share of it is left. Some is always left, because a CPU is idle for a
/// moment whenever it switches threads.
const NEGLIGIBLE_SHARE: f64 = 0.03;

const SECOND: Duration = Duration::from_secs(1);

/// Whether k6 had enough CPU time in a second.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CpuSupply {
    Enough,
    /// All CPUs that k6 may use on its machine were busy, with k6 or with other programs.
    MachineIsBusy,
    /// The container used all the CPU time that its limit allows.
    ///
    /// This can happen without throttling: with a limit of two CPUs, k6 v2 runs only two threads, which can use up the
    /// limit but not exceed it.
    LimitIsUsedUp,
}

/// What happened between two readings.
pub struct CpuSecond {
    /// A second, or more if the reading was late.
    pub duration: Duration,
    pub supply: CpuSupply,
    /// None if the kernel does not tell.
    pub used: Option<CpuUse>,
    /// Whether the kernel paused the container because of its limit.
    pub was_throttled: bool,
    /// In thousandths of a CPU. None if the container has no limit.
    pub limit: Option<u64>,
}

/// Compares the CPU time used in each second with the CPU time available.
pub struct CpuMeter {
    scope: Scope,
    container: Cgroup,
    last: Reading,
}

struct Reading {
    at: Instant,
    machine: CpuTimes,
    /// None without cgroups.
    used_by_container: Option<Duration>,
    throttled_periods: u64,
    limit: Option<u64>,
}

impl CpuMeter {
    pub fn start(scope: Scope) -> Self {
        let container = Cgroup::for_this_container();
        Self { scope, last: Reading::now(&container), container }
    }

    /// Call this several times a second. It returns None until another second has passed.
    pub fn read_each_second(&mut self) -> Option<CpuSecond> {
        if self.last.at.elapsed() < SECOND {
            return None;
        }
        let reading = Reading::now(&self.container);
        let second = reading.since(&self.last, self.scope);
        self.last = reading;
        Some(second)
    }
}

impl Reading {
    fn now(container: &Cgroup) -> Self {
        Self {
            at: Instant::now(),
            used_by_container: container.cpu_time_used(),
            machine: CpuTimes::now(),
            throttled_periods: container.throttled_periods(),
            limit: container.cpu_limit(),
        }
    }

    fn since(&self, earlier: &Self, scope: Scope) -> CpuSecond {
        let duration = self.at - earlier.at;
        let container_times = self.used_by_container.zip(earlier.used_by_container);
        let container_time = container_times.map(|(now, before)| now.saturating_sub(before));
        let supply = if self.machine.had_no_idle_cpu_since(earlier.machine) {
            CpuSupply::MachineIsBusy
        } else if let (Some(limit), Some(used)) = (self.limit, container_time)
            && is_used_up(limit, used, duration)
        {
            CpuSupply::LimitIsUsedUp
        } else {
            CpuSupply::Enough
        };
        let cpus_of_container = container_time.map(|time| time.div_duration_f64(duration));
        CpuSecond {
            duration,
            supply,
            used: self.use_since(earlier, cpus_of_container, scope),
            was_throttled: self.throttled_periods > earlier.throttled_periods,
            limit: self.limit,
        }
    }

    /// `cpus_of_container`: how many CPUs the container has kept busy, such as 0.3.
    fn use_since(
        &self,
        earlier: &Self,
        cpus_of_container: Option<f64>,
        scope: Scope,
    ) -> Option<CpuUse> {
        // This is None if the kernel does not count the machine's times, so that its CPUs are unknown.
        let busy_share = self.machine.busy_share_since(earlier.machine)?;
        let machine_cpus = f64::from(self.machine.cpus);
        let limit = self.limit.map(|millicores| millicores as f64 / 1000.0);
        let reachable_limit = limit.filter(|limit| *limit <= machine_cpus);
        let is_limit = reachable_limit.is_some();
        if let Some(used) = cpus_of_container
            && (is_limit || scope == Scope::Container)
        {
            let cpus = reachable_limit.unwrap_or(machine_cpus);
            return Some(CpuUse { share: used / cpus, cpus, is_limit });
        }
        Some(CpuUse { share: busy_share, cpus: machine_cpus, is_limit: false })
    }
}

/// Whether a container `used` nearly all the CPU time that its limit allows for the time that has `passed`. A limit of
/// 2000 millicores allows 2 s of CPU time per second.
fn is_used_up(limit_millicores: u64, used: Duration, passed: Duration) -> bool {
    let allowed = passed.as_secs_f64() * limit_millicores as f64 / 1000.0;
    used.as_secs_f64() > allowed * (1.0 - NEGLIGIBLE_SHARE)
}

/// Times since the machine booted, added up over the CPUs that k6 may use. In a pod, these are its node's CPUs. The
/// unit does not matter, because only shares are calculated.
#[derive(Debug, Clone, Copy, Default)]
struct CpuTimes {
    /// How long these CPUs were idle.
    idle: u64,
    /// Their idle time plus their busy time.
    total: u64,
    /// How many they are.
    cpus: u32,
}

impl CpuTimes {
    /// All numbers are 0 if the kernel does not report them.
    fn now() -> Self {
        // k6 may use the same CPUs as this process, which started it.
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
        Self::read(&stat, &status)
    }

    /// Adds up the times of the CPUs that this process may use.
    ///
    /// - `stat` contains each CPU's times, such as `cpu0 1000 50 300 …`.
    /// - `status` lists the allowed CPUs, such as `Cpus_allowed_list: 0-3,8`.
    fn read(stat: &str, status: &str) -> Self {
        let mut sum = Self::default();
        let allowed_cpus = status
            .lines()
            .find_map(|line| line.strip_prefix("Cpus_allowed_list:"))
            .unwrap_or_default();
        for line in stat.lines() {
            if let Some((cpu, numbers)) = split_cpu_line(line)
                && is_in_list(cpu, allowed_cpus)
                && let Some(times) = Self::parse(numbers)
            {
                sum.idle += times.idle;
                sum.total += times.total;
                sum.cpus += times.cpus;
            }
        }
        sum
    }

    /// `numbers`: a CPU's times, separated by spaces.
    fn parse(numbers: &str) -> Option<Self> {
        let times: Vec<u64> = numbers
            .split(' ')
            .map(|number| number.parse().ok())
            .collect::<Option<_>>()?;
        // Skip the last two columns, `guest` and `guest_nice`, because `user` and `nice` already include them.
        let [user, nice, system, idle, io_wait, irq, soft_irq, steal, ..] = times[..] else {
            return None;
        };
        // A CPU that only waits for a disk is free for k6, too.
        let free = idle + io_wait;
        let busy = user + nice + system + irq + soft_irq + steal;
        Some(Self { idle: free, total: free + busy, cpus: 1 })
    }

    /// None if the kernel does not report the times.
    fn busy_share_since(self, earlier: Self) -> Option<f64> {
        let idle = self.idle.saturating_sub(earlier.idle);
        let total = self.total.saturating_sub(earlier.total);
        (total > 0).then(|| total.saturating_sub(idle) as f64 / total as f64)
    }

    /// Whether the CPUs were idle for only a negligible share of the time since `earlier`.
    fn had_no_idle_cpu_since(self, earlier: Self) -> bool {
        self.busy_share_since(earlier)
            .is_some_and(|share| share > 1.0 - NEGLIGIBLE_SHARE)
    }
}

/// Splits a line such as `cpu3 1000 50 300` into the CPU's number and its times. None for any other line, including the
/// one for all CPUs together, which has no number.
fn split_cpu_line(line: &str) -> Option<(u32, &str)> {
    let (number, times) = line.strip_prefix("cpu")?.split_once(' ')?;
    Some((number.parse().ok()?, times))
}

/// Whether a CPU is in a list such as `0-3,8`.
fn is_in_list(cpu: u32, list: &str) -> bool {
    for range in list.trim().split(',') {
        // A single number, such as `8`, is the range `8-8`.
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        if let (Ok(first), Ok(last)) = (first.parse(), last.parse())
            && (first..=last).contains(&cpu)
        {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether none of the allowed CPUs was idle in a second when CPU 0's times grew by these numbers. CPU 1 was idle.
    fn had_no_idle_cpu(growth_of_cpu_0: [u64; 8], allowed: &str) -> bool {
        let before = [1000, 50, 300, 9000, 40, 0, 20, 10];
        let mut after = before;
        for (time, growth) in after.iter_mut().zip(growth_of_cpu_0) {
            *time += growth;
        }
        let status = format!("Name:\ttminus-agent\nCpus_allowed_list:\t{allowed}\n");
        let times = |cpu_0: [u64; 8], idle_of_cpu_1| {
            let cpu_0 = cpu_0.map(|time| time.to_string()).join(" ");
            let stat = format!(
                "cpu  9 9 9 9 9 9 9 9 0 0\ncpu0 {cpu_0} 0 0\ncpu1 0 0 0 {idle_of_cpu_1} 0 0 0 0 0 0\nintr 7 7\n"
            );
            CpuTimes::read(&stat, &status)
        };
        times(after, 100).had_no_idle_cpu_since(times(before, 0))
    }

    #[test]
    fn a_busy_cpu_may_still_have_time_left() {
        // The numbers are the time for `user`, `nice`, `system`, `idle`, `io_wait`, `irq`, `soft_irq`, and `steal`.
        for (growth, expected) in [
            // k6 makes 1000 requests a second.
            ([10, 0, 4, 86, 0, 0, 0, 0], false),
            // k6 computes a lot.
            ([60, 0, 5, 35, 0, 0, 0, 0], false),
            // k6 needs more CPU time than the machine has.
            ([90, 0, 8, 0, 0, 0, 2, 0], true),
            // The machine is virtual, and its host has no CPU left for it.
            ([40, 0, 2, 0, 0, 0, 0, 58], true),
            // The CPU waits for a disk.
            ([5, 0, 2, 0, 93, 0, 0, 0], false),
            // The kernel does not report the times, so they never change.
            ([0; 8], false),
        ] {
            assert_eq!(had_no_idle_cpu(growth, "0"), expected, "{growth:?}");
            // k6 may also use the other CPU, which is idle.
            assert!(!had_no_idle_cpu(growth, "0-1"), "{growth:?}");
        }
    }

    #[test]
    fn the_use_is_a_share_of_the_limit_or_else_of_the_machine() {
        use Scope::{Container, Machine};
        // The machine has 4 CPUs, and 3 of them are busy.
        for (case, scope, limit, used_milliseconds, expected) in [
            ("a limit", Container, Some(500), Some(250), (0.5, 0.5, true)),
            ("no limit", Container, None, Some(1000), (0.25, 4.0, false)),
            (
                "a limit above the node",
                Container,
                Some(16_000),
                Some(1000),
                (0.25, 4.0, false),
            ),
            ("no cgroup", Container, None, None, (0.75, 4.0, false)),
            ("local", Machine, None, Some(1000), (0.75, 4.0, false)),
            ("local in a container", Machine, Some(2000), Some(1000), (0.5, 2.0, true)),
        ] {
            let before = Reading {
                at: Instant::now(),
                machine: CpuTimes::default(),
                used_by_container: used_milliseconds.map(|_| Duration::ZERO),
                throttled_periods: 0,
                limit,
            };
            let after = Reading {
                at: before.at + SECOND,
                machine: CpuTimes { idle: 100, total: 400, cpus: 4 },
                used_by_container: used_milliseconds.map(Duration::from_millis),
                ..before
            };
            let used = after.since(&before, scope).used.unwrap();
            assert_eq!((used.share, used.cpus, used.is_limit), expected, "{case}");
        }
    }

    #[test]
    fn a_list_of_cpus_has_numbers_and_ranges() {
        for (cpu, expected) in [(0, true), (2, true), (3, false), (8, true), (10, false)] {
            assert_eq!(is_in_list(cpu, "\t0-2,8"), expected, "{cpu}");
        }
        assert!(!is_in_list(0, ""));
    }

    #[test]
    fn a_limit_is_used_up_with_hardly_any_time_left() {
        for (limit, used, passed, expected) in [
            (2000, 1980, 1000, true),
            (2000, 1900, 1000, false),
            // The time was read late.
            (2000, 1980, 1500, false),
            (80, 80, 1000, true),
        ] {
            let [used, passed] = [used, passed].map(Duration::from_millis);
            assert_eq!(is_used_up(limit, used, passed), expected, "{limit}m, {used:?}");
        }
    }
}
