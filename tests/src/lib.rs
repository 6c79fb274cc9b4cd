//! What the tests need: the programs, a target for the load, and processes that end with their test.

pub mod api_server;
pub mod busy_machine;
pub mod clusters;
pub mod daemon;
pub mod gateway;
pub mod job;
pub mod limited;
pub mod local;
pub mod logins;
pub mod mode;
pub mod monitoring;
pub mod node;
pub mod ntp;
pub mod process;
pub mod random;
pub mod relay;
pub mod run;
pub mod schema;
pub mod skewed_clock;
pub mod target;
pub mod together;

use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{env, fs};

use serde_json::Value;

pub use api_server::ApiServer;
pub use busy_machine::as_with_enough_cpu;
pub use clusters::Clusters;
pub use daemon::Daemon;
pub use job::Job;
pub use limited::{Limited, Overload};
pub use local::Local;
pub use logins::Logins;
pub use mode::Mode;
pub use node::Node;
pub use process::Process;
pub use random::Random;
pub use relay::Relay;
pub use run::Run;
pub use skewed_clock::SkewedClock;
pub use target::Target;
pub use together::assert_median_start_is_together;

/// Long enough for any machine. What a test waits for usually happens at once.
const LIMIT: Duration = Duration::from_mins(3);

/// Calls `find` until it finds something, and returns that.
///
/// # Panics
/// After three minutes. `what` is named then.
#[track_caller]
pub fn until<T>(what: &str, find: impl FnMut() -> Option<T>) -> T {
    until_within(LIMIT, what, find)
}

/// The same for what may take longer.
#[track_caller]
pub fn until_within<T>(limit: Duration, what: &str, mut find: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        let asked_at = Instant::now();
        if let Some(found) = find() {
            return found;
        }
        assert!(began.elapsed() < limit, "waited in vain for {what}");
        // A costly question, such as one to kubectl, must leave the CPUs to what it waits for.
        let pause = 3 * asked_at.elapsed();
        sleep(pause.clamp(Duration::from_millis(20), Duration::from_millis(750)));
    }
}

/// The number in a field of a result. Comparing the `Option` of `as_f64` instead would let a missing field pass,
/// because `None` is less than any number.
///
/// # Panics
/// If it is not a number.
#[track_caller]
pub fn number(field: &Value) -> f64 {
    field
        .as_f64()
        .unwrap_or_else(|| panic!("{field} is not a number"))
}

/// A percentile as k6 calculates it.
///
/// # Panics
/// If there are no samples.
pub fn percentile(samples: &[f64], percent: f64) -> f64 {
    let mut sorted = samples.to_vec();
    sorted.sort_by(f64::total_cmp);
    let rank = percent / 100.0 * (sorted.len() - 1) as f64;
    let [below, above] = [rank.floor(), rank.ceil()].map(|rank| sorted[rank as usize]);
    below + (above - below) * rank.fract()
}

/// # Panics
/// Without `/proc`.
pub fn is_root() -> bool {
    fs::metadata("/proc/self").unwrap().uid() == 0
}

/// The directory of this repository.
pub fn project() -> PathBuf {
    let tests = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    let project = tests.parent().unwrap();
    project.to_owned()
}

/// One of today's programs, such as `tminus-agent`.
///
/// # Panics
/// If it was not built before the tests.
pub fn program(name: &str) -> PathBuf {
    // The programs of a test cluster's images, or of a release.
    if let Some(directory) = env::var_os("TMINUS_PROGRAMS") {
        let program = project().join(directory).join(name);
        if program.is_file() {
            return program;
        }
    }
    // A test is in target/debug/deps, and the programs are in target/debug.
    let test = env::current_exe().unwrap();
    for directory in test.ancestors() {
        let program = directory.join(name);
        if program.is_file() {
            return program;
        }
    }
    panic!("there is no {name}: run `cargo build --workspace` first")
}

/// Writes a script that anybody may run.
///
/// # Panics
/// If it cannot be written.
pub fn write_program(path: &Path, text: impl AsRef<[u8]>) {
    fs::write(path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// The real k6: the one in `K6`, or else the one that `tools/get.sh` chooses.
///
/// # Panics
/// If there is none.
pub fn k6() -> PathBuf {
    static K6: LazyLock<PathBuf> = LazyLock::new(|| {
        let mut get = Command::new(project().join("tools/get.sh"));
        let found = get.arg("k6").output().unwrap();
        assert!(found.status.success(), "{}", String::from_utf8_lossy(&found.stderr));
        project().join(String::from_utf8_lossy(&found.stdout).trim_end())
    });
    K6.clone()
}

/// Whether the tested k6 has a feature that came with the version `since`, such as `[0, 58]`. If not, this says so, also
/// in a test that passes.
///
/// # Panics
/// If k6 does not tell its version.
pub fn k6_has(feature: &str, since: [u32; 2]) -> bool {
    let output = Command::new(k6()).arg("version").output();
    let text = String::from_utf8_lossy(&output.unwrap().stdout).into_owned();
    let (_name, version) = text.split_once(" v").expect("it is like `k6 v1.2.3`");
    let numbers: Vec<_> = version
        .split('.')
        .map_while(|number| number.parse::<u32>().ok())
        .collect();
    let has_feature = numbers[..2] >= since[..];
    if !has_feature {
        // The test harness would hide `eprintln!`.
        let _ = writeln!(io::stderr(), "not tested, because this k6 does not have it: {feature}");
    }
    has_feature
}

/// A k6 script of the tests, such as `load.js`.
pub fn script(name: &str) -> PathBuf {
    project().join("tests/scripts").join(name)
}
