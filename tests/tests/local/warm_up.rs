//! `--warm-up` and `--skip-first` keep a cold target's first seconds out of the verdict, and nothing else.

use std::fs;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::{Local, Process, Run, number, script};

use crate::stage_failures;

fn cold_target() -> Local {
    Local::with_latency(|path| match path.rsplit('/').next() {
        Some("slow") => Duration::from_secs(2),
        Some("hangs") => Duration::from_secs(50),
        _ => Duration::ZERO,
    })
}

fn metrics(local: &Local, file: &str) -> Value {
    let json = fs::read(local.directory.path().join(file)).unwrap();
    let mut result: Value = serde_json::from_slice(&json).unwrap();
    result["metrics"].take()
}

#[test]
fn only_a_target_that_stays_slow_fails() {
    let cases = [
        ("COLD_ITERATIONS=4 --runners 2", 99, "p(95) of http_req_duration"),
        (
            "COLD_ITERATIONS=4 --runners 2 --skip-first 3s",
            0,
            "judged without the first 3s",
        ),
        ("COLD_ITERATIONS=4 --skip-first 3s", 0, "1 of 1 threshold holds"),
        ("COLD_ITERATIONS=99 --skip-first 3s", 99, "p(95) of http_req_duration"),
        ("COLD_ITERATIONS=99 ABORTS=1 DURATION=2m --skip-first 1m", 99, "ended early"),
        ("DURATION=1s --skip-first 1m", 64, "its script ends after 1s"),
        ("COLD_ITERATIONS=99 --warm-up 25%,3s", 99, "p(95) of http_req_duration"),
        (
            "COLD_ITERATIONS=4 COLD=hangs --skip-first 3s --min-load 80%",
            0,
            "1 of 1 threshold holds",
        ),
    ];
    for some in cases.chunks(4) {
        let started = some.iter().map(|(options, ..)| {
            let local = cold_target();
            (local.start(&[&script("cold-target.js")], options), local)
        });
        for ((mut process, _local), (options, code, text)) in
            started.collect::<Vec<_>>().into_iter().zip(some)
        {
            let output = process.ends_with(*code);
            assert!(output.contains(text), "{options}: {output}");
        }
    }
}

#[test]
fn the_summary_of_a_single_runner_covers_only_the_judged_part() {
    let local = cold_target();
    let options = "COLD_ITERATIONS=4 --skip-first 3s -- --summary-export own.json";
    local
        .start(&[&script("cold-target.js")], options)
        .ends_with(0);
    let [own, merged] = ["own.json", "out/summary.json"].map(|file| metrics(&local, file));
    assert_eq!(own["http_reqs"]["count"], merged["http_reqs"]["count"]);
    assert_eq!(own["http_req_duration"]["thresholds"]["p(95)<1500"], false);
}

#[test]
fn a_rate_counts_both_the_requests_and_the_time_of_teardown() {
    // Each runner sends 8 requests a second, in the test and in its teardown() alike.
    for (runners, rate) in [(1, 8.0), (2, 16.0)] {
        let local = cold_target();
        let options = format!("CLEAN_UPS=16 --runners {runners} --skip-first 3s");
        local
            .start(&[&script("cold-target.js")], &options)
            .ends_with(0);
        let requests = &metrics(&local, "out/summary.json")["http_reqs"];
        assert!(number(&requests["count"]) > 2.0 * rate, "{requests}");
        assert!(number(&requests["rate"]) < 1.5 * rate, "{requests}");
    }
}

#[test]
fn failures_of_stages_end_as_in_a_cluster() {
    let local = Local::default();
    stage_failures::check_all("127.0.0.1", "", |index, arguments| {
        let directory = local.directory.path().join(index.to_string());
        fs::create_dir(&directory).unwrap();
        Process::start(
            local
                .command(&[], "")
                .args(arguments)
                .current_dir(directory),
        )
    });
}

#[test]
fn the_cut_turns_no_failure_into_a_pass() {
    let cases = [
        ("FAILS=smoke", 99, "it fails in the scenario smoke"),
        ("FAILS=setup", 99, "it fails in setup()"),
        ("FAILS=smoke CHECKS_LOAD=no", 99, "--skip-first left out all its samples"),
        ("FAILS=beginning", 0, "--skip-first left out all of smoke"),
    ];
    let started = cases.map(|(variables, ..)| {
        let local = Local::default();
        let options = format!("{variables} --runners 2 --split --skip-first 3s");
        (local.start(&[&script("early-failures.js")], &options), local)
    });
    for ((mut process, _local), (variables, code, text)) in started.into_iter().zip(cases) {
        let output = process.ends_with(code);
        assert!(output.contains(text), "{variables}: {output}");
    }
}

#[test]
fn a_cut_that_a_runner_would_not_make_is_refused_before_the_start() {
    let run = Run::default();
    let mut scheduler = run.start(&["--runners", "1", "--wait", "--skip-first", "1s"]);
    let _agent = run.agent("a", &["TMINUS_SKIP_FIRST=500ms"]);
    let output = scheduler.ends_with(64);
    assert!(
        output.contains("TMINUS_SKIP_FIRST is 500ms, but this test needs 1s"),
        "{output}"
    );
    assert!(!output.contains("starts at"), "{output}");
}

#[test]
fn a_warm_up_says_what_it_reaches_and_tags_its_samples_and_ends_quietly() {
    let local = Local::default();
    let scenario = "export const options = { stages: [{ duration: '1m', target: 40 }], vus: 8 };";
    let code = format!(
        "import {{ sleep }} from 'k6'; {scenario} export default () => sleep(60);
        export function setup() {{ if (__ENV.TMINUS_STAGE === 'main') throw new Error('enough'); }}"
    );
    fs::write(local.directory.path().join("ramp.js"), code).unwrap();
    let options = "ramp.js --runners 2 --warm-up 25%,3s -- --out json";
    let output = local.start(&[], options).ends_with(107);
    assert!(output.contains("at 2 of 10 VUs"), "{output}");
    assert!(!output.contains("interrupted"), "{output}");
    let log = fs::read_to_string(local.directory.path().join("out/warm-up/runner-1.log"));
    assert!(log.unwrap().contains(r#""tminus_stage":"warm-up""#));
}

#[test]
fn steps_after_k6_follow_only_the_main_test() {
    for (k6, code, steps) in [("k6 -q run a.js", 0, "main\n"), ("k6 run a.js | cat", 64, "")] {
        let local = Local::default();
        let file = |name| local.directory.path().join(name);
        let script = "export default () => {};";
        fs::write(file("a.js"), script).unwrap();
        let line = format!("{k6} && echo main >>steps-$TMINUS_INDEX");
        Process::start(local.command(&[], "--warm-up 50% -- sh -c").arg(line)).ends_with(code);
        assert_eq!(fs::read_to_string(file("steps-0")).unwrap_or_default(), steps, "{k6}");
    }
}

#[test]
fn a_script_in_each_runner_knows_its_stage() {
    let local = Local::default();
    let file = |name| local.directory.path().join(name);
    fs::write(file("a.js"), "export default () => {};").unwrap();
    fs::write(file("load.sh"), "k6 run a.js && echo $TMINUS_STAGE >>steps-$TMINUS_INDEX").unwrap();
    local.start(&[], "--warm-up 50% -- sh load.sh").ends_with(0);
    assert_eq!(fs::read_to_string(file("steps-0")).unwrap(), "warm-up\nmain\n");
}

#[test]
fn a_search_warms_up_once_and_the_warm_up_ends_on_time() {
    let local = cold_target();
    let options = "DURATION=3s --warm-up 50%,1s --find-limit --trials 2";
    local
        .start(&[&script("cold-target.js")], options)
        .ends_with(78);
    let warm_up = local.target.requests("/warm-up/slow");
    let main = local.target.requests("/main/quick");
    assert!((1..12).contains(&warm_up.len()), "{}", warm_up.len());
    assert!(warm_up.iter().max() < main.iter().min());
}

#[test]
fn a_warm_up_may_be_exactly_as_long_as_the_script() {
    let local = Local::default();
    let options = "--runners 2 --start-only --warm-up 100%,2s --no-interleave STARVED=none";
    local.start(&[&script("totals.js")], options).ends_with(0);
    assert!(!local.target.requests("/main/good").is_empty());
}
