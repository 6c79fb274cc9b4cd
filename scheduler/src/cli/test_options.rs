//! The options that `tminus start`, `tminus run` and `tminus local` have in common.

use clap::Args;
use coordinator::StageOptions;
use protocol::{LOAD_VARIABLE, LoadPart, SKIP_VARIABLE, THRESHOLD_VARIABLE};
use results::{ResultOptions, is_about_target};

use super::given_options::GivenOptions;

#[derive(Debug, Clone, Args)]
pub struct TestOptions {
    #[command(flatten)]
    pub given: GivenOptions,
    #[command(flatten)]
    pub result: ResultOptions,
    #[command(flatten)]
    pub stage: StageOptions,
    /// The fraction of the script's load to generate, set by `--find-limit` for each trial. `None` for the full load.
    #[arg(skip)]
    pub part_of_load: Option<LoadPart>,
}

impl TestOptions {
    /// The environment variables that pass an agent its part of the load, and what to judge. An image may
    /// contain an agent older than 0.4, which would reject these as options, but ignores unknown variables.
    pub fn agent_variables(&self) -> Vec<(&'static str, String)> {
        let mut variables = Vec::new();
        // Each trial of `--find-limit` generates only part of the script's load, such as `3/16`.
        if let Some(part) = self.part_of_load {
            variables.push((LOAD_VARIABLE, part.to_string()));
        }
        if let Some(time) = self.result.skip_first {
            variables.push((SKIP_VARIABLE, format!("{}ns", time.as_nanos())));
        }
        let mut thresholds = self.result.thresholds.clone();
        thresholds.retain(|threshold| !is_about_target(&threshold.metric));
        if !thresholds.is_empty() {
            let lines: Vec<String> = thresholds.iter().map(ToString::to_string).collect();
            variables.push((THRESHOLD_VARIABLE, lines.join("\n")));
        }
        variables
    }
}
