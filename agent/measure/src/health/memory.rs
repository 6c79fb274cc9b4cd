//! How much memory the runners on this machine, or the one in this container, can use, and how much they need.

use std::fs;

use protocol::MemoryUse;

use super::{Cgroup, Scope};

/// A cgroup's limit for k6's memory, in bytes.
#[derive(Debug, Clone, Copy)]
pub enum MemoryLimit {
    /// This container has the memory for itself.
    OfContainer(u64),
    /// Other programs may need some of it. On a node, this can be the limit of all pods together.
    Shared(u64),
}

/// The smallest limit. None if this process can see none.
pub fn memory_limit() -> Option<MemoryLimit> {
    let cgroups = memory_cgroups();
    let smallest = cgroups
        .iter()
        .filter_map(Cgroup::inherited_memory_limit)
        .min()?;
    if Cgroup::for_this_container().memory_limit() == Some(smallest) {
        Some(MemoryLimit::OfContainer(smallest))
    } else {
        Some(MemoryLimit::Shared(smallest))
    }
}

/// In bytes: the container's limit, or else what is free. Call this before k6 starts. None if the kernel tells neither.
pub fn usable_memory() -> Option<u64> {
    match memory_limit() {
        Some(MemoryLimit::OfContainer(bytes)) => Some(bytes),
        Some(MemoryLimit::Shared(_)) | None => free_memory(),
    }
}

/// How many more bytes k6 can get before the kernel kills a process.
pub fn free_memory() -> Option<u64> {
    let cgroups = memory_cgroups();
    let free_in_cgroups = cgroups.iter().filter_map(Cgroup::free_memory);
    free_in_cgroups.chain(free_on_machine()).min()
}

fn memory_cgroups() -> Vec<Cgroup> {
    let memberships = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    Cgroup::for_this_container().memory_cgroups_of(&memberships)
}

fn free_on_machine() -> Option<u64> {
    bytes_of("MemAvailable:", &fs::read_to_string("/proc/meminfo").ok()?)
}

/// How much memory is needed now. None if the kernel does not tell.
pub fn memory_use(scope: Scope) -> Option<MemoryUse> {
    let container = Cgroup::for_this_container();
    let limit = container.memory_limit();
    if (limit.is_some() || scope == Scope::Container)
        && let Some(bytes) = container.needed_memory()
    {
        return Some(MemoryUse { bytes, limit });
    }
    use_of_machine(&fs::read_to_string("/proc/meminfo").ok()?)
}

fn use_of_machine(information: &str) -> Option<MemoryUse> {
    let total = bytes_of("MemTotal:", information)?;
    let available = bytes_of("MemAvailable:", information)?;
    Some(MemoryUse { bytes: total.saturating_sub(available), limit: Some(total) })
}

/// `information`: has lines such as `MemTotal:   16384 kB`.
fn bytes_of(label: &str, information: &str) -> Option<u64> {
    let mut lines = information.lines();
    let amount = lines.find_map(|line| line.strip_prefix(label))?;
    let kilobytes: u64 = amount.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(1024 * kilobytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_needs_what_is_not_available() {
        let information = "MemTotal:   8 kB\nMemFree:   1 kB\nMemAvailable:   5 kB\n";
        let expected = MemoryUse { bytes: 3 << 10, limit: Some(8 << 10) };
        assert_eq!(use_of_machine(information), Some(expected));
        assert_eq!(use_of_machine(""), None);
    }
}
