//! The variables of the shell that plain k6 would give a test, and that the runners do not get.

use std::fs;
use std::process::Command;

use tempfile::TempDir;
use tminus_tests::{Process, k6, program, project};

use super::api_server::{ApiServer, Trouble};
use super::directory_with_k6;

#[derive(Debug, PartialEq)]
enum Treatment {
    Refused,
    /// Refused with the advice for a file that would be lost, and without the one to pass the variable on.
    FileRefused,
    Warned,
    Silent,
}

/// Runs `tminus run` with one more variable in its shell, such as `LIMIT=3`.
fn treatment(directory: &TempDir, variable: &str, arguments: &str) -> Treatment {
    let (name, value) = variable.split_once('=').unwrap();
    let with_k6 = directory_with_k6();
    let server = ApiServer::start(Trouble::None, None);
    let mut command = Command::new(program("tminus"));
    command
        .args(["run", "-n", "test", "--ntp", "none", "--agent", "/bin/true"])
        .args(arguments.split_whitespace())
        .env(name, value)
        .env("KUBECONFIG", server.kubeconfig.path())
        .env("PATH", with_k6.path())
        .current_dir(directory);
    let mut process = Process::start(&mut command);
    let exit_code = process.code();
    let output = process.output();
    if server.job().is_none() {
        assert_eq!(exit_code, 64, "{output}");
        assert!(output.contains(&format!("env -u {name} tminus")), "{output}");
        let advises_passing = output.contains(&format!("-e {name}"));
        assert_ne!(output.contains("persistent volume"), advises_passing, "{output}");
        if advises_passing {
            Treatment::Refused
        } else {
            Treatment::FileRefused
        }
    } else if output.contains(&format!("-e {name}")) {
        Treatment::Warned
    } else {
        Treatment::Silent
    }
}

#[test]
fn a_variable_behind_a_helper_is_refused_in_each_kind_of_file() {
    let directory = tempfile::tempdir().unwrap();
    let script = "import { env } from './config.js'; env('LIMIT', 1000); export default () => {}";
    let job = "{apiVersion: batch/v1, kind: Job, metadata: {name: a}, spec: {template: {spec: \
               {containers: [{name: k6, image: k6, args: [run, main.js]}]}}}}";
    for (name, content) in [
        ("config.js", "export const env = (name, fallback) => __ENV[name] ?? fallback"),
        ("main.js", script),
        ("main.mjs", script),
        ("main", script),
        (
            "main.cjs",
            "require('./config.js').env('LIMIT'); module.exports.default = () => {}",
        ),
        (
            "main.ts",
            "function env<T>(name: string): T { return __ENV[name] as T }\n\
             env<number>('LIMIT'); export default () => {}",
        ),
        ("direct.js", "__ENV.LIMIT; export default () => {}"),
        ("job.yaml", job),
    ] {
        fs::write(directory.path().join(name), content).unwrap();
    }
    for arguments in [
        "main.js -O js.tar",
        "main.ts -O ts.tar",
        "direct.js -O direct.tar",
        "main.js -e LIMIT=3 -O same.tar",
        "main.js -e LIMIT=4 -O other.tar",
    ] {
        let mut archive = Command::new(k6());
        archive.arg("archive").args(arguments.split(' '));
        Process::start(archive.current_dir(&directory)).ends_with(0);
    }
    for (arguments, expected) in [
        ("main.js", Treatment::Refused),
        ("main.js --start-only", Treatment::Refused),
        ("main.mjs", Treatment::Refused),
        ("main.cjs", Treatment::Refused),
        ("main.ts", Treatment::Refused),
        ("main", Treatment::Refused),
        ("js.tar", Treatment::Refused),
        ("ts.tar", Treatment::Refused),
        ("direct.tar", Treatment::Refused),
        // In plain k6, the shell overrides the archive's value.
        ("other.tar", Treatment::Refused),
        ("same.tar", Treatment::Silent),
        ("js.tar -e LIMIT", Treatment::Silent),
        ("main.js -e LIMIT", Treatment::Silent),
        ("-f job.yaml", Treatment::Silent),
    ] {
        assert_eq!(treatment(&directory, "LIMIT=3", arguments), expected, "{arguments}");
    }
}

#[test]
fn a_variable_that_changes_nothing_is_not_refused() {
    let directory = tempfile::tempdir().unwrap();
    for (variable, code, flags, expected) in [
        ("LIMIT=", "__ENV.LIMIT; env('LIMIT')", "", Treatment::Silent),
        ("LIMIT=3", "env('LIMIT')", "--include-system-env-vars=false", Treatment::Silent),
        ("LIMIT=3", "env('SHOP_' + 'LIMIT')", "", Treatment::Warned),
        (
            "KUBERNETES_SERVICE_HOST=127.0.0.1",
            "__ENV.KUBERNETES_SERVICE_HOST",
            "",
            Treatment::Silent,
        ),
        ("K6_NO_USAGE_REPORT=true", "env('K6_NO_USAGE_REPORT')", "", Treatment::Silent),
        ("K6_VUS=", "", "", Treatment::Silent),
        ("K6_VUS=3", "", "--vus 2 --duration 1s", Treatment::Silent),
        ("K6_VUS=3", "env('K6_VUS')", "-u 2 -d 1s", Treatment::Warned),
        ("K6_VUS=3", "", "--duration 1s", Treatment::Refused),
    ] {
        let script =
            format!("const env = (name) => __ENV[name]; {code}; export default () => {{}}");
        fs::write(directory.path().join("main.js"), script).unwrap();
        let found = treatment(&directory, variable, &format!("main.js -- {flags}"));
        assert_eq!(found, expected, "{variable} {code} {flags}");
    }
}

#[test]
fn an_output_of_the_shell_is_refused_with_advice_that_works() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("main.js"), "export default () => {}").unwrap();
    let volume = project().join("examples/volume.yaml");
    fs::copy(volume, directory.path().join("volume.yaml")).unwrap();
    let on_volume = "K6_OUT=json=/samples/$(HOSTNAME).json";
    for (variable, options, expected) in [
        ("K6_OUT=json=samples.json", "", Treatment::FileRefused),
        ("K6_OUT=json=samples.json", "-- --out json", Treatment::Silent),
        ("K6_OUT=json=samples.json", "--pod volume.yaml", Treatment::FileRefused),
        (on_volume, "--pod volume.yaml", Treatment::Refused),
        (on_volume, "--pod volume.yaml -e K6_OUT", Treatment::Silent),
        ("K6_OUT=experimental-prometheus-rw", "", Treatment::Refused),
        ("K6_OUT=experimental-prometheus-rw", "-e K6_OUT", Treatment::Silent),
        ("K6_SUMMARY_EXPORT=a.json", "", Treatment::Refused),
        ("K6_SUMMARY_EXPORT=a.json", "-e K6_SUMMARY_EXPORT", Treatment::Silent),
        ("K6_WEB_DASHBOARD_EXPORT=a.html", "", Treatment::FileRefused),
    ] {
        let found = treatment(&directory, variable, &format!("main.js {options}"));
        assert_eq!(found, expected, "{variable} {options}");
    }
}

#[test]
fn a_field_of_a_copy_of_the_environment_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    for (variable, code, expected) in [
        ("LIMIT=3", "config.LIMIT", Treatment::Refused),
        ("LIMIT=3", "console.log('LIMIT')", Treatment::Warned),
        ("LIMIT=3", "() => process.env.LIMIT", Treatment::Warned),
        ("TZ=UTC", "config.TZ", Treatment::Warned),
        ("TZ=UTC", "__ENV.TZ", Treatment::Refused),
        ("_=/bin/tminus", "config._", Treatment::Silent),
    ] {
        let script = format!("const config = {{ ...__ENV }}; {code}; export default () => {{}}");
        fs::write(directory.path().join("main.js"), script).unwrap();
        assert_eq!(treatment(&directory, variable, "main.js"), expected, "{variable} {code}");
    }
}
