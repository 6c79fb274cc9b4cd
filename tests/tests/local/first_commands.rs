//! A newcomer's mistakes get the command that works.

use std::fs::{self, File};
use std::process::Command;

use tminus_tests::{Process, program, project, script};

#[test]
fn the_last_lines_say_what_to_type() {
    for (line, code, advice) in [
        ("load.js", 64, "tminus local load.js"),
        ("run load.js", 69, "tminus local load.js"),
        ("run load.js --parallelism=4", 64, "--runners <N>"),
        ("local load.js --replicas 4", 64, "--runners <N>"),
        ("local load.js --html", 64, "--results <DIR>"),
        ("report", 64, "Compares a finished run"),
        ("version", 0, env!("CARGO_PKG_VERSION")),
        ("local ./entrypoint.sh", 64, "tminus local -- ./entrypoint.sh"),
        ("start job/load", 64, "tminus start --job job/load"),
        ("start load.js", 64, "tminus run load.js"),
        ("local -u 4 load.js", 64, "script.js -- --vus"),
    ] {
        let mut command = Command::new(program("tminus"));
        command
            .args(line.split(' '))
            .env("KUBECONFIG", "missing")
            .current_dir(script(""));
        let output = Process::start(&mut command).ends_with(code);
        assert!(output.contains(advice) && !output.contains("use '--"), "{line}: {output}");
        assert_eq!(
            output.contains("Write k6's flags"),
            advice.contains("--vus"),
            "{line}: {output}"
        );
        assert!(!output.contains("'abort'"), "{line}: {output}");
    }
}

#[test]
fn a_manifest_on_standard_input_is_decoded_like_a_file() {
    let manifest = fs::read_to_string(project().join("examples/job.yaml")).unwrap();
    let marked = format!("\u{feff}{manifest}");
    let utf_16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let latin_1 = [b"# f\xfcr Tests\n", manifest.as_bytes()].concat();
    let file = tempfile::NamedTempFile::new().unwrap();
    for (content, code, said) in [(utf_16, 0, ""), (latin_1, 64, "save it as UTF-8")] {
        fs::write(&file, content).unwrap();
        for source in [file.path(), "-".as_ref()] {
            let mut command = Command::new(program("tminus"));
            command
                .args(["run", "-n", "shop", "--dry-run", "-f"])
                .arg(source)
                .env("KUBECONFIG", "missing")
                .stdin(File::open(&file).unwrap());
            let output = command.output().unwrap();
            let errors = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(code), "{errors}");
            assert!(errors.contains(said), "{errors}");
        }
    }
}

#[test]
fn no_typo_is_answered_with_the_option_that_deletes_a_job() {
    let mut command = Command::new(program("tminus"));
    let output = Process::start(command.args(["run", "a.js", "--replicas", "3"])).ends_with(64);
    assert!(output.contains("--runners") && !output.contains("--replace"), "{output}");
}
