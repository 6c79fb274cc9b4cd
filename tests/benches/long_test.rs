//! What a runner needs in a test of minutes, in a pod with the default limits, next to plain k6 in such a pod.
//! `make bench` runs this on a real cluster, whose processes are visible here.

use std::collections::HashMap;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{env, fs};

use nix::sys::signal::Signal;
use tminus_tests::job::{apply, kubectl};
use tminus_tests::run::summary;
use tminus_tests::{Process, Target, number, percentile, program, script, until};

const NODE: &str = "10.89.0.1";
const NAMESPACE: &str = "long-test";
const PAIRS: usize = 5;
const PACED_VUS: u32 = 200;
/// The unit of the CPU times in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;
/// How long a runner takes to reach the memory that it needs for its VUs.
const SETTLED_AFTER: Duration = Duration::from_secs(30);

/// How `sale.js` runs.
#[derive(Clone, Copy)]
struct Load {
    vus: u32,
    /// In requests per second. None for as many as possible.
    rate: Option<f64>,
    planned_seconds: u64,
    /// If this is shorter, the test is stopped.
    seconds: u64,
    has_memory_limit: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Contender {
    PlainK6,
    Tminus,
    StartOnly,
}

/// k6 and the agent count together.
#[derive(Default)]
struct Figures {
    requests: usize,
    /// From the first request to the last.
    load_seconds: f64,
    /// From the last request until the processes were gone.
    seconds_to_end: f64,
    cpu_seconds: f64,
    agent_cpu_seconds: f64,
    /// The most memory until `SETTLED_AFTER`, and in the whole test.
    early_megabytes: f64,
    megabytes: f64,
    /// How the run ended, and whether it counted what the target saw.
    result: String,
}

fn main() {
    kubectl(&["create", "namespace", NAMESPACE]);
    let file = format!("--from-file={}", script("sale.js").display());
    kubectl(&["-n", NAMESPACE, "create", "configmap", "script", &file]);
    println!(
        "{:10} {:>10} {:>7} {:>10} {:>10} {:>10} {:>8} {:>8}  result",
        "", "requests/s", "load, s", "µs/request", "agent's µs", "MB at 30 s", "most MB", "end, s"
    );

    let flat_out = Load {
        vus: 40,
        rate: None,
        planned_seconds: 30,
        seconds: 30,
        has_memory_limit: true,
    };
    compare("30 s with 40 VUs that never pause", || flat_out);
    compare("250 s at 80% of what the machine can do", || Load {
        vus: PACED_VUS,
        rate: Some(0.8 * highest_paced_rate(flat_out)),
        planned_seconds: 250,
        seconds: 250,
        ..flat_out
    });
    let overload = Load { vus: 1000, rate: None, planned_seconds: 250, seconds: 250, ..flat_out };
    compare("250 s with 1,000 VUs that never pause", || overload);
    compare_modes(
        "at the limit, 45 s with 600 VUs",
        Load { planned_seconds: 45, seconds: 45, ..overload },
        // The script adds 100 VUs for its arrival rate.
        500,
    );
    let long_plan = Load {
        vus: 40,
        rate: Some(4000.0),
        planned_seconds: 1800,
        seconds: 120,
        ..flat_out
    };
    compare("the first 2 min of 30", || long_plan);

    for (has_memory_limit, setting) in [(false, "without a limit"), (true, "with a limit")] {
        for rate in [1500.0, 5000.0] {
            // Each of the script's two scenarios has this many VUs.
            let load = Load {
                vus: 40,
                rate: Some(rate),
                planned_seconds: 15,
                seconds: 15,
                has_memory_limit,
            };
            compare_pairs(&format!("medians of {PAIRS} pairs, {setting}, {rate} requests/s"), load);
        }
    }
}

/// Lets plain k6 and tminus take turns, because a machine's speed drifts.
fn compare_pairs(title: &str, load: Load) {
    if !is_chosen(title) {
        return;
    }
    let pairs =
        [(); PAIRS].map(|()| (measure(Contender::PlainK6, load), measure(Contender::Tminus, load)));
    let median =
        |of_pair: fn(&(Figures, Figures)) -> f64| percentile(&pairs.each_ref().map(of_pair), 50.0);
    println!(
        "{title}: {:+.1}% CPU per request, from {:.0} µs; {:.0} MB, from {:.0} MB",
        median(|(plain, ours)| 100.0 * (ours.cpu_per_request() / plain.cpu_per_request() - 1.0)),
        median(|(plain, _)| 1e6 * plain.cpu_per_request()),
        median(|(_, ours)| ours.megabytes),
        median(|(plain, _)| plain.megabytes),
    );
}

/// Lets plain k6 and both modes of tminus take turns, at 95% of what plain k6 sends `flat_out`.
fn compare_modes(title: &str, flat_out: Load, looping_vus: u32) {
    if !is_chosen(title) {
        return;
    }
    let rate = 0.95 * measure(Contender::PlainK6, flat_out).rate();
    let load = Load { rate: Some(rate), vus: looping_vus, ..flat_out };
    println!("{title}: {rate:.0} requests/s");
    let modes = [
        ("plain k6", Contender::PlainK6),
        ("start only", Contender::StartOnly),
        ("measuring", Contender::Tminus),
    ];
    let rounds = [(); PAIRS].map(|()| {
        modes.map(|(name, runner)| {
            let figures = measure(runner, load);
            figures.print(name);
            figures
        })
    });
    for (mode, (name, _runner)) in modes.iter().enumerate().skip(1) {
        let median = |figure: fn(&Figures) -> f64| {
            let ratios = rounds
                .each_ref()
                .map(|round| figure(&round[mode]) / figure(&round[0]));
            100.0 * percentile(&ratios, 50.0)
        };
        println!(
            "{name}, beside plain k6: {:.0}% of the requests, {:.0}% of the CPU for each, {:.0}% of the memory",
            median(|figures| figures.requests as f64),
            median(Figures::cpu_per_request),
            median(|figures| figures.megabytes)
        );
    }
}

/// False if the benchmark has an argument that the title lacks.
fn is_chosen(title: &str) -> bool {
    let filter = env::args().skip(1).find(|word| !word.starts_with("--"));
    filter.is_none_or(|filter| title.contains(&filter))
}

/// What plain k6 sends if it is asked for more than it can. That is less than `flat_out`, because timers cost CPU time.
fn highest_paced_rate(flat_out: Load) -> f64 {
    let too_much = measure(Contender::PlainK6, flat_out).rate();
    measure(Contender::PlainK6, Load { vus: PACED_VUS, rate: Some(too_much), ..flat_out }).rate()
}

/// Prints a row for plain k6 and one for tminus.
fn compare(title: &str, load: impl FnOnce() -> Load) {
    if !is_chosen(title) {
        return;
    }
    let load = load();
    match load.rate {
        Some(rate) => println!("{title}: {rate:.0} requests/s"),
        None => println!("{title}"),
    }
    measure(Contender::PlainK6, load).print("plain k6");
    measure(Contender::Tminus, load).print("tminus");
}

impl Figures {
    fn rate(&self) -> f64 {
        self.requests as f64 / self.load_seconds
    }

    fn cpu_per_request(&self) -> f64 {
        self.cpu_seconds / self.requests as f64
    }

    fn print(&self, name: &str) {
        let per_request = |seconds: f64| 1e6 * seconds / self.requests as f64;
        println!(
            "{name:>10} {:>10.0} {:>7.0} {:>10.0} {:>10.1} {:>10.0} {:>8.0} {:>8.1}  {}",
            self.rate(),
            self.load_seconds,
            per_request(self.cpu_seconds),
            per_request(self.agent_cpu_seconds),
            self.early_megabytes,
            self.megabytes,
            self.seconds_to_end,
            self.result
        );
    }
}

fn measure(runner: Contender, load: Load) -> Figures {
    let target = Target::start(&format!("{NODE}:0"), |_| Duration::ZERO).unwrap();
    let mut variables = vec![
        format!("TARGET={}", target.url),
        format!("VUS={}", load.vus),
        format!("DURATION={}s", load.planned_seconds),
    ];
    variables.extend(load.rate.map(|rate| format!("RATE={rate:.0}")));
    let mut scheduler = None;
    match runner {
        Contender::PlainK6 => start_plain_k6(&variables, load),
        Contender::Tminus | Contender::StartOnly => {
            scheduler = Some(start_tminus(runner, &variables, load))
        }
    }
    let began = until("the first request", || target.requests("/order").first().copied());
    let mut figures = watch_processes(&variables[0], began, load, || match &scheduler {
        Some(scheduler) => scheduler.signal(Signal::SIGINT),
        None => _ = kubectl(&["-n", NAMESPACE, "delete", "pod", "plain", "--wait=false"]),
    });
    let ended = Instant::now();

    let requests = [target.requests("/browse"), target.requests("/order")].concat();
    let last_request = *requests.iter().max().unwrap();
    figures.requests = requests.len();
    figures.load_seconds = (last_request - began).as_secs_f64();
    figures.seconds_to_end = (ended - last_request).as_secs_f64();
    if let Some(scheduler) = &mut scheduler {
        let code = scheduler.code();
        let output = scheduler.output();
        let overload = if output.contains("overloaded") { ", overloaded" } else { "" };
        figures.result = format!("exit code {code}{overload}");
        if runner == Contender::Tminus {
            let counted = number(&summary(&output)["metrics"]["http_reqs"]["count"]);
            figures.result += &format!(", counted {counted} of {}", requests.len());
        }
    }
    kubectl(&["-n", NAMESPACE, "delete", "jobs,pods", "--all"]);
    figures
}

fn start_plain_k6(variables: &[String], load: Load) {
    let memory_limit = if load.has_memory_limit { ", memory: 2Gi" } else { "" };
    let flags: Vec<_> = variables
        .iter()
        .map(|variable| format!("'--env={variable}'"))
        .collect();
    apply(&format!(
        "apiVersion: v1
kind: Pod
metadata: {{name: plain, namespace: {NAMESPACE}}}
spec:
  restartPolicy: Never
  volumes: [{{name: script, configMap: {{name: script}}}}]
  containers:
  - name: k6
    image: grafana/k6:2.2.0
    args: [run, --no-usage-report, /script/sale.js, {}]
    resources: {{requests: {{cpu: 100m, memory: 128Mi}}, limits: {{cpu: 2{memory_limit}}}}}
    volumeMounts: [{{name: script, mountPath: /script}}]
",
        flags.join(", ")
    ));
}

fn start_tminus(runner: Contender, variables: &[String], load: Load) -> Process {
    let mut command = Command::new(program("tminus"));
    command.arg("run").arg(script("sale.js"));
    command.args(["-n", NAMESPACE, "--ntp", NODE, "--lead", "2s", "--output", "json"]);
    if runner == Contender::StartOnly {
        command.arg("--start-only");
    }
    if !load.has_memory_limit {
        command.args(["--limits", "memory=none"]);
    }
    for variable in variables {
        command.args(["-e", variable]);
    }
    Process::start(command.args(["--", "--no-usage-report"]))
}

/// Follows the pod's processes, which have `mark` among their arguments, until they are gone. Calls `stop` once if the
/// test is not to run as long as planned.
fn watch_processes(mark: &str, began: Instant, load: Load, stop: impl FnOnce()) -> Figures {
    let mut stop = (load.seconds < load.planned_seconds).then_some(stop);
    let mut figures = Figures::default();
    // Creating the VUs is no part of a request's cost.
    let at_first = processes_in_pod(mark);
    let mut at_last = at_first.clone();
    loop {
        let mut megabytes = 0.0;
        for (directory, last) in &mut at_last {
            if let Some(usage) = Usage::read(Path::new(directory)) {
                megabytes += usage.megabytes;
                *last = usage;
            }
        }
        if megabytes == 0.0 {
            break;
        }
        figures.megabytes = figures.megabytes.max(megabytes);
        if began.elapsed() < SETTLED_AFTER {
            figures.early_megabytes = figures.megabytes;
        }
        if began.elapsed().as_secs() >= load.seconds
            && let Some(stop) = stop.take()
        {
            stop();
        }
        sleep(Duration::from_millis(100));
    }
    for (directory, last) in &at_last {
        let cpu_seconds = last.cpu_seconds - at_first[directory].cpu_seconds;
        figures.cpu_seconds += cpu_seconds;
        if last.is_agent {
            figures.agent_cpu_seconds += cpu_seconds;
        }
    }
    figures
}

/// Each with its directory in `/proc`.
fn processes_in_pod(mark: &str) -> HashMap<String, Usage> {
    let own_network = fs::read_link("/proc/self/ns/net").ok();
    let mut processes = HashMap::new();
    for entry in fs::read_dir("/proc").unwrap().flatten() {
        let directory = entry.path();
        let arguments = fs::read_to_string(directory.join("cmdline")).unwrap_or_default();
        let is_in_pod = fs::read_link(directory.join("ns/net")).ok() != own_network;
        if is_in_pod
            && arguments.contains(mark)
            && let Some(usage) = Usage::read(&directory)
        {
            processes.insert(directory.display().to_string(), usage);
        }
    }
    processes
}

#[derive(Clone, Copy)]
struct Usage {
    is_agent: bool,
    cpu_seconds: f64,
    megabytes: f64,
}

impl Usage {
    /// None if the process is gone.
    fn read(directory: &Path) -> Option<Self> {
        let program = fs::read_link(directory.join("exe")).ok()?;
        let status = fs::read_to_string(directory.join("status")).ok()?;
        let resident = status
            .lines()
            .find_map(|line| line.strip_prefix("VmRSS:"))?;
        let kilobytes: f64 = resident.trim().strip_suffix(" kB")?.parse().ok()?;
        let stat = fs::read_to_string(directory.join("stat")).ok()?;
        // The times in user and in kernel mode are the 12th and 13th field after the program's name.
        let fields: Vec<_> = stat.rsplit_once(") ")?.1.split(' ').collect();
        let ticks = fields[11].parse::<f64>().ok()? + fields[12].parse::<f64>().ok()?;
        Some(Self {
            // The agent is named k6 too, but is in another directory.
            is_agent: program != Path::new("/usr/bin/k6"),
            cpu_seconds: ticks / TICKS_PER_SECOND,
            megabytes: kilobytes / 1e3,
        })
    }
}
