//! How much of the available CPU time k6 used. On a busy machine, this shows whether k6 or other programs kept it busy.

use std::thread;
use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeVal;

use super::cgroup::Cgroup;

/// The share of the available CPU time that k6 used since the start of the test. Call this after k6 exits.
///
/// It includes what k6 used earlier to read the script and to create its VUs. That is little compared to a test.
pub fn cpu_use_of_k6(since_start: Duration) -> Option<f64> {
    // This covers all of the agent's child processes, but the others are only short commands such as `k6 archive`.
    let children_usage = getrusage(UsageWho::RUSAGE_CHILDREN).ok()?;
    let used_seconds = seconds(children_usage.user_time()) + seconds(children_usage.system_time());
    let mut cpus = thread::available_parallelism().map_or(1, usize::from) as f64;
    if let Some(millicores) = Cgroup::of_this_container().cpu_limit() {
        cpus = cpus.min(millicores as f64 / 1000.0);
    }
    let share = used_seconds / (cpus * since_start.as_secs_f64());
    // The share is not finite if no time has passed. It can exceed 1 because of the CPU time used before the start.
    if share.is_finite() { Some(share.min(1.0)) } else { None }
}

fn seconds(time: TimeVal) -> f64 {
    time.tv_sec() as f64 + time.tv_usec() as f64 / 1e6
}
