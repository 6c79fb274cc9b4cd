//! What k6 costs, for the benchmarks. The program `measured` records it.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::{k6, program, script};

/// The words that make `tminus` run a command in one runner.
const IN_ONE_RUNNER: [&str; 4] = ["local", "--runners", "1", "--"];

#[derive(Clone, Copy)]
pub struct Cost {
    pub cpu_microseconds: f64,
    pub megabytes: f64,
    pub seconds: f64,
}

/// How k6 runs, and whose cost counts.
#[derive(Clone, Copy)]
pub enum Measured {
    K6Alone,
    K6InTminus,
    /// The agent and the scheduler count too.
    K6AndTminus,
}

impl Measured {
    /// Runs a script of the tests in `directory`. `options` are for `k6 run`.
    ///
    /// # Panics
    /// If the test fails.
    pub fn run(self, name: &str, options: &[&str], target: &str, directory: &Path) -> Cost {
        let file = directory.join("cost");
        let status = self
            .command()
            .arg(k6())
            .args(["run", "--quiet"])
            .args(options)
            .arg(script(name))
            .env("TARGET", target)
            .env("K6_NO_USAGE_REPORT", "true")
            .env("MEASURED", &file)
            .current_dir(directory)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status();
        assert!(status.expect("it is built").success());
        read_last_cost(&file)
    }

    /// The words before k6.
    fn command(self) -> Command {
        let (measured, tminus) = (program("measured"), program("tminus"));
        match self {
            Self::K6Alone => Command::new(measured),
            Self::K6InTminus => {
                let mut command = Command::new(tminus);
                command.args(IN_ONE_RUNNER).arg(measured);
                command
            }
            Self::K6AndTminus => {
                let mut command = Command::new(measured);
                command.arg(tminus).args(IN_ONE_RUNNER);
                command
            }
        }
    }
}

/// The last line is for the test, because `k6 archive` has run before.
fn read_last_cost(file: &Path) -> Cost {
    let lines = fs::read_to_string(file).expect("it is written");
    let last_line = lines.lines().last().expect("k6 has run");
    let mut figures = Vec::new();
    for figure in last_line.split(' ') {
        figures.push(figure.parse().expect("it is a number"));
    }
    let [cpu_microseconds, kilobytes, milliseconds] = figures[..] else {
        panic!("{last_line}");
    };
    Cost {
        cpu_microseconds,
        megabytes: kilobytes / 1e3,
        seconds: milliseconds / 1e3,
    }
}

/// The median of one figure over several rounds.
pub fn median<T>(rounds: &[T], figure: fn(&T) -> f64) -> f64 {
    crate::percentile(&Vec::from_iter(rounds.iter().map(figure)), 50.0)
}
