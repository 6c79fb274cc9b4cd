//! tminus beside plain k6, with random scripts: the same exit code, counts and thresholds.
//! TMINUS_ROUNDS=200 makes it long, and TMINUS_SEED repeats one.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;

use serde_json::{Value, json};
use tminus_tests::random::{self, Random};
use tminus_tests::run::summary;
use tminus_tests::{Mode, Process, k6, program, test_in_both_modes};

test_in_both_modes!(random_scripts_have_the_same_result,);

/// What is measured depends on the number of an iteration alone.
const SCRIPT: &str = "
import { check } from 'k6';
import { Counter, Gauge, Rate, Trend } from 'k6/metrics';
import exec from 'k6/execution';

const [sold, good, took, stock] = [new Counter('sold'), new Rate('good'), new Trend('took', true), new Gauge('stock')];
export const options = OPTIONS;
export const setup = () => ({ first: 3 });
export default function (data) {
  const n = exec.scenario.iterationInTest;
  const tags = { kind: n % 3 ? 'a' : 'b' };
  sold.add(1 + (n % 4), tags);
  good.add(n % 5 > 0, tags);
  took.add(((n * 37) % 101) + 0.5, tags);
  stock.add(7);
  check(data, { 'setup has run': (it) => it && it.first === 3 }, tags);
}
";
const SUMMARIES: [&str; 4] = [
    "",
    "export const handleSummary = () => ({});",
    "export const handleSummary = (data) => { delete data.metrics.took; return {}; };",
    "export const handleSummary = (data) => { for (const it of Object.values(data.metrics)) delete it.thresholds; return {}; };",
];

fn options(random: &mut Random) -> Value {
    let iterations = 4 + random.below(40);
    let executor = random.one_of(&["shared-iterations", "per-vu-iterations"]);
    let scenario =
        json!({"executor": executor, "vus": 1 + random.below(4), "iterations": iterations});
    let mut options = json!({"scenarios": {"shop": scenario}, "thresholds": {}});
    for _ in 0..random.below(5) {
        let (metric, methods, most) = random.one_of(&[
            ("sold", &["count"][..], 200),
            ("sold{kind:a}", &["count"], 100),
            ("good", &["rate"], 1),
            ("good{kind:b}", &["rate"], 1),
            ("good{kind:nobody}", &["rate"], 1),
            ("checks", &["rate"], 1),
            ("took", &["avg", "min", "med", "max", "p(95)", "p(99.9)"], 110),
            ("took{kind:a}", &["avg", "p(50)"], 110),
            ("stock", &["value"], 14),
            ("iterations", &["count"], 80),
        ]);
        let limit = most as f64 * random.below(11) as f64 / 10.0;
        let expression =
            format!("{}{}{limit}", random.one_of(methods), random.one_of(&["<", ">", "<=", ">="]));
        let threshold = random.one_of(&["plain", "object"]);
        let threshold = if threshold == "plain" {
            json!(expression)
        } else {
            json!({"threshold": expression})
        };
        options["thresholds"][metric] = json!([threshold]);
    }
    match random.below(4) {
        0 => options["noSetup"] = json!(true),
        1 => options["summaryTrendStats"] = json!(["avg", "p(99)", "count"]),
        2 => options["tags"] = json!({"team": "shop", "empty": ""}),
        _ => {}
    }
    options
}

fn is_same(seed: u64, mode: Mode) -> bool {
    let mut random = Random::new(seed);
    let directory = tempfile::tempdir().unwrap();
    let options = options(&mut random);
    let ending = random.one_of(&SUMMARIES);
    let measured = SCRIPT.replace("OPTIONS", &options.to_string());
    let script = format!("{measured}{ending}");
    fs::write(directory.path().join("script.js"), &script).unwrap();
    let flags = random.one_of(&[
        &[][..],
        &["--quiet"],
        &["-e", "A=B"],
        &["--no-thresholds"],
        &["--no-teardown=true"],
    ]);

    let code = run_plain(directory.path(), flags, "script.js");
    let mut ours = Command::new(program("tminus"));
    // Two runners that are measured would add up their counts.
    ours.args(["local", "--runners", mode.choose("1", "2"), "--lead", "1s", "--output", "json"])
        .args(["--dir", "out"])
        .args(mode.option())
        .arg("--")
        .arg(k6())
        .arg("run")
        .args(mode.choose(None, Some("--summary-export=ours.json")));
    let mut ours = Process::start(ours.args(flags).arg("script.js").current_dir(&directory));
    let (our_code, output) = (ours.code(), ours.output());

    if !ending.is_empty() && mode == Mode::Measuring {
        // Only without a handleSummary() does k6 export what it has measured.
        fs::write(directory.path().join("measured.js"), &measured).unwrap();
        run_plain(directory.path(), flags, "measured.js");
    }
    let read = |name| read_summary(&directory.path().join(name));
    let our_summaries = match mode {
        Mode::Measuring => vec![summary(&output)],
        Mode::StartOnly => {
            vec![read("out/parts/ours.runner-1.json"), read("out/parts/ours.runner-2.json")]
        }
    };
    // Only thresholds make tminus add up a metric by its tags.
    let has_submetrics = !flags.contains(&"--no-thresholds");
    let plain = read("plain.json");
    let difference = our_summaries
        .iter()
        .find_map(|ours| difference(&plain, &ours["metrics"], has_submetrics));
    let is_same = code == our_code && difference.is_none();
    if !is_same {
        eprintln!(
            "TMINUS_SEED={seed} {flags:?}: {code}, and {our_code} with tminus; {difference:?}\n{script}\n{output}"
        );
    }
    is_same
}

/// Returns k6's exit code. Its summary is in `plain.json`.
fn run_plain(directory: &Path, flags: &[&str], script: &str) -> i32 {
    let mut plain = Command::new(k6());
    plain.arg("run").args(flags).arg(script);
    plain.args(["--address", "", "--summary-export", "plain.json"]);
    let mut plain = Process::start(plain.current_dir(directory));
    let code = plain.code();
    assert!([0, 99].contains(&code), "only a threshold may fail: {}", plain.output());
    code
}

fn read_summary(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// The first metric that is not the same.
fn difference(plain: &Value, ours: &Value, has_submetrics: bool) -> Option<String> {
    let deterministic = ["sold", "good", "took", "stock", "checks", "iterations"];
    // One of the summaries deletes `took`.
    for name in deterministic.into_iter().filter(|name| *name != "took") {
        assert!(plain["metrics"][name].is_object(), "k6 has not measured {name}: {plain}");
    }
    let metrics = plain["metrics"].as_object().unwrap().iter();
    let mut metrics = metrics
        .filter(|(name, _)| deterministic.iter().any(|it| name.starts_with(it)))
        .filter(|(name, _)| has_submetrics || !name.contains('{'));
    metrics.find_map(|(name, metric)| {
        let is_same = |(field, value): (&String, &Value)| match (
            value.as_f64(),
            ours[name][field].as_f64(),
        ) {
            // The time that a run takes is not the same.
            (Some(_), Some(_)) if field == "rate" => true,
            (Some(value), Some(ours)) => (value - ours).abs() <= 1e-3 * value.abs(),
            (None, _) => *value == ours[name][field],
            (Some(_), None) => false,
        };
        let is_same = metric.as_object().into_iter().flatten().all(is_same);
        (!is_same).then(|| format!("{name}: {metric}, and {} with tminus", ours[name]))
    })
}

fn random_scripts_have_the_same_result(mode: Mode) {
    let seeds = random::seeds(8);
    let failed: usize = thread::scope(|scope| {
        let parts: Vec<_> = seeds.chunks(seeds.len().div_ceil(4)).collect();
        let parts = parts.into_iter().map(|seeds| {
            scope.spawn(|| seeds.iter().filter(|seed| !is_same(**seed, mode)).count())
        });
        let parts: Vec<_> = parts.collect();
        parts.into_iter().map(|part| part.join().unwrap()).sum()
    });
    assert_eq!(failed, 0, "so many of {} scripts", seeds.len());
}
