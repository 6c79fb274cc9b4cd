//! Load tests while the API server is away, which no other test would survive.

use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::Signal;
use tminus_tests::{Daemon, Job};

fn job(name: &str, seconds: u32) -> Job {
    let job = Job::new(name, seconds).with("parallelism: 6", "parallelism: 2");
    let job = job.with("completions: 6", "completions: 2");
    job.create();
    job
}

#[test]
fn a_minute_without_the_api_server_costs_no_run() {
    let (waiting, armed, running) = (job("waiting", 5), job("armed", 60), job("running", 90));
    let start = |job: &Job, options: &[&str]| {
        job.scheduler(&[&["start", "--wait", "--stage", "warmup"], options].concat())
    };
    let mut schedulers = [
        start(&waiting, &["--runners", "3", "--min-runners", "2", "--wait-for-others", "70s"]),
        start(&armed, &["--lead", "30s"]),
        start(&running, &[]),
    ];
    // Until enough runners are there, none runs setup(), and none is ready.
    waiting.wait_for(2, "warmup", "starting");
    armed.wait_for(2, "warmup", "armed");
    running.wait_for(2, "warmup", "running");

    Daemon("kube-apiserver").signal(Signal::SIGKILL);
    sleep(Duration::from_mins(1));
    assert!(!armed.target.is_idle(), "who was armed has started");
    Daemon("kube-apiserver").start();

    for (scheduler, code) in schedulers.iter_mut().zip([78, 0, 0]) {
        let output = scheduler.ends_with(code);
        assert!(output.contains("2 of "), "{output}");
    }
    Daemon::restart_clients_of_api_server();
}
