//! A run whose load is over, as far as its files tell. Nobody has made a load: the test has written all reports.

use std::fs;
use std::process::Command;

use protocol::measurements::{deflate, percentiles};
use protocol::{Format, VERSION};
use serde_json::{Value, json};
use tempfile::TempDir;
use tminus_tests::{Process, program};

const START_AT: &str = "2026-01-01T12:00:00Z";

pub struct ReportedRun {
    /// The directory that runners and scheduler share.
    pub directory: TempDir,
    runners: usize,
}

impl ReportedRun {
    /// A run that was started with so many runners.
    pub fn new(runners: usize) -> Self {
        let directory = tempfile::tempdir().unwrap();
        for name in ["reports", "published"] {
            fs::create_dir_all(directory.path().join("r").join(name)).unwrap();
        }
        let run = Self { directory, runners };
        let no_time = json!({"secs": 1, "nanos": 0});
        let plan = json!({
            "version": VERSION, "format": Format::CURRENT, "startAt": START_AT, "runners": runners, "late": "refuse",
            "lateTolerance": no_time, "schedulerJudgesThresholds": true, "wrongClocks": [], "summarizes": "a",
        });
        run.write_file("published/main", &plan);
        run
    }

    pub fn write(&self, name: &str, mut report: Value) {
        report["runner"] = json!(name);
        self.write_file(&format!("reports/main.{name}"), &report);
    }

    /// Writes what handleSummary() has returned to the runner `a`, whose report says so.
    pub fn write_summary(&self, mut report: Value, summary: &Value) {
        report["awaitsFigures"] = json!(true);
        report["summaryParts"] = json!(1);
        self.write("a", report);
        let packed = deflate(summary.to_string().as_bytes()).unwrap();
        fs::write(self.directory.path().join("r/summary.main.a.0"), packed).unwrap();
    }

    fn write_file(&self, path: &str, content: &Value) {
        let path = self.directory.path().join("r").join(path);
        fs::write(path, content.to_string()).unwrap();
    }

    /// Has the scheduler show the result.
    pub fn result(&self, options: &[&str]) -> Process {
        let runners = self.runners.to_string();
        self.scheduler(&[&["start", "--wait", "--runners", &runners], options].concat())
    }

    pub fn status(&self) -> Process {
        self.scheduler(&["status"])
    }

    fn scheduler(&self, options: &[&str]) -> Process {
        let mut command = Command::new(program("tminus"));
        let store = format!("dir:{}", self.directory.path().display());
        command
            .args(options)
            .args(["--run", "r", "--store", &store]);
        Process::start(&mut command)
    }
}

/// The last report of a runner that has ended with this code. `result`: what it has measured.
pub fn runner(exit_code: u8, result: &Value) -> Value {
    json!({
        "version": VERSION, "format": Format::CURRENT, "stage": "main", "phase": "finished", "writtenAt": "2026-01-01T12:00:10Z",
        "start": {"at": START_AT, "clockError": {"secs": 0, "nanos": 0}},
        "exitCode": exit_code, "requests": 0, "failedRequests": 0,
        "result": deflate(result.to_string().as_bytes()).unwrap(),
    })
}

/// What a runner has measured that made so many requests, each of which took so many milliseconds. Its only threshold
/// wants less than 100 ms.
pub fn measured(requests: u32, milliseconds: f64) -> Value {
    let distribution = vec![milliseconds; percentiles().count() + 2];
    json!({
        "metrics": {
            "http_reqs": {"count": requests, "rate": f64::from(requests) / 10.0},
            "http_req_duration": {
                "count": requests, "avg": milliseconds, "min": milliseconds, "med": milliseconds, "max": milliseconds,
                "distribution": distribution, "thresholds": {"p(95)<100": milliseconds >= 100.0},
            },
        },
        "root_group": {"checks": {}},
        "scenarios": {"default": {"end": 10, "requests": requests}},
        "units": {"http_req_duration": "time"},
        "threw": 0,
    })
}
