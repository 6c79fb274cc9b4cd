//! Settings for the Go runtime that runs k6: when it collects garbage, and how many CPUs it uses. Go's defaults suit a
//! service with little to do.

use std::env;

use measure::health::{Cgroup, MemoryLimit, memory_limit};
use nix::unistd::{SysconfVar, sysconf};

use crate::agent_options::Variables;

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
/// With this, the heap is a quarter larger than plain k6's, which any k6 may take.
const MIN_HEAP_GROWTH_PERCENT: u64 = 150;
/// How much live data k6 has without VUs, and for each VU of an empty script.
const BASE_MEGABYTES: f64 = 5.0;
const MEGABYTES_PER_VU: f64 = 0.1;
/// What a byte of minified code, or of JSON, becomes in each VU that loads it.
const BYTES_PER_LOADED_BYTE: f64 = 16.0;
/// What k6 usually keeps of a request for its own summary.
const BYTES_PER_KEPT_REQUEST: f64 = 100.0;
/// The percentage of its memory limit above which k6 collects garbage more often. The rest is for the agent, and for
/// memory that Go does not count.
const MEMORY_PERCENT_FOR_K6: u64 = 75;

/// What decides how much live data a runner's k6 has.
#[derive(Debug, Clone, Copy)]
pub struct HeapUse {
    /// How many VUs it can have. None if that is unknown.
    pub vus: Option<f64>,
    /// The size of the code and the files that each VU loads.
    pub loaded_bytes: u64,
    /// About how many requests it keeps samples of.
    pub kept_requests: f64,
}

/// The environment variables that tune Go for k6, except those that the user has already set.
///
/// `runners`: how many runners share this machine.
pub fn variables(runners: u32, heap: HeapUse) -> Variables {
    let container = Cgroup::for_this_container();
    let limit = memory_limit();
    let mut variables = vec![("GOGC", heap_growth_percent(limit, heap).to_string())];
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
fn heap_growth_percent(limit: Option<MemoryLimit>, heap: HeapUse) -> u64 {
    let vus = heap.vus.unwrap_or(f64::INFINITY);
    if let Some(MemoryLimit::OfContainer(_)) = limit {
        return if vus > MANY_VUS {
            HEAP_GROWTH_PERCENT_WITH_MANY_VUS
        } else {
            HEAP_GROWTH_PERCENT
        };
    }
    let megabytes_per_vu =
        MEGABYTES_PER_VU + BYTES_PER_LOADED_BYTE * heap.loaded_bytes as f64 / 1e6;
    let kept_megabytes = BYTES_PER_KEPT_REQUEST * heap.kept_requests / 1e6;
    let live_megabytes = BASE_MEGABYTES + megabytes_per_vu * vus + kept_megabytes;
    let extra_percent = (100.0 * EXTRA_MEGABYTES / live_megabytes) as u64;
    (DEFAULT_HEAP_GROWTH_PERCENT + extra_percent)
        .clamp(MIN_HEAP_GROWTH_PERCENT, HEAP_GROWTH_PERCENT)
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
        for (limit, vus, loaded_bytes, kept_requests, expected) in [
            (own, Some(100.0), 100_000, 0.0, 400),
            (own, Some(200.0), 1_000, 0.0, 300),
            (own, None, 1_000, 0.0, 300),
            (None, Some(1.0), 100_000, 0.0, 400),
            (None, Some(80.0), 1_000, 100_000.0, 400),
            (None, Some(80.0), 1_000, 1_000_000.0, 170),
            (None, Some(40.0), 100_000, 0.0, 209),
            (None, Some(200.0), 100_000, 0.0, 150),
            (shared, Some(200.0), 100_000, 0.0, 150),
            (None, None, 1_000, 0.0, 150),
        ] {
            let heap = HeapUse { vus, loaded_bytes, kept_requests };
            assert_eq!(heap_growth_percent(limit, heap), expected, "{limit:?}, {heap:?}");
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
