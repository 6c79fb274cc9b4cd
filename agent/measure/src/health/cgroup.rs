//! Reads this container's CPU and memory limits from its cgroup files, what it uses, and how often it reached them.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A memory limit of a pebibyte or more means "no limit", because no machine has that much.
const UNLIMITED_MEMORY: u64 = 1 << 50;

/// A cgroup's directory. In cgroups v1, it contains a directory for each resource, such as `cpu/`; in v2, it does not.
pub struct Cgroup {
    pub directory: PathBuf,
}

/// Whose CPU time and memory a runner reports if it has no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Its container's, or without cgroups the machine's.
    Container,
    /// The machine's, because all runners and any other programs share it.
    Machine,
}

impl Cgroup {
    pub fn for_this_container() -> Self {
        Self { directory: "/sys/fs/cgroup".into() }
    }

    /// The CPU limit in thousandths of a CPU, which Kubernetes writes as `m`. None if there is no limit.
    pub fn cpu_limit(&self) -> Option<u64> {
        // The container may use `quota` µs of CPU time in every `period` µs.
        let (quota, period) = self.cpu_quota_v2().or_else(|| self.cpu_quota_v1())?;
        (1000 * quota).checked_div(period)
    }

    /// The quota and the period in cgroups v2, in µs. For two CPUs, the file contains `200000 100000`.
    ///
    /// None if there is no limit: the file then contains `max` instead of the quota, which is not a number.
    fn cpu_quota_v2(&self) -> Option<(u64, u64)> {
        let text = self.read("cpu.max")?;
        let (quota, period) = text.trim().split_once(' ')?;
        Some((quota.parse().ok()?, period.parse().ok()?))
    }

    /// The quota and the period in cgroups v1, in µs. None if there is no limit: the quota is then -1, which is not a
    /// `u64`.
    fn cpu_quota_v1(&self) -> Option<(u64, u64)> {
        let quota = self.read_number("cpu/cpu.cfs_quota_us")?;
        let period = self.read_number("cpu/cpu.cfs_period_us")?;
        Some((quota, period))
    }

    /// The directory with the files about memory.
    fn memory_controller(&self) -> Self {
        let directory_v1 = self.directory.join("memory");
        if directory_v1.join("memory.limit_in_bytes").exists() {
            Self { directory: directory_v1 }
        } else {
            Self { directory: self.directory.clone() }
        }
    }

    /// The memory limit in bytes. None if there is no limit: the file then contains `max`, or in cgroups v1 a number
    /// that is larger than any memory.
    pub fn memory_limit(&self) -> Option<u64> {
        let memory = self.memory_controller();
        let limit_v2 = memory.read_number("memory.max");
        let limit_v1 = memory.read_number("memory.limit_in_bytes");
        limit_v2
            .or(limit_v1)
            .filter(|limit| *limit < UNLIMITED_MEMORY)
    }

    /// The smallest memory limit of this cgroup and, in cgroups v1, of those above it, which a container cannot see.
    pub fn inherited_memory_limit(&self) -> Option<u64> {
        let limit_v1 = self
            .memory_controller()
            .read_field("memory.stat", "hierarchical_memory_limit");
        let limits = [limit_v1.filter(|limit| *limit < UNLIMITED_MEMORY), self.memory_limit()];
        limits.into_iter().flatten().min()
    }

    /// How many bytes are left below the memory limit. None if there is no limit.
    pub fn free_memory(&self) -> Option<u64> {
        let limit = self.inherited_memory_limit()?;
        Some(limit.saturating_sub(self.needed_memory()?))
    }

    /// In bytes. Cached files do not count, because the kernel drops them when it needs the room.
    pub fn needed_memory(&self) -> Option<u64> {
        let memory = self.memory_controller();
        let used_v2 = memory.read_number("memory.current");
        let used = used_v2.or_else(|| memory.read_number("memory.usage_in_bytes"))?;
        let statistics = memory.read("memory.stat").unwrap_or_default();
        let mut cached = 0;
        for name in ["active_file", "inactive_file"] {
            // Cgroups v1 has both fields, and only this one includes the cgroups below.
            let cached_v1 = field(&statistics, &format!("total_{name}"));
            let cached_v2 = field(&statistics, name);
            cached += cached_v1.or(cached_v2).unwrap_or(0);
        }
        Some(used.saturating_sub(cached))
    }

    /// A process's memory cgroup and all above it, up to this one.
    ///
    /// `memberships`: the content of its file `/proc/PID/cgroup`.
    pub fn memory_cgroups_of(&self, memberships: &str) -> Vec<Self> {
        let top = self.memory_controller().directory;
        let path = memory_path(memberships).unwrap_or_default();
        // A container may be told its path on the node, although it sees only its own directory.
        Path::new(path.trim_start_matches('/'))
            .ancestors()
            .map(|ancestor| Self { directory: top.join(ancestor) })
            .filter(|cgroup| cgroup.directory.is_dir())
            .collect()
    }

    /// How much CPU time the container has used since it was created. None if the kernel does not report it.
    pub fn cpu_time_used(&self) -> Option<Duration> {
        if let Some(microseconds_v2) = self.read_field("cpu.stat", "usage_usec") {
            return Some(Duration::from_micros(microseconds_v2));
        }
        let nanoseconds_v1 = self.read_number("cpuacct/cpuacct.usage");
        nanoseconds_v1.map(Duration::from_nanos)
    }

    /// In how many scheduling periods (usually 100 ms each) the kernel has paused the container at its limit.
    pub fn throttled_periods(&self) -> u64 {
        let periods_v2 = self.read_field("cpu.stat", "nr_throttled");
        let periods = periods_v2.or_else(|| self.read_field("cpu/cpu.stat", "nr_throttled"));
        periods.unwrap_or(0)
    }

    /// How often the container needed more memory than the kernel could free for it.
    ///
    /// The counter `max` in `memory.events` is of no use here, because it also grows whenever the kernel only drops
    /// cached files.
    pub fn out_of_memory_count(&self) -> u64 {
        // The kernel counts under `oom` that memory ran out, and under `oom_kill` that it killed a process because of
        // that. These are mostly the same events, so take the largest count instead of the sum.
        let ran_out_v2 = self.read_field("memory.events", "oom");
        let killed_v2 = self.read_field("memory.events", "oom_kill");
        let killed_v1 = self.read_field("memory/memory.oom_control", "oom_kill");
        let counts = [ran_out_v2, killed_v2, killed_v1];
        counts.into_iter().flatten().max().unwrap_or(0)
    }

    /// Reads a file that contains only a number.
    fn read_number(&self, file: &str) -> Option<u64> {
        self.read(file)?.trim().parse().ok()
    }

    fn read_field(&self, file: &str, name: &str) -> Option<u64> {
        field(&self.read(file)?, name)
    }

    /// None if there is no such file, because the other cgroups version is in use.
    fn read(&self, file: &str) -> Option<String> {
        fs::read_to_string(self.directory.join(file)).ok()
    }
}

/// The number after `name`, in a text with lines such as `nr_throttled 12`.
fn field(text: &str, name: &str) -> Option<u64> {
    for line in text.lines() {
        if let Some((found_name, number)) = line.split_once(' ')
            && found_name == name
        {
            return number.parse().ok();
        }
    }
    None
}

/// The path in a line such as `4:memory:/a/b` (cgroups v1), or else in `0::/a/b` (v2).
fn memory_path(memberships: &str) -> Option<&str> {
    let mut path_v2 = None;
    for line in memberships.lines() {
        let (_number, rest) = line.split_once(':')?;
        let (controllers, path) = rest.split_once(':')?;
        if controllers
            .split(',')
            .any(|controller| controller == "memory")
        {
            return Some(path);
        }
        if controllers.is_empty() {
            path_v2 = Some(path);
        }
    }
    path_v2
}

#[cfg(test)]
mod tests {
    use std::{env, process, thread};

    use super::*;

    /// This test's cgroup, after this file was added to its directory.
    fn cgroup_with(file: &str, content: &str) -> Cgroup {
        // Tests run in parallel, each on its own thread.
        let name = format!("tminus-cgroup-{}-{:?}", process::id(), thread::current().id());
        let directory = env::temp_dir().join(name);
        for subdirectory in ["cpu", "memory/a/b", "a/b"] {
            fs::create_dir_all(directory.join(subdirectory)).unwrap();
        }
        fs::write(directory.join(file), content).unwrap();
        Cgroup { directory }
    }

    #[test]
    fn a_limit_that_no_memory_reaches_is_none() {
        for (file, content, expected) in [
            ("memory.max", "268435456\n", Some(256 << 20)),
            ("memory.max", "max\n", None),
            ("memory/memory.limit_in_bytes", "268435456\n", Some(256 << 20)),
            ("memory/memory.limit_in_bytes", "9223372036854771712\n", None),
        ] {
            let cgroup = cgroup_with(file, content);
            let limit = cgroup.memory_limit();
            fs::remove_dir_all(cgroup.directory).unwrap();
            assert_eq!(limit, expected, "{file}: {content}");
        }
    }

    #[test]
    fn the_limit_of_a_cgroup_above_the_process_is_found() {
        let no_limit = ("memory/memory.limit_in_bytes", "9223372036854771712");
        let version_2 = [("a/b/memory.max", "max"), ("a/memory.max", "1000")];
        let version_1 = [no_limit, ("memory/a/memory.limit_in_bytes", "1000")];
        let hidden = [no_limit, ("memory/memory.stat", "hierarchical_memory_limit 1000\n")];
        for (files, memberships, expected) in [
            (version_2, "0::/a/b\n", Some(1000)),
            (version_2, "0::/other\n", None),
            (version_1, "5:cpu:/\n4:hugetlb,memory:/a/b\n0::/\n", Some(1000)),
            (hidden, "4:memory:/kubepods/pod1/k6\n", Some(1000)),
            (hidden, "", Some(1000)),
        ] {
            let [.., top] = files.map(|(file, content)| cgroup_with(file, content));
            let cgroups = top.memory_cgroups_of(memberships);
            let limit = cgroups
                .iter()
                .filter_map(Cgroup::inherited_memory_limit)
                .min();
            fs::remove_dir_all(top.directory).unwrap();
            assert_eq!(limit, expected, "{files:?}, {memberships}");
        }
    }

    #[test]
    fn cached_files_count_as_free_memory() {
        let version_2 = [
            ("memory.max", "1000"),
            ("memory.current", "900"),
            ("memory.stat", "anon 600\ninactive_file 200\nactive_file 50\n"),
        ];
        let version_1 = [
            ("memory/memory.limit_in_bytes", "1000"),
            ("memory/memory.usage_in_bytes", "900"),
            ("memory/memory.stat", "total_inactive_file 200\ntotal_active_file 50\n"),
        ];
        for files in [version_2, version_1] {
            let [.., cgroup] = files.map(|(file, content)| cgroup_with(file, content));
            let free = cgroup.free_memory();
            fs::remove_dir_all(cgroup.directory).unwrap();
            assert_eq!(free, Some(350), "{files:?}");
        }
    }

    #[test]
    fn only_missing_memory_counts_and_not_dropped_files() {
        for (file, content, expected) in [
            ("memory.events", "low 0\nhigh 0\nmax 5120\noom 0\noom_kill 0\n", 0),
            ("memory.events", "low 0\nhigh 0\nmax 5120\noom 2\noom_kill 0\n", 2),
            ("memory.events", "low 0\nhigh 0\nmax 9\noom 1\noom_kill 1\n", 1),
            ("memory/memory.failcnt", "5120\n", 0),
            ("memory/memory.oom_control", "under_oom 0\noom_kill 1\n", 1),
        ] {
            let cgroup = cgroup_with(file, content);
            let count = cgroup.out_of_memory_count();
            fs::remove_dir_all(cgroup.directory).unwrap();
            assert_eq!(count, expected, "{file}: {content}");
        }
    }
}
