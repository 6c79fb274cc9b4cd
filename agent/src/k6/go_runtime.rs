//! Settings for the Go runtime that runs k6: when it collects garbage, and how many CPUs it uses. Go's defaults suit a
//! service with little to do.

use std::env;

use nix::unistd::{SysconfVar, sysconf};

use crate::agent_options::Variables;
use crate::health::{Cgroup, MemoryLimit, memory_limit};

/// The value for `GOGC`: by how many percent the heap may grow between garbage collections. With Go's default of 100,
/// k6 spends a sixth of its CPU time collecting garbage. Going above 400 saves little more. It takes more than twice
/// the memory, so only a k6 with few VUs gets it.
const HEAP_GROWTH_PERCENT: u64 = 400;
/// This takes at most twice the memory.
const HEAP_GROWTH_PERCENT_WITH_MANY_VUS: u64 = 300;
/// With more VUs than this, k6 needs hundreds of megabytes.
const MANY_VUS: f64 = 100.0;
/// Go's own value for `GOGC`.
const DEFAULT_HEAP_GROWTH_PERCENT: u64 = 100;
/// How much more than plain k6 a k6 may take of memory that it shares with other programs.
const EXTRA_MEGABYTES: f64 = 80.0;
/// About how much live data k6 has without VUs, and for each VU of a script with large modules.
const BASE_MEGABYTES: f64 = 15.0;
const MEGABYTES_PER_VU: f64 = 2.0;
/// The percentage of its memory limit above which k6 collects garbage more often. The rest is for the agent, and for
/// memory that Go does not count.
const MEMORY_PERCENT_FOR_K6: u64 = 75;

/// The environment variables that tune Go for k6, except those that the user has already set.
///
/// - `runners`: how many runners share this machine.
/// - `vus`: how many this runner's k6 can have. None if that is unknown.
pub fn variables(runners: u32, vus: Option<f64>) -> Variables {
    let container = Cgroup::of_this_container();
    let limit = memory_limit();
    let mut variables = vec![("GOGC", heap_growth_percent(limit, vus).to_string())];
    if let Some(MemoryLimit::OfContainer(bytes) | MemoryLimit::Shared(bytes)) = limit {
        let bytes_for_all_k6 = bytes / 100 * MEMORY_PERCENT_FOR_K6;
        let bytes_per_k6 = bytes_for_all_k6 / u64::from(runners.max(1));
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

/// The value for `GOGC`. Only a k6 whose container has a limit may take several times the memory of plain k6, because
/// any other would take it from its neighbours.
fn heap_growth_percent(limit: Option<MemoryLimit>, vus: Option<f64>) -> u64 {
    let vus = vus.unwrap_or(f64::INFINITY);
    if let Some(MemoryLimit::OfContainer(_)) = limit {
        return if vus > MANY_VUS {
            HEAP_GROWTH_PERCENT_WITH_MANY_VUS
        } else {
            HEAP_GROWTH_PERCENT
        };
    }
    let live_megabytes = BASE_MEGABYTES + MEGABYTES_PER_VU * vus;
    let extra_percent = (100.0 * EXTRA_MEGABYTES / live_megabytes) as u64;
    HEAP_GROWTH_PERCENT.min(DEFAULT_HEAP_GROWTH_PERCENT + extra_percent)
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
    use super::*;

    #[test]
    fn only_a_container_with_a_limit_trades_much_memory_for_cpu_time() {
        let own = Some(MemoryLimit::OfContainer(1 << 30));
        let shared = Some(MemoryLimit::Shared(1 << 30));
        for (limit, vus, expected) in [
            (own, Some(100.0), 400),
            (own, Some(200.0), 300),
            (own, None, 300),
            (None, Some(1.0), 400),
            (None, Some(40.0), 184),
            (None, Some(200.0), 119),
            (shared, Some(200.0), 119),
            (None, None, 100),
        ] {
            assert_eq!(heap_growth_percent(limit, vus), expected, "{limit:?}, {vus:?}");
        }
    }

    #[test]
    fn k6_runs_on_as_many_cpus_as_its_limit_needs() {
        for (cpu_limit, cpus, expected) in
            [(100, 64, 2), (2000, 64, 2), (2500, 64, 3), (8000, 4, 4), (500, 1, 1)]
        {
            assert_eq!(threads(cpu_limit, cpus), expected, "{cpu_limit}m of {cpus}");
        }
    }
}
