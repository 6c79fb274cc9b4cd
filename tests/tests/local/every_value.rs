//! Each value of a comparison counts, in both modes, so a gain never hides a loss.

use std::fs;
use std::process::Command;

use serde_json::Value;
use tminus_tests::{Local, Mode, Process, program, script, test_in_both_modes, until};

test_in_both_modes!(
    a_slower_order_is_a_loss_although_its_polls_are_quick,
    slower_handshakes_are_a_loss_beside_quicker_logins,
    refused_websockets_are_no_gain,
    slower_grpc_calls_are_a_loss_and_failing_ones_no_gain,
    a_test_of_a_suite_is_found_by_the_variable_that_tells_it_apart,
);

struct Shop {
    local: Local,
    mode: Mode,
    address: String,
    _server: Process,
}

impl Shop {
    fn new(mode: Mode) -> Self {
        let server = script("compared").join("server.py");
        let server = Process::start(Command::new("python3").arg(server));
        let port: u16 = until("the server's port", || server.output().trim().parse().ok());
        let address = format!("127.0.0.1:{port}");
        Self { local: Local::default(), mode, address, _server: server }
    }

    /// Runs a script against the unchanged target, or with its variable `CHANGED`.
    fn run(&self, name: &str, results: &str) {
        let change = if results == "usual" { "" } else { results };
        let options =
            format!("--runners 1 --results {results} SERVER={} CHANGED={change}", self.address);
        let path = script("compared").join(name);
        self.local
            .start(&[&path], &self.mode.with(&options))
            .ends_with(0);
    }

    /// The last line of the comparison of a changed target with the usual one.
    fn compare(&self, name: &str, change: &str) -> String {
        if !self.local.directory.path().join("usual").exists() {
            self.run(name, "usual");
        }
        self.run(name, change);
        let mut command = Command::new(program("tminus"));
        command
            .args(["compare", "usual", change, "--results", "compared"])
            .current_dir(&self.local.directory);
        let output = Process::start(&mut command).ends_with(0);
        output.trim_end().lines().last().unwrap().to_owned()
    }
}

fn a_slower_order_is_a_loss_although_its_polls_are_quick(mode: Mode) {
    let shop = Shop::new(mode);
    let line = shop.compare("polling.js", "changed");
    assert!(line.starts_with("! mixed: "), "{line}");
    let text = fs::read_to_string(shop.local.directory.path().join("compared/summary.json"));
    let result: Value = serde_json::from_str(&text.unwrap()).unwrap();
    let rows = result["tminus"]["baseline"].as_array().unwrap();
    for (metric, method, meaning) in
        [("iteration_duration", "med", "worse"), ("http_req_duration", "med", "better")]
    {
        let is_row = |row: &&Value| row["metric"] == metric && row["method"] == method;
        assert_eq!(rows.iter().find(is_row).unwrap()["meaning"], meaning, "{metric}: {rows:?}");
    }
}

fn slower_handshakes_are_a_loss_beside_quicker_logins(mode: Mode) {
    let line = Shop::new(mode).compare("logins.js", "changed");
    assert!(line.starts_with("! mixed: ") && line.contains(" rose from "), "{line}");
}

fn refused_websockets_are_no_gain(mode: Mode) {
    let line = Shop::new(mode).compare("refused-sockets.js", "changed");
    assert!(line.starts_with('!') && !line.contains("better"), "{line}");
    assert!(line.contains(mode.choose("failed WebSocket", "cannot see failures")), "{line}");
}

fn slower_grpc_calls_are_a_loss_and_failing_ones_no_gain(mode: Mode) {
    let shop = Shop::new(mode);
    let slower = shop.compare("grpc.js", "slower");
    assert!(slower.starts_with("! worse: "), "{slower}");
    let failing = shop.compare("grpc.js", "failing");
    let expected = mode.choose("! worse: rate of failed gRPC calls rose", "! no conclusion");
    assert!(failing.starts_with(expected), "{failing}");
}

fn a_test_of_a_suite_is_found_by_the_variable_that_tells_it_apart(mode: Mode) {
    let local = Local::default();
    let directory = local.directory.path();
    let api = "import { Trend } from 'k6/metrics';
        const answer = new Trend('answer_time', true);
        export default () => answer.add({ login: 5, search: 100, export: 900 }[__ENV.API]);";
    fs::write(directory.join("api.js"), api).unwrap();
    let suite = "for api in $APIS; do k6 run -e API=$api -e TOKEN=secret-of-$$ api.js; done";
    fs::write(directory.join("suite.sh"), suite).unwrap();
    for apis in ["search export", "login search export"] {
        let options = mode.with("--runners 1 --history history --results results");
        let mut command = local.command(&[], &options);
        command.env("APIS", apis).args(["--", "sh", "suite.sh"]);
        Process::start(&mut command).ends_with(0);
    }
    for (test, time_before) in [(1, None), (2, Some(100.0)), (3, Some(900.0))] {
        let text = fs::read_to_string(directory.join(format!("results/test-{test}/summary.json")));
        let result: Value = serde_json::from_str(&text.unwrap()).unwrap();
        let mut rows = result["tminus"]["baseline"].as_array().unwrap().iter();
        let row = rows.find(|row| row["metric"] == "answer_time");
        assert_eq!(row.and_then(|row| row["before"][1].as_f64()), time_before, "{result}");
        assert_eq!(
            result["tminus"]["tested"]["digests"]["-e TOKEN"]
                .as_str()
                .unwrap()
                .len(),
            3
        );
    }
}
