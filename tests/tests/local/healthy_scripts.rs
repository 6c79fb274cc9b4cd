//! Healthy, ordinary scripts get no warning, and a green verdict.

use std::fs;

use tminus_tests::Local;
use tminus_tests::run::summary;

const IMPORTS: &str = "import exec from 'k6/execution';
    import http from 'k6/http';
    import { sleep } from 'k6';
    const get = (path) => http.get(`${__ENV.TARGET}/${path}`);
    const rows = Array.from({ length: 100 }, (_, row) => row);";

/// Options of tminus, the script's options, and its iteration.
const SCRIPTS: [(&str, &str, &str); 6] = [
    ("", "vus: 2, iterations: 4", "get(`?id=${__VU}-${__ITER}`); console.log(`[VU ${__VU}]`)"),
    ("", "vus: 2, iterations: 4", "get(rows[exec.vu.iterationInInstance])"),
    ("", "vus: 2, iterations: 4", "get(rows[(__VU - 1) * 2 + Number(__ENV.TMINUS_INDEX)])"),
    ("--split", "vus: 3, iterations: 9", "get(rows[exec.scenario.iterationInTest])"),
    (
        "--split",
        "scenarios: { a: { executor: 'per-vu-iterations', vus: 5, iterations: 2 } }",
        "get(rows[exec.vu.idInTest * 2 + exec.vu.iterationInInstance])",
    ),
    (
        "",
        "scenarios: {
          once: { executor: 'per-vu-iterations' },
          rate: { executor: 'constant-arrival-rate', rate: 2, duration: '1900ms', preAllocatedVUs: 4 },
        }",
        "get('page')",
    ),
];

/// What is true if other tests take this machine's CPUs.
const SIGNS_OF_BUSY_MACHINE: [&str; 3] = ["CPU", " late", "overloaded"];

#[test]
fn a_healthy_script_gets_no_warning() {
    let long_visits = include_str!("../../scripts/long-visits.js");
    let mut scripts = vec![("--min-load 95%", long_visits.to_owned())];
    for (options, script_options, iteration) in SCRIPTS {
        let code = format!(
            "{IMPORTS} export const options = {{ {script_options} }}; export default () => {{ {iteration} }};"
        );
        scripts.push((options, code));
    }
    for (options, code) in scripts {
        let local = Local::default();
        let script = local.directory.path().join("a.js");
        fs::write(&script, &code).unwrap();
        let options = format!("--runners 2 --lead 1s --output json {options}");
        let mut run = local.start(&[&script], &options);
        run.code();
        let output = run.output();

        let is_of_busy_machine =
            |text: &str| SIGNS_OF_BUSY_MACHINE.iter().any(|sign| text.contains(sign));
        for warning in output.lines().filter(|line| line.starts_with("warning:")) {
            assert!(is_of_busy_machine(warning), "{code}: {output}");
        }
        let result = &summary(&output)["tminus"];
        let findings = format!("{} {} {}", result["verdict"], result["problems"], result["notes"]);
        let is_green = result["exitCode"] == 0 && result["amber"] == false;
        assert!(is_green || is_of_busy_machine(&findings), "{code}: {output}");
    }
}
