//! A test whose load varies gets a result for each load.

use std::fs;

use serde_json::{Value, json};
use tminus_tests::{Local, Process, number, script};

/// Returns when the first step begins.
fn check_steps(options: &str) -> f64 {
    let local = Local::default();
    // The threshold holds over the whole test.
    let log = local
        .start(&[&script("two-steps.js")], options)
        .ends_with(0);
    let read = |file| fs::read_to_string(local.directory.path().join("out").join(file)).unwrap();
    for text in [log, read("summary.md"), read("report.html")] {
        assert!(text.contains("0.7 held at 20 iter./s, and was missed at 40."), "{text}");
        assert!(text.contains("only the 20 most frequent names"), "{text}");
    }
    for expected in ["planned: 40", "95th percentile by request"] {
        assert!(read("report.html").contains(expected), "{expected}");
    }
    let summary: Value = serde_json::from_str(&read("summary.json")).unwrap();
    let steps = &summary["tminus"]["steps"];
    assert_eq!(steps[1]["rate"], json!([40.0, 40.0]), "{steps}");
    assert_eq!([&steps[0]["holds"], &steps[1]["holds"]], [true, false], "{steps}");
    assert_eq!(steps[1]["missed"], json!(["errors rate<0.7"]), "{steps}");
    number(&steps[0]["from"])
}

#[test]
fn the_shares_of_a_split_load_add_up_to_the_scripts_steps() {
    assert_eq!(check_steps("--runners 2 --split"), 0.0);
}

#[test]
fn the_steps_of_a_single_runner_begin_after_its_setup() {
    assert!(check_steps("--runners 1") >= 1.0);
}

#[test]
fn the_limit_of_an_aborted_ramp_excuses_no_failure_in_teardown() {
    for (variable, code, says) in [
        ("", 0, "passed at its limit"),
        ("LOST=1", 99, "--pass-at-limit does not excuse stored rate==1"),
    ] {
        let local = Local::default();
        let output = local
            .start(
                &[&script("loses-orders-under-stress.js")],
                &format!("--pass-at-limit {variable}"),
            )
            .ends_with(code);
        assert!(output.contains(says), "{output}");
    }
}

#[test]
fn the_start_or_end_of_a_test_in_a_pack_says_nothing_about_capacity() {
    let script = "import http from 'k6/http';
        const test = (exec, duration) => ({ executor: 'constant-arrival-rate', exec, rate: 10, duration, preAllocatedVUs: 20 });
        export const options = {
            scenarios: { browse: test('browse', '8s'), pay: { ...test('pay', '4s'), startTime: __ENV.PAY_AT } },
            thresholds: { http_req_failed: ['rate<0.01'] },
        };
        export const browse = () => http.get(`${__ENV.TARGET}/load`);
        export const pay = () => http.get(`${__ENV.TARGET}/refused/pay`);";
    for start in ["0s", "4s"] {
        let local = Local::default();
        fs::write(local.directory.path().join("a.js"), script).unwrap();
        for comparison in ["--results before", "--baseline before"] {
            let options = format!("a.js --runners 2 --pass-at-limit {comparison} PAY_AT={start}");
            let log = local.start(&[], &options).ends_with(99);
            for claim in [" held", "missed at", "highest load"] {
                assert!(!log.contains(claim), "{log}");
            }
        }
    }
}

#[test]
fn a_stress_test_keeps_its_steps_beside_scenarios_with_other_functions() {
    let script = "import exec from 'k6/execution';
        import { Rate } from 'k6/metrics';
        const fast = new Rate('fast');
        const rate = (exec, rate, startTime, duration) => ({ executor: 'constant-arrival-rate', exec, rate, startTime, duration, preAllocatedVUs: 20 });
        export const options = {
            scenarios: {
                background: rate('browse', 5, '0s', '3s'),
                light: rate('order', 20, '0s', '6s'),
                peak: rate('order', 60, '6s', '3s'),
                recovery: rate('recover', 15, '9s', '3s'),
            },
            thresholds: { fast: ['rate>0.7'] },
        };
        export const order = () => fast.add(exec.scenario.name !== 'peak');
        export const browse = () => fast.add(true);
        export const recover = () => fast.add(true);";
    let local = Local::default();
    fs::write(local.directory.path().join("a.js"), script).unwrap();
    let log = local
        .start(&[], "a.js --runners 2 --split --pass-at-limit")
        .ends_with(0);
    assert!(log.contains("passed at its limit"), "{log}");
    let text = fs::read_to_string(local.directory.path().join("out/summary.json")).unwrap();
    let summary: Value = serde_json::from_str(&text).unwrap();
    let steps = summary["tminus"]["steps"].as_array().unwrap();
    let rates: Vec<_> = steps.iter().map(|step| number(&step["rate"][0])).collect();
    assert_eq!(rates, [25.0, 20.0, 60.0], "{log}");
}

#[test]
fn a_request_that_never_works_is_no_overload() {
    let script = "import http from 'k6/http';
        import exec from 'k6/execution';
        const hold = (target, seconds) => [{ target, duration: '0s' }, { target, duration: `${seconds}s` }];
        const peak = Number(__ENV.PEAK);
        export const options = {
            scenarios: {
                browse: { executor: 'constant-arrival-rate', exec: 'browse', rate: 20, duration: `${5 + peak}s`, preAllocatedVUs: 20 },
                pay: { executor: 'ramping-arrival-rate', exec: 'pay', preAllocatedVUs: 20, stages: [...hold(1, 5), ...hold(20, peak)] },
            },
            thresholds: { http_req_failed: [`rate<${__ENV.LIMIT}`] },
        };
        const get = (name, fails) => http.get(`${__ENV.TARGET}/${fails ? 'refused/' : ''}${name}`, { tags: { name } });
        export const browse = () => get('browse', false);
        export const pay = () => get('pay', __ENV.BROKEN || exec.scenario.iterationInTest >= 6);";
    let stop = ["--stop-if-missed", "http_req_failed: rate<0.15 for 2s"];
    let cases = [
        ("PEAK=5 LIMIT=0.15", &[][..], 0, "passed at its limit"),
        ("PEAK=5 LIMIT=0.15 BROKEN=1", &[], 99, "pay missed it at every load"),
        ("PEAK=60 LIMIT=0.45", &stop, 0, "passed at its limit"),
        ("PEAK=60 LIMIT=0.45 BROKEN=1", &stop, 99, "pay missed it at every load"),
    ];
    let started = cases.map(|(variables, options, ..)| {
        let local = Local::default();
        fs::write(local.directory.path().join("a.js"), script).unwrap();
        let mut command = local.command(&[], &format!("a.js --pass-at-limit {variables}"));
        (Process::start(command.args(options)), local)
    });
    for ((mut tminus, _local), (variables, _, code, says)) in started.into_iter().zip(cases) {
        let log = tminus.ends_with(code);
        assert!(log.contains(says), "{variables}: {log}");
    }
}

#[test]
fn a_target_that_stays_down_in_a_recovery_with_its_own_function_fails_the_gate() {
    let script = "import http from 'k6/http';
        import exec from 'k6/execution';
        const rate = (exec, rate, startTime, duration) => ({ executor: 'constant-arrival-rate', exec, rate, startTime, duration, preAllocatedVUs: 20 });
        export const options = {
            scenarios: {
                light: rate('order', 15, '0s', '4s'),
                peak: rate('order', 40, '4s', '4s'),
                recovery: rate('recover', 3, '8s', '6s'),
            },
            thresholds: { http_req_failed: ['rate<0.1'] },
        };
        const get = (fails) => http.get(`${__ENV.TARGET}/${fails ? 'refused/' : ''}order`, { tags: { name: 'order' } });
        export const order = () => get(exec.scenario.name === 'peak' && exec.scenario.iterationInTest % 2);
        export const recover = () => get(__ENV.DOWN);";
    let local = Local::default();
    fs::write(local.directory.path().join("a.js"), script).unwrap();
    local
        .start(&[], "a.js --pass-at-limit --results before")
        .ends_with(0);
    // Whatever a busy machine does to the times stays below this.
    let options = "a.js --pass-at-limit --baseline before --baseline-fail 1000000% DOWN=1";
    let log = local.start(&[], options).ends_with(99);
    assert!(log.contains("the downtime at the end is worse than before"), "{log}");
}
