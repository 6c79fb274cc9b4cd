//! What becomes of a summary's files on their way to the results: they lose what setup() returned, and the verdict
//! counts those that do not fit.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use protocol::RETURN_VARIABLE;
use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::{Local, Mode, Process, Run, k6, test_in_both_modes};

test_in_both_modes!(
    the_token_of_setup_is_neither_sent_nor_in_the_results,
    with_local_only_the_scripts_own_paths_have_the_token
);

const TOKEN: &str = "canarybird";
/// The data is larger than all files that a runner can send back.
const SCRIPT: &str = "export const setup = () => ({ token: 'canary' + 'bird', users: 'a'.repeat(5 << 20) });
    export default function () {}
    export function handleSummary(data) {
        const json = JSON.stringify(data);
        const ascii = JSON.stringify({ setup_data: data.setup_data.token, bytes: true });
        return {
            'k6.json': json,
            'wrapped.txt': JSON.stringify({ build: 7, data }, null, 2),
            'bytes.json': new Uint8Array([...ascii].map((char) => char.charCodeAt(0))).buffer,
            'own.json': '{ \"z\": 1.50, \"a\": [] }',
            [`only-${__ENV.TMINUS_RUNNER}.json`]: json,
            stdout: __ENV.TMINUS_RUNNER === 'all' ? `{\"printed\":1,\"setup_data\":\"${data.setup_data.token}\"}` : '',
        };
    }";

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(files_below(&path));
        } else {
            files.push(path);
        }
    }
    files
}

fn has_token(file: &Path) -> bool {
    String::from_utf8_lossy(&fs::read(file).unwrap()).contains(TOKEN)
}

fn read_json(file: &Path) -> Value {
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

/// Runs two agents like those in the pods of `run SCRIPT`. The returned directory has their own, `a` and `b`, and
/// `results`. Also returns what `tminus` prints.
fn run_like_pods(code: &str, mode: Mode) -> (TempDir, String) {
    let run = Run::default();
    let directory = TempDir::new().unwrap();
    let path = |name: &str| directory.path().join(name);
    fs::write(path("test.js"), code).unwrap();
    let mut agents = ["a", "b"].map(|name| {
        fs::create_dir(path(name)).unwrap();
        let mut agent = run.join(Command::new(&run.agent));
        agent
            .args(["--ntp=none", "--runner", name, "--"])
            .arg(k6())
            .args(["run", "--summary-export=export.json", "../test.js"])
            .env(RETURN_VARIABLE, "[]")
            .current_dir(path(name));
        Process::start(&mut agent)
    });
    let mut tminus = run.join(Command::new(&run.scheduler));
    tminus
        .args(["start", "--runners=2", "--lead=1s", "--wait", "--results=results"])
        .arg("--history=results/history")
        .args(mode.option())
        .current_dir(&directory);
    let output = Process::start(&mut tminus).ends_with(0);
    for agent in &mut agents {
        agent.ends_with(0);
    }
    (directory, output)
}

fn the_token_of_setup_is_neither_sent_nor_in_the_results(mode: Mode) {
    let (directory, output) = run_like_pods(SCRIPT, mode);
    assert!(!output.contains(TOKEN) && !output.contains("did not come back"), "{output}");
    assert_eq!(output.contains(r#"{"printed":1}"#), mode == Mode::Measuring, "{output}");
    let results = files_below(&directory.path().join("results"));
    for file in &results {
        assert!(!has_token(file), "{}", file.display());
    }
    let result = |stem: &str, extension: &str| {
        let ending = mode.choose(
            format!("handleSummary/{stem}.{extension}"),
            format!("parts/{stem}.b.{extension}"),
        );
        let found = results.iter().find(|file| file.ends_with(&ending));
        found.unwrap_or_else(|| panic!("no {ending}: {output}"))
    };
    let iterations = "/metrics/iterations/values/count";
    let count = Value::from(mode.choose(2, 1));
    assert_eq!(read_json(result("k6", "json")).pointer(iterations), Some(&count));
    assert_eq!(read_json(result("wrapped", "txt"))["data"].pointer(iterations), Some(&count));
    assert_eq!(fs::read(result("bytes", "json")).unwrap(), br#"{"bytes":true}"#);
    assert_eq!(fs::read(result("own", "json")).unwrap(), br#"{ "z": 1.50, "a": [] }"#);
    // A later step in the pod finds what k6 wrote.
    for file in ["a/k6.json", "a/export.json"] {
        assert!(has_token(&directory.path().join(file)), "{file}");
    }
}

fn with_local_only_the_scripts_own_paths_have_the_token(mode: Mode) {
    let local = Local::default();
    let path = |name: &str| local.directory.path().join(name);
    fs::write(path("test.js"), SCRIPT).unwrap();
    let options = "test.js --runners 2 --history out/history -- --summary-export export.json";
    let output = local.start(&[], &mode.with(options)).ends_with(0);
    for file in files_below(&path("out")) {
        assert!(!has_token(&file), "{}", file.display());
    }
    for part in ["k6.runner-2.json", "export.runner-2.json", "only-runner-1.runner-1.json"] {
        assert!(read_json(&path("out/parts").join(part))["metrics"].is_object(), "{part}");
    }
    assert!(has_token(&path("only-runner-1.json")));
    if mode == Mode::Measuring {
        assert!(read_json(&path("out/handleSummary/k6.json"))["metrics"].is_object());
        assert!(has_token(&path("k6.json")) && has_token(&path("export.json")));
        assert!(output.contains(TOKEN), "{output}");
    }
}

#[test]
fn the_verdict_counts_all_lost_files_and_a_line_names_the_limits() {
    let numbered =
        "Object.fromEntries(Array.from({ length: 199 }, (_, n) => [`${100 + n}.txt`, '']))";
    for (files, in_verdict) in [
        // The export is the 200th.
        (numbered, "120.txt, 121.txt, 122.txt, 123.txt, 124.txt and 175 more files"),
        ("{ 'zeros.txt': '0'.repeat(5 << 20) }", "but zeros.txt"),
    ] {
        let code =
            format!("export default () => {{}}; export const handleSummary = () => ({files});");
        let (_directory, output) = run_like_pods(&code, Mode::StartOnly);
        let verdict = output.lines().last().unwrap();
        assert!(verdict.contains(&format!("{in_verdict} did not come back")), "{output}");
        assert!(output.contains("20 files") && output.contains("4 MiB"), "{output}");
    }
}

#[test]
fn a_summary_that_is_too_large_is_missing_for_that_reason() {
    let code = "export default () => {};
        export const handleSummary = () => __ENV.TMINUS_RUNNER === 'all' ? { 'a.txt': 'a'.repeat(21 << 20) } : {};";
    let (_directory, output) = run_like_pods(code, Mode::Measuring);
    assert!(output.contains("takes up 22 MiB, but the limit is 20 MiB"), "{output}");
}
