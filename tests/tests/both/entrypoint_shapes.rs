//! Entrypoint scripts as teams write them, and what each does with plain k6.

use std::env;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;
use tminus_tests::{Process, Target, k6, script};

/// A container's command, and the content of its `run.sh` after `#!`. The first three also run in a cluster.
pub const SHAPES: [(&str, &str); 16] = [
    (
        "./run.sh run test.js",
        "/bin/sh\nset -e; ./step login; k6 \"$@\"; ./step promote",
    ),
    (
        "./run.sh",
        "/bin/sh\nk6 run test.js; code=$?; ./step upload after $code; exit $code",
    ),
    (
        "./run.sh k6 run test.js",
        "/bin/sh\ntrap './step clean up after $?' EXIT; ./step seed; \"$@\"",
    ),
    ("./run.sh k6 run test.js", "/bin/sh\n./step login; exec \"$@\""),
    (
        "./run.sh run test.js",
        "/bin/sh\n./step login; exec k6 \"$@\" --out json=samples.json",
    ),
    (
        "./run.sh run test.js",
        "/bin/sh\n./step login; [ \"$1\" != run ] || set -- k6 \"$@\"; exec \"$@\"",
    ),
    (
        "sh run.sh run test.js",
        "\n./step login; k6 \"$@\" && ./step promote || ./step alert",
    ),
    (
        "./run.sh test.js",
        "/bin/sh\nif k6 run \"$1\"; then ./step passed; else ./step failed $?; fi",
    ),
    (
        "./run.sh run test.js",
        "/bin/bash\nset -o pipefail; ./step login; k6 \"$@\" | tee k6.log; ./step got $?",
    ),
    (
        "./run.sh run test.js",
        "/bin/sh\n./step login; k6 \"$@\" & trap 'kill $!' TERM; wait $!; ./step got $?",
    ),
    (
        "./run.sh run test.js",
        "/bin/sh\n./step login; k6 version; out=$(\"${BIN:-k6}\" \"$@\" 2>&1); ./step got $?",
    ),
    (
        "./run.sh run test.js",
        "/bin/sh\n./step login; timeout 170 k6 \"$@\" --summary-export=k6.json; ./step got $?",
    ),
    (
        "./run.sh run test.js",
        "/bin/sh\nexport PATH=/no/tools:$PATH; ./step login; eval \"k6 $*\"; ./step got $?",
    ),
    (
        "./run.sh run test.js",
        "/bin/sh\nmain() { ./step login; (cd . && k6 \"$@\") || exit 1; }; main \"$@\"",
    ),
    (
        "./run.sh run test.js",
        "/usr/bin/env python3\nfrom subprocess import call\nimport sys\ncall(['./step', 'login'])\n\
         call(['./step', str(call(['k6', *sys.argv[1:]]))])",
    ),
    // `usr/k6` stands for `/usr/bin/k6`, which is the agent in the manual's image for such a script.
    ("./run.sh run test.js", "/bin/sh\n./step login; usr/k6 \"$@\"; ./step got $?"),
];

/// What a script did.
#[derive(Debug, PartialEq)]
pub struct Behaviour {
    /// Each with the code that `k6` had returned, and the report that was there.
    pub steps: String,
    pub exit_code: i32,
}

/// The files of a container.
pub struct Container(pub TempDir);

impl Container {
    /// `usr_k6`: the program at the path `usr/k6`.
    pub fn new(code: &str, usr_k6: &Path) -> Self {
        let directory = TempDir::new().unwrap();
        let path = |name| directory.path().join(name);
        symlink(script("entrypoints/step"), path("step")).unwrap();
        fs::copy(script("entrypoints/test.js"), path("test.js")).unwrap();
        // A file that this process has written may still be open in another test's child, and could then not be run.
        let mut save = Command::new("sh");
        save.args(["-c", r#"printf '#!%s\n' "$0" >run.sh && chmod 755 run.sh"#, code]);
        Process::start(save.current_dir(&directory)).ends_with(0);
        for (name, program) in [("bin", &*k6()), ("usr", usr_k6)] {
            fs::create_dir(path(name)).unwrap();
            symlink(program, path(name).join("k6")).unwrap();
        }
        Self(directory)
    }

    /// `test`: such as `long passing`.
    pub fn start(&self, command: &mut Command, test: &str, target: &Target) -> Process {
        let path = format!("{}/bin:{}", self.0.path().display(), env::var("PATH").unwrap());
        command.envs([("PATH", &*path), ("TEST", test), ("TARGET", &target.url)]);
        Process::start(command.current_dir(&self.0))
    }

    pub fn run_with_plain_k6(&self, command: &str, test: &str, target: &Target) -> Behaviour {
        let mut process = self.start(Command::new("env").args(command.split(' ')), test, target);
        let behaviour = self.behaviour(&mut process);
        assert_eq!(target.requests("/order").len(), 4, "{}", process.output());
        target.forget();
        behaviour
    }

    /// Waits for the end of the command.
    pub fn behaviour(&self, process: &mut Process) -> Behaviour {
        let exit_code = process.code();
        let steps = fs::read_to_string(self.0.path().join("steps")).unwrap_or_default();
        Behaviour { steps, exit_code }
    }
}
