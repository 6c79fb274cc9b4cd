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
    // The kernel counts only child processes that have exited. Apart from k6, those are short commands such as
    // `k6 archive`.
    let children_usage = getrusage(UsageWho::RUSAGE_CHILDREN).ok()?;
    let used_seconds = seconds(children_usage.user_time()) + seconds(children_usage.system_time());
    let available_seconds = available_cpus() * since_start.as_secs_f64();
    let share = used_seconds / available_seconds;
    // The share is not finite if no time has passed. It can exceed 1 because of the CPU time used before the start.
    if share.is_finite() { Some(share.min(1.0)) } else { None }
}

/// The number of CPUs, or the container's CPU limit if that is lower, such as 0.5.
pub fn available_cpus() -> f64 {
    let cpus = thread::available_parallelism().map_or(1, usize::from) as f64;
    match Cgroup::for_this_container().cpu_limit() {
        Some(millicores) => cpus.min(millicores as f64 / 1000.0),
        None => cpus,
    }
}

fn seconds(time: TimeVal) -> f64 {
    time.tv_sec() as f64 + time.tv_usec() as f64 / 1e6
}
