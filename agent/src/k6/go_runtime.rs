//! Settings for the Go runtime that runs k6: when it collects garbage, and how many CPUs it uses. Go's defaults suit a
//! service with little to do.

use std::env;

use nix::unistd::{SysconfVar, sysconf};

use crate::agent_options::Variables;
use crate::health::{Cgroup, usable_memory};

/// The value for `GOGC`: by how many percent the heap may grow between garbage collections. With Go's default of 100,
/// k6 spends a sixth of its CPU time collecting garbage. Going above 400 saves little more. It takes more than twice
/// the memory, so only a k6 with few VUs gets it.
const HEAP_GROWTH_PERCENT: &str = "400";
/// This takes at most twice the memory.
const HEAP_GROWTH_PERCENT_WITH_MANY_VUS: &str = "300";
/// The percentage of its container's memory above which k6 collects garbage more often. The rest is for the agent, and
/// for memory that Go does not count.
const MEMORY_PERCENT_FOR_K6: u64 = 75;

/// The environment variables that tune Go for k6, except those that the user has already set.
///
/// - `runners`: how many runners share this machine.
/// - `has_many_vus`: whether k6 needs so much memory that more than doubling it matters.
pub fn variables(runners: u32, has_many_vus: bool) -> Variables {
    let container = Cgroup::of_this_container();
    let mut variables = Vec::new();
    // Raise GOGC only together with a memory limit, because k6 could run out of memory otherwise.
    if let Some(memory) = usable_memory() {
        let bytes_for_all_k6 = memory / 100 * MEMORY_PERCENT_FOR_K6;
        let bytes_per_k6 = bytes_for_all_k6 / u64::from(runners.max(1));
        let heap_growth = if has_many_vus {
            HEAP_GROWTH_PERCENT_WITH_MANY_VUS
        } else {
            HEAP_GROWTH_PERCENT
        };
        variables.push(("GOGC", heap_growth.to_owned()));
        variables.push(("GOMEMLIMIT", bytes_per_k6.to_string()));
    }
    if let Some(cpu_limit) = container.cpu_limit()
        && let Ok(Some(online_cpus)) = sysconf(SysconfVar::_NPROCESSORS_ONLN)
    {
        let thread_count = threads(cpu_limit, online_cpus.unsigned_abs());
        variables.push(("GOMAXPROCS", thread_count.to_string()));
    }
    variables.retain(|(name, _value)| env::var_os(name).is_none());
    variables
}

/// The value for `GOMAXPROCS` in a container with a CPU limit: the limit rounded up, but at least 2, and at most the
/// node's CPUs. Go 1.25 applies this rule itself. With an older Go, k6 would run on all of the node's CPUs, use up its
/// CPU quota within a few milliseconds, and be throttled for the rest of each 100 ms period.
///
/// The minimum of 2 keeps latencies accurate. A single thread would need 16% less CPU time per request, but k6 would
/// measure a p(99) of 20 ms instead of 4 ms.
///
/// - `cpu_limit`: in thousandths of a CPU.
/// - `cpus`: how many the node has.
fn threads(cpu_limit: u64, cpus: u64) -> u64 {
    cpu_limit.div_ceil(1000).max(2).min(cpus)
}

#[cfg(test)]
mod tests {
    use super::threads;

    #[test]
    fn k6_runs_on_as_many_cpus_as_its_limit_needs() {
        for (cpu_limit, cpus, expected) in
            [(100, 64, 2), (2000, 64, 2), (2500, 64, 3), (8000, 4, 4), (500, 1, 1)]
        {
            assert_eq!(threads(cpu_limit, cpus), expected, "{cpu_limit}m of {cpus}");
        }
    }
}
