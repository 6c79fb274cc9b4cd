//! A path that the user names for k6 has the whole test or nothing, however many runners there are.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use serde_json::Value;
use tminus_tests::{Local, Mode, Process, Run, is_root, k6, program, script, test_in_both_modes};

test_in_both_modes!(
    the_users_directory_has_only_files_of_the_whole_test,
    a_path_that_differs_between_the_runners_stays,
    a_name_with_the_time_in_it_is_that_of_one_file,
    a_name_with_the_runner_in_it_stays,
    a_file_that_only_some_runners_return_is_only_a_part,
    an_empty_path_fails_nothing,
    a_file_that_k6_may_not_write_is_not_missing,
    runners_that_cannot_join_their_samples_refuse_to_share_a_file,
);

const SHOP: &str = "
export const options = { iterations: 5 };
export default function () { console.log('ordered'); }
export function handleSummary(data) {
  return { [__ENV.REPORT || 'files/report.txt']: `${data.metrics.iterations.values.count} orders` };
}
";
const ITERATION: &str = r#""metric":"iterations","type":"Point""#;

fn project() -> Local {
    let local = Local::default();
    fs::write(local.directory.path().join("shop.js"), SHOP).unwrap();
    fs::create_dir(local.directory.path().join("files")).unwrap();
    local
}

fn run_line(local: &Local, options: &str, line: &str) -> String {
    Process::start(local.command(&[], options).args(["--", "sh", "-ec", line])).ends_with(0)
}

fn read(local: &Local, file: &str) -> String {
    fs::read_to_string(local.directory.path().join(file)).unwrap_or_default()
}

fn the_users_directory_has_only_files_of_the_whole_test(mode: Mode) {
    for command_runs in ["once", "per-runner"] {
        let local = project();
        for name in ["report.txt", "export.json", "samples.json"] {
            fs::write(local.directory.path().join("files").join(name), ITERATION).unwrap();
        }
        // The copy shows what the command's next step finds.
        let line = "K6_SUMMARY_EXPORT=files/export.json k6 run --out json=files/samples.json \
            --out csv=files/rows.csv.gz --console-output files/console.log --log-output file=files/k6.log shop.js
            cp -r files seen$TMINUS_INDEX; gunzip seen$TMINUS_INDEX/rows.csv.gz; rm seen$TMINUS_INDEX/k6.log";
        let options = mode.with(&format!("--runners 2 --command-runs {command_runs}"));
        let output = run_line(&local, &options, line);

        let copies: &[&str] = if command_runs == "once" { &["seen"] } else { &["seen0", "seen1"] };
        for copy in copies {
            let count = |name: &str, text| {
                read(&local, &format!("{copy}/{name}"))
                    .matches(text)
                    .count()
            };
            assert_eq!(count("samples.json", ITERATION), 10, "{output}");
            assert_eq!(count("rows.csv", "\niterations,"), 10, "{output}");
            assert_eq!(count("rows.csv", "metric_name"), 1, "{output}");
            assert_eq!(count("console.log", "ordered"), 10, "{output}");
            assert_eq!(count("report.txt", "10 orders"), mode.choose(1, 0), "{output}");
            assert_eq!(count("export.json", "\"count\": 10,"), mode.choose(1, 0), "{output}");
            let files = fs::read_dir(local.directory.path().join(copy)).unwrap();
            assert_eq!(files.count(), mode.choose(5, 3), "{output}");
        }
        for part in ["out/parts/report.runner-1.txt", "out/parts/report.runner-2.txt"] {
            assert_eq!(read(&local, part), "5 orders", "{output}");
            assert_eq!(output.contains(part), mode == Mode::StartOnly, "{output}");
        }
    }
}

fn a_path_that_differs_between_the_runners_stays(mode: Mode) {
    let local = project();
    let line = "mkdir of$TMINUS_INDEX; cd of$TMINUS_INDEX
        k6 run -e REPORT=report.txt --summary-export export.json --out json=samples.json ../shop.js
        mkdir seen; cp report.txt export.json samples.json seen";
    let output = run_line(&local, &mode.with("--runners 2"), line);
    for directory in ["of0", "of1"] {
        let seen = |name: &str| read(&local, &format!("{directory}/seen/{name}"));
        assert_eq!(seen("report.txt"), "5 orders", "{output}");
        let export: Value = serde_json::from_str(&seen("export.json")).unwrap();
        assert_eq!(export["metrics"]["iterations"]["count"], 5, "{output}");
        assert_eq!(seen("samples.json").matches(ITERATION).count(), 5, "{output}");
    }
}

fn a_name_with_the_time_in_it_is_that_of_one_file(mode: Mode) {
    let local = project();
    let dated = SHOP
        .replace("'files/report.txt'", "`files/${Date.now()}-${Math.random().toString(36)}.txt`")
        .replace("'ordered'", "__ENV.TMINUS_INDEX");
    fs::write(local.directory.path().join("shop.js"), dated).unwrap();
    let line = "k6 run shop.js; find files -type f -exec cat {} + >seen";
    let output = run_line(&local, &mode.with("--runners 2"), line);
    assert_eq!(read(&local, "seen"), mode.choose("10 orders", ""), "{output}");
    assert_eq!(output.matches("is not written").count(), mode.choose(0, 2), "{output}");
    let parts = fs::read_dir(local.directory.path().join("out/parts")).unwrap();
    let is_report = |name: &str| name.ends_with(".txt");
    let reports = parts
        .flatten()
        .filter(|part| is_report(&part.file_name().to_string_lossy()));
    assert_eq!(reports.count(), 2, "{output}");
}

fn a_name_with_the_runner_in_it_stays(mode: Mode) {
    for (variable, names) in
        [("TMINUS_INDEX", ["0", "1"]), ("TMINUS_RUNNER", ["runner-1", "runner-2"])]
    {
        let local = project();
        let named =
            SHOP.replace("'files/report.txt'", &format!("`files/${{__ENV.{variable}}}.txt`"));
        fs::write(local.directory.path().join("shop.js"), named).unwrap();
        let output = local
            .start(&[], &mode.with("shop.js --runners 2"))
            .ends_with(0);
        for name in names {
            assert_eq!(read(&local, &format!("files/{name}.txt")), "5 orders", "{output}");
        }
    }
}

fn a_file_that_only_some_runners_return_is_only_a_part(mode: Mode) {
    let local = project();
    let script = "import { check } from 'k6';
        export default () => { check(1, { paid: () => __ENV.TMINUS_INDEX === '0' }); };
        export const handleSummary = (data) => (data.metrics.checks.values.fails ? {} : { 'good.txt': 'today' });";
    fs::write(local.directory.path().join("a.js"), script).unwrap();
    fs::write(local.directory.path().join("good.txt"), "yesterday").unwrap();
    let output = local
        .start(&[], &mode.with("a.js --runners 2"))
        .ends_with(0);
    // Only the call for the whole test can tell that plain k6 would have left the file.
    assert_eq!(read(&local, "good.txt"), mode.choose("yesterday", ""), "{output}");
    assert_eq!(read(&local, "out/parts/good.runner-1.txt"), "today", "{output}");
    assert!(output.contains("good.txt is not written"), "{output}");
}

fn an_empty_path_fails_nothing(mode: Mode) {
    let local = project();
    let script = SHOP.replace("return {", "return { '': 'unwanted',");
    fs::write(local.directory.path().join("shop.js"), script).unwrap();
    let output = local
        .start(&[], &mode.with("shop.js --runners 2"))
        .ends_with(0);
    assert_eq!(read(&local, "files/report.txt"), mode.choose("10 orders", ""), "{output}");
    assert!(!output.contains("cannot write"), "{output}");
}

#[test]
fn only_the_parts_of_the_newest_run_have_their_usual_names() {
    let local = project();
    let parts = local.directory.path().join("out/parts");
    fs::create_dir_all(&parts).unwrap();
    fs::write(parts.join("report.runner-1.txt"), "notes").unwrap();
    for (options, code, count) in
        [("--runners 3", 0, 3), ("--runners 2 --results other", 0, 2), ("--typo", 64, 0)]
    {
        let options = format!("shop.js --start-only {options}");
        let output = local.start(&[], &options).ends_with(code);
        let names = ["1", "2", "3"].map(|number| format!("report.runner-{number}.txt"));
        let found = names.iter().filter(|name| parts.join(name).exists());
        assert_eq!(found.count(), count, "{output}");
    }
    assert_eq!(read(&local, "out/parts/report.runner-1.txt.~1~"), "notes");
}

#[test]
fn a_file_that_the_script_opens_keeps_its_earlier_nights() {
    for (path, before, after) in
        [("'./nights.txt'", None, "++"), ("`./${'nights'}.txt`", Some("+"), "+++")]
    {
        let local = project();
        let code = format!(
            "let nights = ''; try {{ nights = open({path}); }} catch {{}}
            export default () => {{}};
            export const handleSummary = () => ({{ 'nights.txt': nights + '+' }});"
        );
        fs::write(local.directory.path().join("a.js"), code).unwrap();
        if let Some(nights) = before {
            fs::write(local.directory.path().join("nights.txt"), nights).unwrap();
        }
        for _night in 0..2 {
            let output = local
                .start(&[], "a.js --runners 2 --start-only")
                .ends_with(0);
            assert!(output.contains("nights.txt is only that of runner-1"), "{output}");
        }
        assert_eq!(read(&local, "nights.txt"), after);
    }
}

#[test]
fn a_summary_that_cannot_be_written_is_named_with_its_parts() {
    for mode in ["", " --start-only"] {
        let options = format!("shop.js --runners 2{mode} -- --summary-export missing/export.json");
        let output = project().start(&[], &options).ends_with(0);
        assert!(output.contains("cannot write missing/export.json"), "{output}");
        assert!(output.contains("parts/export.runner-2.json"), "{output}");
    }
}

fn a_file_that_k6_may_not_write_is_not_missing(mode: Mode) {
    let local = project();
    let directory = local.directory.path();
    fs::write(directory.join("files/report.txt"), "yesterday").unwrap();
    // Another user may be unable to reach the original.
    fs::copy(k6(), directory.join("k6")).unwrap();
    let set_mode =
        |path, bits| fs::set_permissions(directory.join(path), Permissions::from_mode(bits));
    for (path, bits) in [(".", 0o755), ("files/report.txt", 0o444), ("files", 0o555)] {
        set_mode(path, bits).unwrap();
    }
    let mut tminus = local.command(&[], &mode.with("--runners 2"));
    tminus.env("HOME", directory).arg("--");
    if is_root() {
        tminus.args(["setpriv", "--reuid=12345", "--regid=12345", "--clear-groups"]);
    }
    tminus.args(["./k6", "run", "--summary-export=files/export.json", "shop.js"]);
    let output = Process::start(&mut tminus).ends_with(0);
    set_mode("files", 0o755).unwrap();
    for file in ["export.json", "report.txt"] {
        assert!(output.contains(&format!("files/{file}: Permission denied")), "{output}");
    }
}

#[test]
fn git_ignores_the_logs_unless_the_user_has_changed_that() {
    let local = project();
    for expected in ["*\n", "*.log\n"] {
        let mut tminus = Command::new(program("tminus"));
        tminus
            .args(["local", "--", "true"])
            .current_dir(&local.directory);
        Process::start(&mut tminus).ends_with(64);
        assert_eq!(read(&local, "tminus-local/.gitignore"), expected);
        fs::write(local.directory.path().join("tminus-local/.gitignore"), "*.log\n").unwrap();
    }
}

#[test]
fn each_script_has_the_files_that_only_it_writes() {
    let local = project();
    fs::write(local.directory.path().join("pay.js"), "export default () => {};").unwrap();
    fs::write(local.directory.path().join("export.json"), "yesterday").unwrap();
    let options = "shop.js pay.js --runners 2 --warm-up 100% -- --summary-export export.json";
    let output = local.start(&[], options).ends_with(0);
    assert_eq!(read(&local, "files/report.txt"), "10 orders", "{output}");
    assert!(!local.directory.path().join("export.json").exists(), "{output}");
    assert!(output.contains("parts/export.pay-2.json"), "{output}");
}

#[test]
fn the_only_runner_of_a_script_has_its_whole_summary() {
    let local = project();
    fs::write(local.directory.path().join("pay.js"), "export default () => {};").unwrap();
    let output = local.start(&[], "shop.js pay.js --start-only").ends_with(0);
    assert_eq!(read(&local, "files/report.txt"), "5 orders", "{output}");
}

fn runners_that_cannot_join_their_samples_refuse_to_share_a_file(mode: Mode) {
    for (names, code, iterations) in [(["a", "a"], 64, 0), (["a", "b"], 0, 5)] {
        let (local, run) = (project(), Run::default());
        let _agents = [0, 1].map(|index| {
            let mut agent = run.join(Command::new(&run.agent));
            agent
                .args(["--ntp=none", &format!("--runner=r{index}"), "--"])
                .arg(k6())
                .args(["run", &format!("--out=json={}.json", names[index]), "shop.js"]);
            Process::start(agent.current_dir(&local.directory))
        });
        let options = mode.with("--runners 2 --lead 1s --wait");
        let output = run
            .start(&options.split_whitespace().collect::<Vec<_>>())
            .ends_with(code);
        assert_eq!(output.contains("a.json"), code != 0, "{output}");
        assert_eq!(read(&local, "a.json").matches(ITERATION).count(), iterations, "{output}");
    }
}

#[test]
fn run_refuses_samples_that_would_be_deleted_with_their_pods() {
    let sidecar = "spec: {containers: [{name: upload, image: upload}]}";
    let volume = tminus_tests::project().join("examples/volume.yaml");
    for (options, is_refused) in [
        (&["--", "--out", "json=samples.json"][..], true),
        (&["--start-only", "-e", "K6_OUT=csv"], true),
        (&["--pod", sidecar, "--", "--out", "json=samples.json"], false),
        (
            &["--pod", &volume.to_string_lossy(), "--", "--out=csv=/samples/$(HOSTNAME)"],
            false,
        ),
        (&["--", "--out", "json"], false),
    ] {
        let mut command = Command::new(program("tminus"));
        command
            .arg("run")
            .arg(script("three-requests.js"))
            // This ends any command that is not refused.
            .args(["--agent", "missing"])
            .args(options)
            .env("KUBECONFIG", "/dev/null")
            .env_remove("KUBERNETES_SERVICE_HOST");
        let mut tminus = Process::start(&mut command);
        let (code, output) = (tminus.code(), tminus.output());
        let names_cure =
            output.contains("too large to bring back. Write it to a persistent volume");
        assert_eq!(code == 64 && names_cure, is_refused, "{options:?}: {output}");
    }
}
