//! The option `--baseline`. One of its paths can name many runs, which clap cannot derive.

use std::ops::{Deref, DerefMut};
use std::slice;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

use crate::compare::baseline::Baseline;

/// The ID of the clap group with `--baseline` and `--history`. `--baseline-fail` requires one of them.
pub const EARLIER_RUNS: &str = "earlier runs";
const ID: &str = "baselines";

#[derive(Debug, Clone, Default)]
pub struct ChosenRuns(Vec<Baseline>);

impl Args for ChosenRuns {
    fn augment_args(command: Command) -> Command {
        let option = Arg::new(ID)
            .long("baseline")
            .value_name("FILE")
            .num_args(1..)
            .action(ArgAction::Append)
            .value_parser(|path: &str| Baseline::read(path.as_ref()))
            .group(EARLIER_RUNS)
            .help(
                "Compare the result with earlier runs: each is a --results directory, a summary.json, k6's JSON \
                 summary, or a directory of these",
            );
        command.arg(option)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for ChosenRuns {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let runs_by_path = matches.get_many::<Vec<Baseline>>(ID).unwrap_or_default();
        Ok(Self(runs_by_path.flatten().cloned().collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        if matches.contains_id(ID) {
            *self = Self::from_arg_matches(matches)?;
        }
        Ok(())
    }
}

impl Deref for ChosenRuns {
    type Target = Vec<Baseline>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for ChosenRuns {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

impl<'a> IntoIterator for &'a ChosenRuns {
    type Item = &'a Baseline;
    type IntoIter = slice::Iter<'a, Baseline>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}
