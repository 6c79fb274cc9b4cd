//! Many runners reach the real NTPsec from one address. `make test-ntp` gives each of these tests a fresh server.

use std::net::UdpSocket;
use std::process::Command;
use std::time::Duration;

use tminus_tests::{Local, Process, k6, program, script, until};

fn wait_until_server_knows_the_time() {
    // Another address has a limit of its own.
    let mut addresses = (2..=254).cycle();
    until("NTPsec", || {
        let socket = UdpSocket::bind((format!("127.0.0.{}", addresses.next()?), 0)).ok()?;
        socket
            .set_read_timeout(Some(Duration::from_millis(100)))
            .ok()?;
        let mut packet = [0; 48];
        packet[0] = 0b00_100_011;
        socket.send_to(&packet, "127.0.0.1:123").ok()?;
        socket.recv(&mut packet).ok()?;
        let stratum = packet[1];
        (1..16).contains(&stratum).then_some(())
    });
}

/// Returns the output of `tminus`, and how many runners had to wait for the server.
fn start(runners: usize, max_clock_error: &str) -> (String, usize) {
    wait_until_server_knows_the_time();
    let local = Local::default();
    let start = |name: &str, words: String| {
        let mut command = Command::new(program(name));
        command
            .args(words.split(' '))
            .current_dir(&local.directory)
            .envs([("TMINUS_STORE", "dir:."), ("TMINUS_RUN", "a"), ("TARGET", &local.target.url)]);
        command
    };
    let mut agents = Vec::new();
    for number in 0..runners {
        let mut agent =
            start("tminus-agent", format!("--runner r{number} --ntp 127.0.0.1 --spin 0s --"));
        agent
            .arg(k6())
            .arg("run")
            .arg(script("three-requests.js"))
            .env("TMINUS_MAX_CLOCK_ERROR", max_clock_error)
            .env("TMINUS_LOG", "tminus_agent=debug");
        agents.push(Process::start(&mut agent));
    }
    let mut tminus = Process::start(&mut start(
        "tminus",
        format!("start --runners {runners} --wait --start-only --late-tolerance 20s"),
    ));
    tminus.wait_however_long_it_takes();
    let output = tminus.ends_with(0);
    println!("{output}");
    assert_eq!(local.target.all_requests().len(), 3 * runners);
    assert!(output.contains("with clock error"), "{output}");
    (
        output,
        agents
            .iter()
            .filter(|agent| agent.output().contains("not ready: clock: no NTP"))
            .count(),
    )
}

#[test]
#[ignore = "make test-ntp runs it"]
fn fifteen_runners_start_without_delay() {
    let (output, delayed) = start(15, "50ms");
    assert_eq!(delayed, 0, "{output}");
}

#[test]
#[ignore = "make test-ntp runs it"]
fn forty_runners_take_turns_and_say_why() {
    // The first runners wait minutes for the last, and the server may refuse each renewal. Their possible drift would
    // pass the usual 50 ms after 100 s, and they would rightly refuse to start.
    let (output, delayed) = start(40, "500ms");
    assert!(delayed > 0 && output.contains("limits the rate of requests"), "{output}");
}
