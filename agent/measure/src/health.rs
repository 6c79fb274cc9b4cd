//! Finds out how much CPU and memory the runner needs during the test, and whether it is short of them. If so, its
//! latencies say more about the runner than about the target. This needs none of k6's samples, so both modes have it.

mod busiest_time;
mod cgroup;
mod connections;
mod cpu_shortage;
mod cpu_supply;
mod cpu_use;
mod memory;

use std::mem;
use std::sync::{Arc, Mutex};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use program::lock;
use protocol::{CpuSpike, Health, MemoryUse, RunnerShortage, SPIKE_DURATION, Shortage};
use tracing::warn;

use busiest_time::BusiestTime;
pub use cgroup::{Cgroup, Scope};
pub use connections::{MissingConnections, shortage_of_error};
use cpu_shortage::CpuHistory;
use cpu_supply::{CpuMeter, CpuSecond};
pub use cpu_use::{available_cpus, cpu_use_of_k6};
pub use memory::{MemoryLimit, free_memory, memory_limit, usable_memory};

/// How long the thread of a [`ResourceWatch`] sleeps at a time.
const TICK: Duration = Duration::from_millis(20);
/// A thread may wake up this late even if a CPU is free for it, so only longer delays count.
const NORMAL_WAKE_UP_DELAY: Duration = Duration::from_millis(5);
const MEMORY_INTERVAL: Duration = Duration::from_secs(1);
/// [`Health::cpu`] is the use in the busiest time of this length.
const BUSIEST_DURATION: Duration = Duration::from_secs(10);

/// Watches this runner's CPU and memory during the test. Its clones share what it finds.
///
/// A thread sleeps repeatedly, and measures how late it wakes up. It is late when no CPU is free, so its delays show
/// how long k6 has to wait for a CPU, too.
#[derive(Clone)]
pub struct ResourceWatch {
    scope: Scope,
    /// How often the container had run out of memory before the test.
    out_of_memory_before: u64,
    record: Arc<Mutex<Record>>,
}

struct Record {
    /// How long after k6's resume the watch began.
    delay: Duration,
    is_load_over: bool,
    /// See [`ResourceWatch::take_waiting_time`].
    newly_waited: Duration,
    cpu_history: CpuHistory,
    busiest_time: BusiestTime,
    spike: BusiestTime,
    most_memory: Option<MemoryUse>,
    shortage_of_connections: Option<RunnerShortage>,
}

impl ResourceWatch {
    /// It does nothing until [`start`](Self::start).
    pub fn new(scope: Scope) -> Self {
        let out_of_memory_before = Cgroup::for_this_container().out_of_memory_count();
        let record = Record {
            delay: Duration::ZERO,
            is_load_over: false,
            newly_waited: Duration::ZERO,
            cpu_history: CpuHistory::default(),
            busiest_time: BusiestTime::new(BUSIEST_DURATION),
            spike: BusiestTime::new(SPIKE_DURATION),
            most_memory: None,
            shortage_of_connections: None,
        };
        Self { scope, out_of_memory_before, record: Arc::new(Mutex::new(record)) }
    }

    /// Starts the thread, which runs until the agent exits. Call this once, when the load is under way.
    pub fn start(&self, since_resume: Duration) {
        lock(&self.record).delay = since_resume;
        let watch = self.clone();
        let watching = move || {
            watch.watch_load();
            // k6 may need the most memory for its summary.
            loop {
                watch.read_memory();
                sleep(MEMORY_INTERVAL);
            }
        };
        if let Err(error) = thread::Builder::new().spawn(watching) {
            warn!("this runner's CPU and memory cannot be watched: {error}");
        }
    }

    /// From now on, CPU time does not count: k6 may use all of it for its summary.
    pub fn end_load(&self) {
        lock(&self.record).is_load_over = true;
    }

    /// How long the runner has waited for a CPU since the last call.
    pub fn take_waiting_time(&self) -> Duration {
        mem::take(&mut lock(&self.record).newly_waited)
    }

    /// Adds a shortage of ports or open files, which only k6 can notice.
    pub fn set_shortage_of_connections(&self, shortage: Option<RunnerShortage>) {
        lock(&self.record).shortage_of_connections = shortage;
    }

    /// What it has found so far.
    pub fn health(&self) -> Health {
        let memory_shortage = self.memory_shortage();
        let record = lock(&self.record);
        let shortages = [
            record.cpu_history.shortage(),
            memory_shortage,
            record.shortage_of_connections.clone(),
        ];
        let from = (record.delay + record.spike.highest_from).as_secs() as u32;
        Health {
            cpu: record.busiest_time.highest,
            spike: record.spike.highest.map(|used| CpuSpike { used, from }),
            memory: record.most_memory,
            shortages: shortages.into_iter().flatten().collect(),
        }
    }

    fn watch_load(&self) {
        let mut cpu_meter = CpuMeter::start(self.scope);
        let mut waited_in_second = Duration::ZERO;
        self.read_memory();
        loop {
            let waited = sleep_and_measure_delay();
            if lock(&self.record).is_load_over {
                return;
            }
            lock(&self.record).newly_waited += waited;
            waited_in_second += waited;
            if let Some(second) = cpu_meter.read_each_second() {
                self.add_second(&second, mem::take(&mut waited_in_second));
                self.read_memory();
            }
        }
    }

    fn add_second(&self, second: &CpuSecond, waited: Duration) {
        let mut record = lock(&self.record);
        record.cpu_history.add(second, waited);
        if let Some(used) = second.used {
            record.busiest_time.add(second.duration, used);
            record.spike.add(second.duration, used);
        }
    }

    fn read_memory(&self) {
        let Some(now) = memory::memory_use(self.scope) else {
            return;
        };
        let mut record = lock(&self.record);
        if record.most_memory.is_none_or(|most| now.bytes > most.bytes) {
            record.most_memory = Some(now);
        }
    }

    /// The thread would be too late for this: the runner reports its end as soon as the kernel has killed k6.
    fn memory_shortage(&self) -> Option<RunnerShortage> {
        let out_of_memory = Cgroup::for_this_container().out_of_memory_count();
        (out_of_memory > self.out_of_memory_before).then(|| {
            RunnerShortage::new(Shortage::Memory, format!("{}: raise its limit", Shortage::Memory))
        })
    }
}

/// Sleeps for a [`TICK`], and returns how long this thread then had to wait for a CPU.
fn sleep_and_measure_delay() -> Duration {
    let began = Instant::now();
    sleep(TICK);
    let delay = began.elapsed().saturating_sub(TICK);
    if delay > NORMAL_WAKE_UP_DELAY { delay } else { Duration::ZERO }
}
