//! How much memory the runners on this machine, or the one in this container, can use.

use std::fs;

use super::Cgroup;

/// In bytes: the container's limit, or else what is free on the machine. Call this before k6 starts. None if the kernel
/// tells neither.
pub fn usable_memory() -> Option<u64> {
    let limit = Cgroup::of_this_container().memory_limit();
    limit.or_else(free_on_machine)
}

/// How many more bytes k6 can get before the kernel kills a process.
pub fn free_memory() -> Option<u64> {
    let free_in_container = Cgroup::of_this_container().free_memory();
    free_in_container.into_iter().chain(free_on_machine()).min()
}

fn free_on_machine() -> Option<u64> {
    let information = fs::read_to_string("/proc/meminfo").ok()?;
    let mut lines = information.lines();
    let available = lines.find_map(|line| line.strip_prefix("MemAvailable:"))?;
    let kilobytes: u64 = available.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(1024 * kilobytes)
}
