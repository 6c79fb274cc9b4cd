//! Settings that agents get in environment variables, because agents before 0.4 reject unknown options but ignore
//! unknown variables.

use crate::cli::StageOptions;

/// The variable that passes the user's extra thresholds to an agent.
pub const THRESHOLD_VARIABLE: &str = "TMINUS_THRESHOLD";

/// The variable with the name of the runner's script, if a load test has several.
pub const SCRIPT_VARIABLE: &str = "TMINUS_SCRIPT";

/// The names and values of the variables that pass these options to an agent.
pub fn agent_variables(options: &StageOptions) -> Vec<(&'static str, String)> {
    let mut variables = Vec::new();
    // Each trial of `--find-limit` generates only part of the script's load, such as `3/16`.
    if let Some(part) = options.part_of_load {
        variables.push(("TMINUS_LOAD", part.to_string()));
    }
    if !options.thresholds.is_empty() {
        let lines: Vec<String> = options.thresholds.iter().map(ToString::to_string).collect();
        variables.push((THRESHOLD_VARIABLE, lines.join("\n")));
    }
    variables
}
