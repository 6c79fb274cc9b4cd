//! The options of `tminus local`.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use kubernetes::{ClusterOptions, RunnerCounts};
use model::{Error, Stage, StageKind, check, script_names};
use protocol::StageSettings;

use super::command_name::other_names;
use super::script_position::is_script;
use super::{LimitOptions, TestOptions, WarmUpOptions};

#[derive(Debug, Clone, Args)]
// `--lead` (in `StageOptions`) is how far ahead the start time is set. It gets a shorter default than in a cluster,
// because runners on one machine receive the start time within a tenth of a second.
#[command(mut_arg("lead", |lead| lead.default_value("1s")))]
pub struct LocalOptions {
    /// The k6 script to run, or several that run at the same time
    #[arg(value_name = "SCRIPT")]
    pub scripts: Vec<OsString>,
    /// Number of runners for each script, or one number per script: search=2,checkout=6
    #[arg(value_name = "N", long, default_value = "1")]
    pub runners: RunnerCounts,
    /// Set an environment variable for the script. NAME alone passes on your shell's variable
    #[arg(short, long, value_name = "NAME[=VALUE]", value_parser = parse_variable)]
    pub env: Vec<(String, String)>,
    /// Share the script's load between the runners, instead of having each one generate the full load
    #[arg(long)]
    pub split: bool,
    /// When the script's setup() runs: `early` = before the start time, `k6` = after the start time, `once` = before
    /// the start time, in a
    /// single runner that shares the data with the others
    #[arg(long, value_name = "WHEN", default_value = "early")]
    pub setup: String,
    /// How often a COMMAND runs: `once` = each `k6 run` in it becomes a test with all runners, `per-runner` = in each
    /// runner, with TMINUS_INDEX [default: per-runner if the command's code mentions TMINUS_INDEX or TMINUS_RUNNER]
    #[arg(long, value_name = "MODE")]
    pub command_runs: Option<CommandRuns>,
    /// Directory for logs and results [default: tminus-local/TIME]
    #[arg(value_name = "DIR", long)]
    pub dir: Option<PathBuf>,
    /// The tminus-agent binary to use [default: the tminus-agent next to tminus]
    #[arg(value_name = "FILE", long)]
    pub agent: Option<PathBuf>,
    /// After `--`: flags for k6 if there is a SCRIPT, otherwise the command that starts k6, such as `k6 run SCRIPT` or
    /// `npm run load`
    #[arg(last = true, value_name = "K6 FLAGS or COMMAND")]
    pub command: Vec<OsString>,
    #[command(flatten)]
    pub test: TestOptions,
    #[command(flatten)]
    pub limit: LimitOptions,
    #[command(flatten)]
    pub before: WarmUpOptions,
    /// Set if the test is a `k6 run` in the user's command.
    #[arg(skip)]
    pub in_command: Option<InCommand>,
}

/// How often the user's command runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum CommandRuns {
    Once,
    PerRunner,
}

/// What a `k6 run` in the user's command needs besides its words.
#[derive(Debug, Clone)]
pub struct InCommand {
    pub test_name: String,
    /// Where the command has started k6.
    pub working_directory: PathBuf,
}

/// One of the commands that start k6, and its runners.
pub struct LocalScript {
    /// The name of the script. None if there is only one.
    pub name: Option<String>,
    /// The command that starts k6.
    pub command: Vec<OsString>,
    pub runners: usize,
}

impl LocalOptions {
    pub fn stages(&self) -> Vec<Stage> {
        match self.before.warm_up {
            Some(_) => vec![Stage::added_warm_up(), Stage::main()],
            None => vec![Stage::main()],
        }
    }

    pub fn settings_of(&self, stage: &Stage) -> StageSettings {
        match (&self.before.warm_up, stage.kind) {
            (Some(warm_up), StageKind::AddedWarmUp) => self.test.settings_of_warm_up(warm_up),
            _ => self.test.settings(),
        }
    }

    /// What to run, and with how many runners. Fails if the command line is wrong.
    pub fn scripts(&self) -> Result<Vec<LocalScript>, Error> {
        if self.scripts.len() < 2 {
            return Ok(vec![self.single_script()?]);
        }
        // clap puts every positional word before `--` into `scripts`, even if it is not a script.
        if !self.scripts.iter().all(is_script) {
            return Err(self.misplaced_words_error());
        }
        check(self.setup != "once", "--setup once works only with one script: leave it out")?;
        let paths: Vec<&Path> = self.scripts.iter().map(Path::new).collect();
        let owned_names = script_names(&paths)?;
        let names: Vec<&str> = owned_names.iter().map(String::as_str).collect();
        let counts = self.count_runners(&names)?;
        let k6_flags = &self.command;
        let mut scripts = Vec::new();
        for (index, script) in self.scripts.iter().enumerate() {
            scripts.push(LocalScript {
                name: Some(names[index].to_owned()),
                command: k6_run(k6_flags, script),
                runners: counts[index],
            });
        }
        Ok(scripts)
    }

    /// Lets `--history` find the command's earlier runs, unless `--history-name` says which those are.
    pub fn with_other_names(mut self) -> Self {
        if self.scripts.is_empty() && self.test.result.history_name.is_none() {
            self.test.result.other_names = other_names(&self.command);
        }
        self
    }

    /// The command after `--`. None if the user named a script instead.
    pub fn users_command(&self) -> Option<&[OsString]> {
        let has_script = !self.scripts.is_empty() || is_script(self.command.first()?);
        if has_script { None } else { Some(&self.command) }
    }

    /// What to run if the user gave one script, or a command instead.
    fn single_script(&self) -> Result<LocalScript, Error> {
        let RunnerCounts::Same(runners) = self.runners else {
            return Err(Error::Usage("with one script, --runners must be one number".to_owned()));
        };
        Ok(LocalScript { name: None, command: self.k6_command()?, runners })
    }

    /// The number of runners for each of the scripts with these names.
    fn count_runners(&self, names: &[&str]) -> Result<Vec<usize>, Error> {
        // `by_script` returns a number for each script in each cluster. This machine counts as the only cluster.
        let this_machine = [ClusterOptions::default()];
        let counts = self.runners.by_script(names, &this_machine)?;
        Ok(counts.into_iter().flatten().collect())
    }

    /// The command that starts k6, if there is at most one script.
    fn k6_command(&self) -> Result<Vec<OsString>, Error> {
        if let Some(script) = self.scripts.first() {
            if !is_script(script) && program::is_other_script(Path::new(script)) {
                let command = script.display();
                return Err(Error::Usage(format!(
                    "write `--` before a command: tminus local -- {command}"
                )));
            }
            // `tminus local script.js -- --vus 2`
            let k6_flags = &self.command;
            return Ok(k6_run(k6_flags, script));
        }
        match self.command.as_slice() {
            [] => Err(Error::Usage(
                "specify a script, or the command that starts k6: tminus local script.js, or \
                 tminus local -- npm run load"
                    .to_owned(),
            )),
            // `tminus local -- script.js --vus 2`
            [script, flags @ ..] if is_script(script) => Ok(k6_run(flags, script)),
            // `tminus local -- npm run load`
            other_command => Ok(other_command.to_vec()),
        }
    }

    /// The error if not all words before `--` are scripts.
    fn misplaced_words_error(&self) -> Error {
        let first = &self.scripts[0];
        // As in `tminus local run script.js`, or `tminus local script.js 10s`.
        let looks_like_k6_arguments = first == "run" || is_script(first);
        if looks_like_k6_arguments {
            return Error::Usage(
                "write k6's flags after `--`: tminus local script.js -- --vus 2".to_owned(),
            );
        }
        let words = self.scripts.join(" ".as_ref());
        let command = words.display();
        Error::Usage(format!(
            "write `--` before a command: tminus local -- {command}. If this is a path with spaces, quote it"
        ))
    }
}

fn k6_run(flags: &[OsString], script: &OsString) -> Vec<OsString> {
    let mut words = vec!["k6".into(), "run".into()];
    words.extend_from_slice(flags);
    words.push(script.clone());
    words
}

/// Reads `NAME=VALUE`, or `NAME` for a variable of this process.
fn parse_variable(text: &str) -> Result<(String, String), &'static str> {
    match text.split_once('=') {
        Some(("", _value)) => Err("write it like TARGET=http://localhost:8080"),
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
        None => match env::var(text) {
            Ok(value) => Ok((text.to_owned(), value)),
            Err(_) => {
                Err("it is not set here: export it, or write it like TARGET=http://localhost:8080")
            }
        },
    }
}
