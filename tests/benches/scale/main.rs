//! What the figures over time of 100 and 1000 runners cost the API server and the scheduler. Here they are tasks of one
//! process: each tells what a real one has told, as often, by the code of the agent. `make bench` runs this in a cluster.
//! With the argument `clocks`, it measures only what it costs them to get their time from the API server.

mod clock;
mod clock_cost;

use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{env, fs};

use chrono::{DateTime, Utc};
use kube::Config;
use kube::config::{KubeConfigOptions, Kubeconfig};
use nix::unistd::Pid;
use protocol::store::{directory, kubernetes};
use protocol::{
    Phase, Published, RENEW_INTERVAL, Report, RunnerName, StageName, Start, Store,
    report_interval_during_load,
};
use serde_json::Value;
use tminus_tests::job::{kubeconfig, kubectl};
use tminus_tests::run::summary;
use tminus_tests::{Daemon, Job, Process, Target, k6, program, script, until};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::time;

/// Of steady.js.
const LOAD: Duration = Duration::from_secs(20);
/// How long an agent takes at most to tell that it has a start time, or has started.
const SPREAD_OVER: u64 = 2000;

fn main() {
    let reports = Arc::new(record());
    if !env::args().any(|argument| argument == "clocks") {
        print_cost_of_load(&reports);
    }
    clock_cost::print_table(&reports);
}

fn print_cost_of_load(reports: &Arc<Vec<Report>>) {
    let columns = [
        "runners",
        "requests/s",
        "API server, cores",
        "API server, MiB",
        "scheduler, cores",
        "scheduler, MiB",
        "oldest figures, s",
        "result after, s",
    ];
    println!("| {} |\n|{}", columns.join(" | "), "---|".repeat(columns.len()));
    for runners in [100, 1000] {
        let row = measure(runners, reports);
        println!("| {runners} | {} |", row.map(|figure| format!("{figure:.1}")).join(" | "));
    }
}

/// All that a real runner reports.
fn record() -> Vec<Report> {
    let directory = tempfile::tempdir().unwrap();
    let store = directory::Store::open(directory.path(), "one").unwrap();
    let place = ["--store", &format!("dir:{}", directory.path().display()), "--run", "one"];
    let target = Target::start("127.0.0.1:0", |_| Duration::from_millis(3)).unwrap();
    let mut agent = Command::new(program("tminus-agent"));
    agent
        .args(place)
        .args(["--runner", "a", "--ntp", "none", "--"])
        .arg(k6())
        .arg("run")
        .arg(script("steady.js"));
    agent
        .env("TARGET", target.url)
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let mut agent = Process::start(&mut agent);
    let mut scheduler = Command::new(program("tminus"));
    let mut scheduler =
        Process::start(
            scheduler
                .arg("start")
                .args(place)
                .args(["--wait", "--runners", "1"]),
        );
    let mut reports: Vec<Report> = Vec::new();
    until("the last report", || {
        let new = store.try_reports(&StageName::main()).ok()?.pop()?;
        if reports.last() != Some(&new) {
            reports.push(new);
        }
        reports
            .last()
            .filter(|report| report.phase == Phase::Finished)
            .map(drop)
    });
    agent.ends_with(0);
    scheduler.ends_with(0);
    reports
}

/// A Job, and the names of its pods. The pods are there for their names alone: no node takes them.
fn job_without_nodes(name: &str, runners: usize) -> (Job, Vec<String>) {
    let job = Job::new(name, 1)
        .without_warm_up()
        .with("parallelism: 6", &format!("parallelism: {runners}"))
        .with("completions: 6", &format!("completions: {runners}"))
        .with(
            "restartPolicy: Never",
            "restartPolicy: Never\n      nodeSelector: {nowhere: 'true'}",
        );
    // A thousand runners need more Leases.
    kubectl(&["-n", name, "delete", "resourcequota", "tminus"]);
    job.create();
    let pods = until("all pods", || Some(job.pods()).filter(|pods| pods.len() == runners));
    (job, pods)
}

/// How an agent of this Job reaches the API server.
fn agent_config(job: &Job, runtime: &Runtime) -> Config {
    let access = kubeconfig(&job.name, "tminus-agent");
    let access = Kubeconfig::read_from(access.path()).unwrap();
    let options = KubeConfigOptions::default();
    let mut config = runtime
        .block_on(Config::from_custom_kubeconfig(access, &options))
        .unwrap();
    config.default_namespace.clone_from(&job.name);
    config
}

/// Waits until tminus has printed it.
fn start_time(scheduler: &Process) -> DateTime<Utc> {
    until("the start time", || {
        let output = scheduler.output();
        let (_before, rest) = output.split_once("starts at ")?;
        rest.split(' ').next()?.parse().ok()
    })
}

fn measure(runners: usize, reports: &Arc<Vec<Report>>) -> [f64; 7] {
    let name = format!("scale-{runners}");
    let (job, pods) = job_without_nodes(&name, runners);
    let run = job.get(&["job", &name, "-o", "jsonpath={.metadata.uid}"]);
    let results = format!("/run/{name}");
    let mut scheduler = job.scheduler(&[
        "start",
        "--wait",
        "--output",
        "json",
        "--lead",
        "10s",
        "--results",
        &results,
    ]);

    let runtime = Runtime::new().unwrap();
    let config = agent_config(&job, &runtime);
    for (number, pod) in pods.into_iter().enumerate() {
        // Each has connections of its own.
        let client = runtime
            .block_on(async { kubernetes::client(config.clone()) })
            .unwrap();
        let store = Store::Kubernetes(Box::new(kubernetes::Store::new(client, &run, None)));
        let pause = Duration::from_millis(number as u64 * 997 % SPREAD_OVER);
        runtime.spawn(replay(store, RunnerName::new(pod), reports.clone(), pause));
    }

    let start_at = start_time(&scheduler);
    until("the start", || (Utc::now() > start_at + LOAD / 4).then_some(()));
    let server = Daemon("kube-apiserver").id();
    let look = || {
        (
            metric("apiserver_request_total"),
            processor_time(server),
            processor_time(scheduler.id()),
        )
    };
    let (before, began) = (look(), Instant::now());
    sleep(LOAD / 2);
    let (after, seconds) = (look(), began.elapsed().as_secs_f64());
    let oldest = oldest(&job.get(&["leases", "-o", "json"]), runners);
    let memories = [memory(server), memory(scheduler.id())];

    let output = scheduler.ends_with(0);
    let ended = Utc::now();
    let result = &summary(&output)["tminus"];
    assert_eq!(result["runners"].as_array().map(Vec::len), Some(runners));
    [
        (after.0 - before.0) / seconds,
        (after.1 - before.1) / seconds,
        memories[0],
        (after.2 - before.2) / seconds,
        memories[1],
        oldest,
        (ended - start_at).as_seconds_f64() - LOAD.as_secs_f64(),
    ]
}

/// Reports what a runner has reported, at the same moments of the load.
async fn replay(store: Store, runner: RunnerName, reports: Arc<Vec<Report>>, pause: Duration) {
    let (sender, mut published) = watch::channel(Published::default());
    let followed = store.clone();
    tokio::spawn(async move { followed.follow(&StageName::main(), &sender).await });
    loop {
        let plan = published.borrow_and_update().plan.clone();
        let runs_for = plan
            .as_ref()
            .map(|plan| (Utc::now() - plan.start_at).as_seconds_f64());
        let is_over = runs_for.is_some_and(|seconds| seconds > LOAD.as_secs_f64());
        let is_due = |report: &&Report| match (report.clock.written_at.zip(report.start), runs_for)
        {
            _ if is_over => true,
            (Some((written_at, start)), Some(seconds)) => {
                (written_at - start.at).as_seconds_f64() < seconds
            }
            _ => report.phase <= if plan.is_some() { Phase::Armed } else { Phase::Ready },
        };
        let due = reports.iter().rfind(is_due).unwrap();
        let start = due.start.zip(plan.as_ref());
        let mut report = Report {
            runner: runner.clone(),
            start: start.map(|(_, plan)| Start { at: plan.start_at, ..Start::default() }),
            ..due.clone()
        };
        report.clock.written_at = Some(Utc::now());
        // As in the shipped Job. Otherwise `tminus` would wait for the end of containers that never ran.
        report.process.is_main_process = true;
        if store.publish_report(&report).await.is_err() {
            // Like an agent, try again within 2 s.
            time::sleep(pause).await;
            continue;
        }
        if report.phase == Phase::Finished {
            return;
        }
        // A runner reports at once when it starts and when its load ends.
        let events = plan
            .iter()
            .flat_map(|plan| [plan.start_at, plan.start_at + LOAD]);
        let next = events
            .filter_map(|at| (at - Utc::now()).to_std().ok())
            .min();
        let renew_after = plan
            .as_ref()
            .map_or(RENEW_INTERVAL, report_interval_during_load);
        tokio::select! {
            _ = published.changed() => {}
            () = time::sleep(next.map_or(renew_after, |next| next.min(renew_after))) => {}
        }
        let load_ends = published
            .borrow()
            .plan
            .as_ref()
            .map(|plan| plan.start_at + LOAD);
        if load_ends.is_some_and(|at| at > Utc::now()) {
            time::sleep(pause).await;
        }
    }
}

/// The age of the oldest report, in seconds.
fn oldest(leases: &str, runners: usize) -> f64 {
    let leases: Value = serde_json::from_str(leases).unwrap();
    let leases = leases["items"].as_array().into_iter().flatten();
    let reports =
        leases.filter_map(|lease| lease["metadata"]["annotations"]["tminus/report"].as_str());
    let reports = reports.map(|report| serde_json::from_str::<Report>(report).unwrap());
    let ages: Vec<_> = reports
        .filter_map(|it| Some((Utc::now() - it.clock.written_at?).as_seconds_f64()))
        .collect();
    assert_eq!(ages.len(), runners);
    ages.into_iter().fold(0.0, f64::max)
}

/// The sum of one of the API server's own figures.
fn metric(name: &str) -> f64 {
    let metrics = kubectl(&["get", "--raw", "/metrics"]);
    let totals = metrics.lines().filter(|line| line.starts_with(name));
    totals
        .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        .sum()
}

/// What a process has used so far, in seconds.
fn processor_time(process: Pid) -> f64 {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
    let (_, fields) = stat.rsplit_once(')').unwrap();
    let ticks = fields
        .split_whitespace()
        .skip(11)
        .take(2)
        .filter_map(|ticks| ticks.parse::<f64>().ok());
    ticks.sum::<f64>() / 100.0
}

/// In MiB.
fn memory(process: Pid) -> f64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kilobytes: f64 = resident
        .and_then(|it| it.trim().split(' ').next()?.parse().ok())
        .unwrap();
    kilobytes / 1024.0
}
