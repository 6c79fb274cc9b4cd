//! Which runs of a history `--baseline-fail` compares with, and what its last line names.

use std::fs;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::{Local, Mode, Process, test_in_both_modes};

test_in_both_modes!(a_gain_that_has_lasted_cannot_be_undone);
test_in_both_modes!(an_outage_is_not_accepted);
test_in_both_modes!(a_missed_threshold_is_named_before_the_gate);
test_in_both_modes!(a_slower_scenario_is_named_once);
test_in_both_modes!(the_last_line_of_a_broken_pack_is_short_and_the_rest_is_above);
test_in_both_modes!(one_cold_build_does_not_blind_the_gate_of_a_small_test);
test_in_both_modes!(a_threshold_that_the_command_ignores_leaves_the_gate_on);

/// The script records its own times, so that a busy machine cannot move them.
const SCRIPT: &str = "import {check} from 'k6';
    import {Trend} from 'k6/metrics';
    const wait = new Trend('wait', true);
    export const options = {thresholds: {wait: ['p(95)<800']}};
    export default () => {
        check(0, {works: () => !__ENV.DOWN});
        for (let sample = 0; sample < 200; sample++) wait.add(Number(__ENV.WAIT));
    };";
/// The time of an iteration is up to this machine, so the gate allows more than that can vary.
const GATE: &str = "--baseline-fail 100000%";
const QUICK: &str = "WAIT=0.01";
const SLOW: &str = "WAIT=200";

struct Pipeline {
    local: Local,
    mode: Mode,
}

impl Pipeline {
    fn new(mode: Mode) -> Self {
        let local = Local::default();
        fs::write(local.directory.path().join("test.js"), SCRIPT).unwrap();
        Self { local, mode }
    }

    #[track_caller]
    fn build(&self, options: &str, code: i32) -> String {
        let options = self
            .mode
            .with(&format!("test.js --history history {options}"));
        self.local.start(&[], &options).ends_with(code)
    }

    /// Runs a build that passes, and stores it as that of each of these days, with enough CPU.
    fn store(&self, options: &str, days: &[u32]) {
        let options = self
            .mode
            .with(&format!("test.js --results stored {options}"));
        self.local.start(&[], &options).ends_with(0);
        let mut summary: Value = serde_json::from_str(&self.read("stored/summary.json")).unwrap();
        summary["tminus"]["shortOfCpu"] = false.into();
        let history = self.local.directory.path().join("history");
        fs::create_dir_all(&history).unwrap();
        for day in days {
            summary["tminus"]["startAt"] = format!("2020-01-{day:02}T02:00:00Z").into();
            fs::write(history.join(format!("{day}.json")), summary.to_string()).unwrap();
        }
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.local.directory.path().join(file)).unwrap()
    }
}

fn last_line(output: &str) -> &str {
    output.lines().last().unwrap()
}

fn a_gain_that_has_lasted_cannot_be_undone(mode: Mode) {
    let pipeline = Pipeline::new(mode);
    pipeline.store(SLOW, &[1, 2, 3, 4]);
    pipeline.store(QUICK, &[5, 6, 7]);
    let output = pipeline.build(&format!("{GATE} {SLOW}"), 99);
    assert!(last_line(&output).contains("of wait is worse than before"), "{output}");
    assert!(
        pipeline
            .read("out/report.html")
            .contains("After a lasting gain")
    );
}

fn an_outage_is_not_accepted(mode: Mode) {
    let pipeline = Pipeline::new(mode);
    pipeline.store(QUICK, &[1, 2, 3]);
    let output = pipeline.build(&format!("{GATE} {SLOW} DOWN=1 --accept"), 99);
    assert!(output.contains("--accept does not make this run the baseline"), "{output}");
    pipeline.build(&format!("{GATE} {SLOW}"), 99);
}

fn a_missed_threshold_is_named_before_the_gate(mode: Mode) {
    let pipeline = Pipeline::new(mode);
    pipeline.store(QUICK, &[1, 2, 3]);
    let output = pipeline.build(&format!("{GATE} WAIT=900"), 99);
    let threshold = last_line(&output).split("; ").next().unwrap();
    assert!(threshold.contains("<800") || threshold.contains("thresholds on"), "{output}");
    // A lack of CPU can take its room in the last line.
    assert!(output.contains("is worse than before"), "{output}");
    let page = pipeline.read("history/history.html");
    assert!(page.contains(">last build failed<"), "{page}");
}

fn one_cold_build_does_not_blind_the_gate_of_a_small_test(mode: Mode) {
    let script = "import {Trend} from 'k6/metrics';
        const wait = new Trend('wait', true);
        export const options = {summaryTrendStats: ['med', 'p(95)', 'max', 'count']};
        export default () => {
            for (let sample = 0; sample < 100; sample++) wait.add(sample < 90 ? 0.01 : Number(__ENV.WAIT));
        };";
    let pipeline = Pipeline::new(mode);
    fs::write(pipeline.local.directory.path().join("test.js"), script).unwrap();
    pipeline.store(SLOW, &[1]);
    pipeline.store(QUICK, &[2, 3]);
    let output = pipeline.build(&format!("{GATE} {SLOW}"), 99);
    assert!(last_line(&output).contains("p(95) of wait is worse than before"), "{output}");
}

fn a_threshold_that_the_command_ignores_leaves_the_gate_on(mode: Mode) {
    let pipeline = Pipeline::new(mode);
    let build = |options: &str, ending: &str, code| {
        let options = mode.with(&format!("--history history {GATE} {options}"));
        let mut command = pipeline.local.command(&[], &options);
        command
            .args(["--", "sh", "-c", "k6 run test.js || $ENDING"])
            .env("ENDING", ending);
        Process::start(&mut command).ends_with(code)
    };
    // Each of these misses the threshold.
    let [usual, slower, slowest] = ["WAIT=1e3", "WAIT=1e7", "WAIT=1e11"];
    build("WAIT=800", "false", 1);
    build(usual, "true", 0);
    let failed = build(slower, "true", 99);
    assert!(last_line(&failed).contains("of wait is worse than before"), "{failed}");
    assert!(last_line(&failed).contains("the command exited with 0, but test 1"), "{failed}");

    // A build that fails accepts nothing.
    build(&format!("{slower} --accept"), "false", 1);
    build(slower, "true", 99);
    let accepted = build(&format!("{slower} --accept"), "true", 0);
    assert!(
        last_line(&accepted).contains("--accept makes this the new normal"),
        "{accepted}"
    );
    build(slower, "true", 0);
    build(slowest, "true", 99);
    let page = pipeline.read("history/history.html");
    assert_eq!(page.matches(">accepted</td>").count(), 1, "{page}");
}

#[test]
fn only_a_call_with_a_gate_reads_tminus_accept() {
    let pipeline = Pipeline::new(Mode::Measuring);
    pipeline.store(&format!("{QUICK} TMINUS_ACCEPT=true"), &[1, 2]);
    pipeline.store(&format!("{QUICK} TMINUS_ACCEPT=null"), &[3]);
    let build =
        |word: &str, code| pipeline.build(&format!("{GATE} {SLOW} TMINUS_ACCEPT={word}"), code);
    for word in ["null", "$(accept)"] {
        let refusal = build(word, 64);
        assert!(refusal.contains(&format!("TMINUS_ACCEPT is \"{word}\"")), "{refusal}");
    }
    build("No", 99);
    build("YES", 0);
}

/// `--start-only` knows the only request of `pay` only if that has a threshold too.
const PACK: &str = "import http from 'k6/http';
    const test = (vus, path) => ({executor: 'per-vu-iterations', vus, env: {WHERE: path}});
    export const options = {
        scenarios: {browse: test(5, 'browse'), pay: test(6, __ENV.PAY)},
        thresholds: {'http_req_duration{scenario:pay}': ['p(95)<60000'], [`http_req_duration{${__ENV.TAG}}`]: ['p(95)<60000']},
    };
    export default () => {
        http.get(`${__ENV.TARGET}/${__ENV.WHERE}`, {tags: {name: __ENV.WHERE == 'browse' ? 'shelf' : 'till'}});
    };";

fn a_slower_scenario_is_named_once(mode: Mode) {
    let local = Local::with_latency(|path| {
        Duration::from_millis(if path.contains("slow") { 4000 } else { 100 })
    });
    fs::write(local.directory.path().join("test.js"), PACK).unwrap();
    let pipeline = Pipeline { local, mode };
    let tag = mode.choose("TAG=scenario:browse", "TAG=name:till");
    pipeline.store(&format!("{tag} PAY=quick"), &[1, 2, 3]);
    let output = pipeline.build(&format!("{tag} PAY=slow --baseline-fail 100%"), 99);

    let (_before, comparison) = output.split_once("COMPARED WITH EARLIER RUNS").unwrap();
    let (table, _after) = comparison.split_once("\n\n").unwrap();
    assert!(table.contains("{scenario:pay} med") && !table.contains("till"), "{output}");
    let line = last_line(&output);
    assert!(
        line.contains("pay's ") && !line.contains('{') && !line.contains("iteration_duration"),
        "{output}"
    );
    let page = pipeline.read("history/history.html");
    assert!(page.contains(">pay median<"), "{page}");
    assert!(!page.contains("median of GET till"), "{page}");
    assert!(pipeline.read("out/junit.xml").contains("till"));
}

/// Each scenario records its own time as that of a request.
const BROKEN_PACK: &str = "import {check} from 'k6';
    import {Trend} from 'k6/metrics';
    const time = new Trend('http_req_duration', true);
    const names = ['browse', 'pay', 'search'];
    export const options = {
        scenarios: Object.fromEntries(names.map((name) => [name, {executor: 'per-vu-iterations', vus: 4}])),
        thresholds: Object.fromEntries([...names, 'renamed'].map((name) => [`http_req_duration{scenario:${name}}`, ['p(95)<800']])),
    };
    export default () => {
        for (let sample = 0; sample < 100; sample++) time.add(Number(__ENV.WAIT));
        check(0, {'the order is paid': () => !__ENV.DOWN});
        if (__ENV.DOWN) throw Error('down');
    };";

fn the_last_line_of_a_broken_pack_is_short_and_the_rest_is_above(mode: Mode) {
    let pipeline = Pipeline::new(mode);
    let directory = pipeline.local.directory.path();
    fs::write(directory.join("test.js"), BROKEN_PACK).unwrap();
    fs::write(directory.join("nightly.sh"), "k6 run test.js; k6 run test.js").unwrap();
    pipeline.store(QUICK, &[1, 2, 3]);
    let broken = mode.with(&format!("--history history {GATE} WAIT=900 DOWN=1"));
    // The command has a history of its own.
    for (test, of_gate) in
        [("test.js", "is worse than before"), ("-- sh nightly.sh", "judged nothing")]
    {
        let mut tminus = pipeline.local.start(&[], &format!("{broken} {test}"));
        tminus.ends_with(99);
        let output = tminus.exact_output();
        let line = last_line(&output);
        assert!(line.chars().count() <= 200 && !line.contains('{'), "{output}");
        assert!(line.contains("browse, pay, search"), "{output}");
        for finding in [of_gate, "threw an exception", "renamed has no samples"] {
            assert!(output.contains(finding), "{finding}: {output}");
        }
    }
}
