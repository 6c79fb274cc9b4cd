//! How the time and the memory that `--history` needs grow with the history.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;
use std::{env, fs};

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::Value;
use tminus_tests::{Local, program, project};

const STORED_RUNS: i64 = 3000;
/// A run is compared with this many, and stores that comparison.
const EARLIER_RUNS: i64 = 10;

struct Figures {
    seconds: f64,
    megabytes: f64,
}

fn main() {
    let mut programs = vec![("this build", program("tminus"))];
    if let Some(directory) = env::var_os("TMINUS_LAST_RELEASE") {
        programs.push(("the last release", project().join(directory).join("tminus")));
    }
    println!("{STORED_RUNS} stored runs:\n");
    println!("| mode | thresholds | program | CPU time | peak memory |\n|---|---:|---|---:|---:|");
    for mode in ["default", "--start-only"] {
        for thresholds in [20, 200] {
            for (name, tminus) in &programs {
                let Figures { seconds, megabytes } = measure(tminus, mode, thresholds);
                println!(
                    "| {mode} | {thresholds} | {name} | {seconds:.1} s | {megabytes:.0} MiB |"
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

/// One build with a long history, in which each run was compared with those before it.
fn measure(tminus: &Path, mode: &str, thresholds: usize) -> Figures {
    let local = Local::default();
    let path = |name: &str| local.directory.path().join(name);
    fs::write(path("pack.js"), script(thresholds)).unwrap();
    build(tminus, &local, mode, "first");
    repeat_build(&files_in(&path("first")), &path("short"), EARLIER_RUNS);

    let earlier = files_in(&path("short"));
    build(tminus, &local, mode, "short");
    let mut compared = files_in(&path("short"));
    compared.retain(|file| !earlier.contains(file));
    repeat_build(&compared, &path("long"), STORED_RUNS);

    let figures = build(tminus, &local, mode, "long");
    let rows = fs::read_to_string(path("long/history.csv"))
        .unwrap()
        .lines()
        .count();
    assert_eq!(
        rows as i64,
        STORED_RUNS + 2,
        "the headings, the earlier builds, and the new one"
    );
    // The harness would check each of these files against the schema.
    fs::remove_dir_all(path("long")).unwrap();
    figures
}

fn files_in(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory)
        .unwrap()
        .map(|file| file.unwrap().path())
        .collect()
}

/// Stores the files of one build for each of this many earlier days.
fn repeat_build(files: &[PathBuf], history: &Path, days: i64) {
    fs::create_dir(history).unwrap();
    for file in files {
        let Ok(mut json) = serde_json::from_slice::<Value>(&fs::read(file).unwrap()) else {
            continue;
        };
        for day in 0..days {
            for pointer in ["/tminus/startAt", "/endedAt", "/runs/0/startAt"] {
                if let Some(time) = json.pointer_mut(pointer) {
                    let later: DateTime<Utc> = time.as_str().unwrap().parse().unwrap();
                    *time = (later - TimeDelta::days(1)).to_rfc3339().into();
                }
            }
            let name = format!("{day}-{}", file.file_name().unwrap().display());
            fs::write(history.join(name), serde_json::to_vec_pretty(&json).unwrap()).unwrap();
        }
    }
}

/// The time is the CPU time of `tminus` itself, without that of its runners, and without any waiting.
fn build(tminus: &Path, local: &Local, mode: &str, history: &str) -> Figures {
    let mut child = Command::new(tminus)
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
