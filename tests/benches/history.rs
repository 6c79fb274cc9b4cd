//! How the time and the memory that `--history` needs grow with the history.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::Value;
use tminus_tests::{Local, percentile, program};

const ROUNDS: usize = 3;

struct Figures {
    seconds: f64,
    megabytes: f64,
}

fn main() {
    println!(
        "| mode | thresholds | runs | added CPU time | peak memory of `tminus` |\n|---|---:|---:|---:|---:|"
    );
    for mode in ["default", "--start-only"] {
        for thresholds in [5, 50] {
            let local = Local::default();
            let directory = local.directory.path();
            fs::write(directory.join("pack.js"), script(thresholds)).unwrap();
            build(&local, mode, "first");
            let empty = measure(&local, mode, 0);
            for runs in [300, 3000] {
                let Figures { seconds, megabytes } = measure(&local, mode, runs);
                println!(
                    "| {mode} | {thresholds} | {runs} | {:.2} s | {megabytes:.0} MiB |",
                    seconds - empty.seconds
                );
            }
        }
    }
}

/// Each threshold has a request of its own.
fn script(thresholds: usize) -> String {
    format!(
        "import http from 'k6/http';
        const parts = Array.from({{length: {thresholds}}}, (_, part) => String(part));
        export const options = {{
            iterations: 2, thresholds: Object.fromEntries(parts.map((part) => [`http_req_duration{{part:${{part}}}}`, ['p(95)<60000']])),
        }};
        export default () => parts.forEach((part) => http.get(__ENV.TARGET, {{tags: {{part}}}}));"
    )
}

/// The median of several builds, each with a history of this many.
fn measure(local: &Local, mode: &str, runs: i64) -> Figures {
    let directory = local.directory.path();
    let mut seconds = Vec::new();
    let mut megabytes = Vec::new();
    for _round in 0..ROUNDS {
        let history = directory.join("history");
        repeat_build(&directory.join("first"), &history, runs);
        let figures = build(local, mode, "history");
        let rows = fs::read_to_string(history.join("history.csv"))
            .unwrap()
            .lines()
            .count();
        assert_eq!(rows as i64, runs + 2, "the headings, the earlier builds, and the new one");
        seconds.push(figures.seconds);
        megabytes.push(figures.megabytes);
        fs::remove_dir_all(history).unwrap();
    }
    Figures {
        seconds: percentile(&seconds, 50.0),
        megabytes: percentile(&megabytes, 50.0),
    }
}

/// Stores the only build of `first` for each of this many earlier days.
fn repeat_build(first: &Path, history: &Path, days: i64) {
    fs::create_dir(history).unwrap();
    for file in fs::read_dir(first).unwrap().flatten() {
        let Ok(mut json) = serde_json::from_slice::<Value>(&fs::read(file.path()).unwrap()) else {
            continue;
        };
        for day in 0..days {
            for pointer in ["/tminus/startAt", "/endedAt", "/runs/0/startAt"] {
                if let Some(time) = json.pointer_mut(pointer) {
                    let later: DateTime<Utc> = time.as_str().unwrap().parse().unwrap();
                    *time = (later - TimeDelta::days(1)).to_rfc3339().into();
                }
            }
            let name = format!("{day}-{}", file.file_name().display());
            fs::write(history.join(name), serde_json::to_vec_pretty(&json).unwrap()).unwrap();
        }
    }
}

/// The time is the CPU time of `tminus` itself, without that of its runners, and without any waiting.
fn build(local: &Local, mode: &str, history: &str) -> Figures {
    let mut child = Command::new(program("tminus"))
        .args([
            "local",
            "pack.js",
            "--runners",
            "2",
            "--dir",
            "out",
            "--late-tolerance",
            "1m",
            "--history",
            history,
        ])
        .args((mode != "default").then_some(mode))
        .env("TARGET", &local.target.url)
        .env("PATH", local.directory.path().join("bin"))
        .current_dir(&local.directory)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut figures = Figures { seconds: 0.0, megabytes: 0.0 };
    loop {
        let read = |name: &str| {
            fs::read_to_string(format!("/proc/{}/{name}", child.id())).unwrap_or_default()
        };
        let first_number = |text: &str| {
            text.split_whitespace()
                .next()
                .and_then(|word| word.parse::<f64>().ok())
        };
        if let Some(nanoseconds) = first_number(&read("schedstat")) {
            figures.seconds = nanoseconds / 1e9;
        }
        if let Some(kilobytes) = read("status")
            .split_once("VmHWM:")
            .and_then(|(_, rest)| first_number(rest))
        {
            figures.megabytes = kilobytes / 1024.0;
        }
        if let Some(status) = child.try_wait().unwrap() {
            assert!(status.success(), "{status}");
            return figures;
        }
        sleep(Duration::from_millis(5));
    }
}
