//! Scripts of one test may differ in their thresholds, metrics and times, and what is missing never passes a check.

use std::fs;
use std::path::Path;

use serde_json::Value;
use tminus_tests::run::summary;
use tminus_tests::{Local, Process};

const BROWSE: &str = "
import { Rate, Trend } from 'k6/metrics';
const [errors, wait] = [new Rate('errors'), new Trend('wait')];
export const options = { iterations: 100 };
export default function () { errors.add(false); wait.add(1); }
";
const PAY: &str = "
import { Counter, Trend } from 'k6/metrics';
const [errors, wait, price] = [new Counter('errors'), new Trend('wait'), new Trend('price')];
export const options = { iterations: 2, thresholds: { wait: [__ENV.OWN || 'max<1000'] } };
export default function () { errors.add(1); wait.add(800); price.add(500); }
";

/// Runs scripts, given as name and code, and returns the result.
#[track_caller]
fn run(scripts: &[(&str, &str)], options: &[&str], code: i32) -> Value {
    let local = Local::default();
    for (name, script) in scripts {
        fs::write(local.directory.path().join(name), script).unwrap();
    }
    let names: Vec<_> = scripts.iter().map(|(name, _)| Path::new(name)).collect();
    let mut command = local.command(&names, "--output json");
    summary(&Process::start(command.args(options)).ends_with(code))
}

#[test]
fn an_added_threshold_hides_no_other_one() {
    let scripts = [("browse.js", BROWSE), ("pay.js", PAY)];
    let result = run(&scripts, &["-e", "OWN=p(95)<500", "--threshold", "wait: p(95)<500"], 99);
    let thresholds = &result["tminus"]["thresholds"];
    assert_eq!(
        (&thresholds[0]["script"], &thresholds[0]["verdict"]),
        (&"pay".into(), &"failed".into())
    );
    assert_eq!(thresholds[1]["verdict"], "passed");
    assert_eq!(result["metrics"]["wait"]["thresholds"]["p(95)<500"], true);
}

#[test]
fn an_added_threshold_is_evaluated_over_the_scripts_that_have_its_metric_or_fails() {
    let cases = [
        // pay alone would fail this one, but does not have it.
        ("wait: p(95)<500", "\"verdict\":\"passed\""),
        ("price: avg<1000", "\"verdict\":\"passed\""),
        ("price: avg<100", "\"verdict\":\"failed\""),
        ("wait{script:pay}: min<100", "\"verdict\":\"failed\""),
        ("errors{script:browse}: rate<0.1", "\"verdict\":\"passed\""),
        ("errors: rate<0.01", "the metric's type differs between the scripts"),
        ("wait{script:typo}: max<100", "the metric has no samples"),
        ("iterations{script:typo}: count==0", "the metric has no samples"),
        ("iterations{scenario:typo}: count==0", "the metric has no samples"),
        ("iterations{script:pay,kind:lost}: count==0", "\"verdict\":\"passed\""),
        ("typo: max<100", "the metric was not measured"),
    ];
    let options = cases.map(|(threshold, _)| ["--threshold", threshold]);
    let result = run(&[("pay.js", PAY), ("browse.js", BROWSE)], options.as_flattened(), 99);
    let list = |name: &str| {
        result["tminus"][name]
            .as_array()
            .cloned()
            .unwrap_or_default()
    };
    for (threshold, expected) in cases {
        let (metric, expression) = threshold.rsplit_once(": ").unwrap();
        let not_evaluated = format!("{metric} {expression} was not evaluated");
        let mut problems = list("problems").into_iter();
        let mut rows = list("thresholds").into_iter();
        let found = problems
            .find(|problem| problem.to_string().contains(&not_evaluated))
            .or(rows.find(|row| row["metric"] == metric && row["expression"] == expression));
        assert!(
            found.is_some_and(|it| it.to_string().contains(expected)),
            "{threshold}: {result}"
        );
    }
    assert!(result["metrics"]["errors"].is_null(), "{result}");
}

#[test]
fn only_vus_that_are_active_at_the_same_time_add_up() {
    let script = |start: &str| {
        format!(
            "import {{ sleep }} from 'k6';
             const shop = {{ executor: 'constant-vus', vus: 10, duration: '2s', startTime: '{start}' }};
             export const options = {{ scenarios: {{ shop }} }};
             export default () => sleep(0.2);"
        )
    };
    let scripts = [("day.js", &*script("0s")), ("night.js", &*script("7s"))];
    let result = run(&scripts, &["--threshold", "vus: value<15"], 0);
    assert_eq!(result["metrics"]["vus"]["max"], 10);
}

#[test]
fn iterations_are_counted_even_if_their_samples_do_not_name_a_scenario() {
    let script = "
        const once = { executor: 'shared-iterations', iterations: 3 };
        export const options = { scenarios: { a: once, b: once }, systemTags: ['status'] };
        export function setup() {}
        export default function () {}";
    let result = run(&[("shop.js", script)], &["--runners", "2", "--min-load", "100%"], 0);
    let all = &result["tminus"]["scenarios"][0];
    assert_eq!((&all["completed"], &all["interrupted"]), (&12.into(), &0.into()), "{result}");
}
