//! How far apart six pods start: by tminus, by its last release, and by a loop of `kubectl exec … k6 resume`, which is
//! what one does without it. `make bench` runs this on a real cluster. With the argument `clocks`, it measures only
//! the starts without NTP.

mod picture;

use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::thread::{self, available_parallelism};
use std::time::{Duration, Instant};
use std::{env, fs};

use chrono::{DateTime, Utc};
use tminus_tests::job::{apply, kubectl};
use tminus_tests::node::spread_over;
use tminus_tests::run::summary;
use tminus_tests::{Job, Node, Process, Run, number, program, project, script, until};

const NTP_SERVER: &str = "10.89.0.1";
const PODS: usize = 6;
const ROUNDS: usize = 10;
/// tminus starts this often in each round, so that a rare late start shows.
const STARTS_IN_ROUND: usize = 3;
/// `docs/first-requests.svg` is a copy of this file.
const PICTURE: &str = "target/first-requests.svg";

/// How long after the earliest pod's first request each pod's arrived, in order.
type Delays = Vec<Duration>;

fn main() {
    if !env::args().any(|argument| argument == "clocks") {
        measure_with_ntp();
    }
    measure_without_ntp();
}

fn measure_with_ntp() {
    let released = project().join(env::var_os("TMINUS_LAST_RELEASE").expect("run `make bench`"));
    let today = program("tminus-agent").with_file_name("");
    // Unlike the pods of tests, these have the node to themselves. `tminus run` creates its own Job in this namespace.
    let tminus = Job::new("tminus", 2);
    // This needs k6 v1, because v2 has no `k6 resume`.
    let plain = Job::new("plain", 2)
        .without_warm_up()
        .with("cpu: 10m", "cpu: 250m")
        .with("image: tminus-k6:1", "image: grafana/k6:2.2.0")
        .with("[run,", "[run, --paused, --address, '0.0.0.0:6565',")
        // The script names the runner in what it asks for.
        .with("name: TMINUS_RUN ", "name: TMINUS_RUNNER ")
        .with("metadata.labels['batch.kubernetes.io/controller-uid']", "metadata.name");

    let mut by_today = Vec::new();
    let mut by_release = Vec::new();
    let mut by_loop = Vec::new();
    let mut by_parallel_loop = Vec::new();
    for round in 1..=ROUNDS {
        eprintln!("round {round} of {ROUNDS}");
        for _ in 0..STARTS_IN_ROUND {
            by_today.push(delays(&tminus, || run_with(&today, &tminus, NTP_SERVER, &[])));
            by_release.push(delays(&tminus, || run_with(&released, &tminus, NTP_SERVER, &[])));
        }
        by_loop.push(delays(&plain, || resume_one_by_one(&plain)));
        by_parallel_loop.push(delays(&plain, || resume_in_parallel(&plain)));
    }

    let cores = available_parallelism().map_or(1, usize::from);
    println!(
        "From the first to the last of {PODS} pods' first requests, with 2 VUs each, on one node with {cores} cores"
    );
    println!("{:36} {:>8} {:>8} {:>8}", "ms", "median", "least", "most");
    print_row("tminus", spreads(&by_today));
    print_row("its last release", spreads(&by_release));
    print_row("loop of kubectl exec … k6 resume", spreads(&by_loop));
    print_row("the same loop in parallel", spreads(&by_parallel_loop));
    draw(&by_loop, &by_parallel_loop, &by_today);
    compare_large_tests();

    let nodes = [Node::add(2, 7.0), Node::add(3, -11.0)];
    let pod = spread_over(&nodes);
    let mut on_three_nodes = Vec::new();
    for _ in 0..ROUNDS {
        on_three_nodes
            .push(delays(&tminus, || run_with(&today, &tminus, NTP_SERVER, &["--pod", &pod])));
    }
    drop(nodes);
    println!("The same on three nodes that share these cores, with clocks off by 0, +7 and -11 s");
    print_row("tminus", spreads(&on_three_nodes));

    println!("From the start time to the first request of a single runner");
    println!("{:36} {:>8} {:>8} {:>8}", "ms", "median", "least", "most");
    for vus in ["1", "10", "100"] {
        let after_start_time = (0..ROUNDS).map(|_| delay_of_first_request(vus));
        print_row(&format!("{vus} VUs"), after_start_time.collect());
    }
}

/// The runners get their common time from the API server.
fn measure_without_ntp() {
    let today = program("tminus-agent").with_file_name("");
    let job = Job::new("without-ntp", 2);
    println!("The first requests of {PODS} pods on three nodes, with --ntp api-server");
    println!("{:36} {:>8} {:>8} {:>8}", "ms", "median", "least", "most");
    for (ahead, behind) in [(0.35, -0.45), (7.0, -11.0)] {
        let nodes = [Node::add(2, ahead), Node::add(3, behind)];
        let pod = spread_over(&nodes);
        let start = || run_with(&today, &job, "api-server", &["--pod", &pod]);
        let starts: Vec<_> = (0..ROUNDS).map(|_| delays(&job, start)).collect();
        print_row(&format!("clocks off by 0, {ahead:+} and {behind} s"), spreads(&starts));
    }

    let mut waits = [("none", Vec::new()), ("api-server", Vec::new())];
    for _ in 0..ROUNDS {
        for (ntp, waits) in &mut waits {
            let began = Instant::now();
            run_with(&today, &job, ntp, &[]);
            waits.push(first_requests(&job, PODS)[0] - began);
            job.delete();
        }
    }
    let [(_, without), (_, with)] = &waits;
    let delays = with
        .iter()
        .zip(without)
        .map(|(with, without)| with.saturating_sub(*without))
        .collect();
    println!("From the command to the first request, on one node with a right clock");
    for (ntp, waits) in waits {
        print_row(&format!("--ntp {ntp}"), waits);
    }
    print_row("  later than with none, in each round", delays);
}

/// The shipped Job with 1,000 VUs in each of two pods, so that each pod can have a core.
fn compare_large_tests() {
    let with_links = |job: Job| job.with("enableServiceLinks: false", "enableServiceLinks: true");
    let mut rows = [
        ("no Services", with_links(large_job("no-services", 0))),
        ("50 Services", with_links(large_job("services", 50))),
        ("the same, enableServiceLinks: false", large_job("no-links", 50)),
    ]
    .map(|(name, job)| (name, job, Vec::new(), Vec::new()));
    for _ in 0..ROUNDS {
        for (_name, job, spreads, delays) in &mut rows {
            job.create();
            let output = job
                .scheduler(&[
                    "start",
                    "--wait",
                    "--start-only",
                    "--no-interleave",
                    "--output",
                    "json",
                ])
                .ends_with(0);
            let first_requests = range_of(&first_requests(job, 2));
            spreads.push(first_requests.end - first_requests.start);
            delays.push(first_requests.end - start_time(&output));
            job.delete();
        }
    }
    println!("Two pods with 1,000 VUs each, and --start-only");
    for (name, _job, spreads, delays) in rows {
        println!("{name}");
        print_row("  first requests apart", spreads);
        print_row("  the later one after the start time", delays);
    }
}

fn large_job(name: &str, services: usize) -> Job {
    let job = Job::new(name, 2)
        .without_warm_up()
        .with(": 6\n", ": 2\n")
        .with("cpu: 10m", "cpu: 250m")
        .with(r#"LOAD, value: "1""#, r#"VUS, value: "1000""#)
        .with_script("many-vus.js");
    kubectl(&["-n", name, "delete", "resourcequotas", "--all"]);
    for number in 0..services {
        let metadata = format!("{{name: shop-{number}, namespace: {name}}}");
        apply(&format!(
            "apiVersion: v1\nkind: Service\nmetadata: {metadata}\nspec: {{ports: [{{port: 80}}]}}"
        ));
    }
    job
}

/// The start time in a result, by the clock of the target.
fn start_time(output: &str) -> Instant {
    let start_at: DateTime<Utc> =
        serde_json::from_value(summary(output)["tminus"]["startAt"].take()).unwrap();
    Instant::now() - (Utc::now() - start_at).to_std().unwrap()
}

/// Without a cluster, so that nothing else needs the CPUs.
fn delay_of_first_request(vus: &str) -> Duration {
    let run = Run::default();
    let mut scheduler = run.start(&["--runners", "1", "--wait", "--output", "json"]);
    run.agent("a", &[&format!("K6_VUS={vus}")]).ends_with(0);
    let output = scheduler.ends_with(0);
    let milliseconds = number(&summary(&output)["tminus"]["runners"][0]["lateness"]);
    Duration::from_secs_f64(milliseconds / 1e3)
}

/// Runs a script without an arrival rate, with both programs from this directory.
fn run_with(programs: &Path, job: &Job, ntp: &str, options: &[&str]) {
    let mut command = Command::new(programs.join("tminus"));
    command
        .arg("run")
        .arg(script("load.js"))
        .args(["--name", &job.name, "-n", &job.name, "--runners", &PODS.to_string()])
        .args(["--ntp", ntp, "--requests", "cpu=250m"])
        // The cluster has only today's default image, and the last release may have another.
        .args(["--image", "grafana/k6:2.2.0"])
        .args(["-e", "DURATION=2s", "-e", &format!("TARGET={}", job.target.url)])
        .args(options)
        .env("TMINUS_AGENT", programs.join("tminus-agent"));
    Process::start(&mut command).ends_with(0);
}

/// Has the Job's pods started, and removes them, so that they do not disturb the next ones.
fn delays(job: &Job, start: impl FnOnce()) -> Delays {
    start();
    let first_requests = first_requests(job, PODS);
    job.delete();
    first_requests
        .iter()
        .map(|time| *time - first_requests[0])
        .collect()
}

fn spreads(starts: &[Delays]) -> Vec<Duration> {
    starts.iter().map(|delays| delays[PODS - 1]).collect()
}

/// The start whose spread [`print_row`] shows as the median.
fn median_start(starts: &[Delays]) -> &Delays {
    let mut sorted: Vec<_> = starts.iter().collect();
    sorted.sort_by_key(|delays| delays[PODS - 1]);
    sorted[sorted.len() / 2]
}

fn draw(by_loop: &[Delays], by_parallel_loop: &[Delays], by_tminus: &[Delays]) {
    let svg = picture::svg(&[
        picture::Start {
            method: "a loop of kubectl exec … k6 resume",
            colour: "#d1742b",
            delays: median_start(by_loop),
        },
        picture::Start {
            method: "the same commands in parallel",
            colour: "#a371f7",
            delays: median_start(by_parallel_loop),
        },
        picture::Start { method: "tminus", colour: "#2f81f7", delays: median_start(by_tminus) },
    ]);
    fs::write(project().join(PICTURE), svg).unwrap();
    println!("The median starts are drawn in {PICTURE}");
}

fn range_of(sorted: &[Instant]) -> Range<Instant> {
    sorted[0]..sorted[sorted.len() - 1]
}

/// Each pod's first request, the earliest first.
fn first_requests(job: &Job, pod_count: usize) -> Vec<Instant> {
    let mut first_requests = until("the load of all pods", || {
        let pods = job.pods().into_iter();
        let firsts = pods.filter_map(|pod| {
            let requests = job.target.requests(&format!("/load/{pod}"));
            requests.first().copied()
        });
        let firsts: Vec<_> = firsts.collect();
        (firsts.len() == pod_count).then_some(firsts)
    });
    first_requests.sort();
    first_requests
}

fn resume_one_by_one(job: &Job) {
    for pod in create_paused_pods(job) {
        k6_in_pod(job, &pod, "resume");
    }
}

fn resume_in_parallel(job: &Job) {
    thread::scope(|scope| {
        for pod in create_paused_pods(job) {
            scope.spawn(move || k6_in_pod(job, &pod, "resume"));
        }
    });
}

fn create_paused_pods(job: &Job) -> Vec<String> {
    job.create();
    until("six paused k6", || {
        let pods = job.pods();
        // It has built its VUs.
        let is_ready = |pod: &String| k6_in_pod(job, pod, "status").contains("status: 4");
        (pods.len() == PODS && pods.iter().all(is_ready)).then_some(pods)
    })
}

fn k6_in_pod(job: &Job, pod: &str, command: &str) -> String {
    let mut kubectl = Command::new("kubectl");
    kubectl.args(["-n", &job.name, "exec", pod, "--", "k6", command]);
    let output = kubectl.output().unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn print_row(name: &str, mut spreads: Vec<Duration>) {
    spreads.sort();
    let ms = |index: usize| spreads[index].as_secs_f64() * 1000.0;
    let (median, least, most) = (ms(spreads.len() / 2), ms(0), ms(spreads.len() - 1));
    println!("{name:36} {median:8.1} {least:8.1} {most:8.1}");
}
