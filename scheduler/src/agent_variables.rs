//! Settings that `tminus` passes to tminus-agent in environment variables instead of options. An image may contain an
//! agent older than 0.4, which would reject these options, but ignores unknown variables.

use crate::cli::StageOptions;

/// The variable that passes the user's extra thresholds to an agent.
pub const THRESHOLD_VARIABLE: &str = "TMINUS_THRESHOLD";

/// The variable with the name of the runner's script, if a load test has several.
pub const SCRIPT_VARIABLE: &str = "TMINUS_SCRIPT";

/// The names and values of the variables that pass an agent its part of the load and the extra thresholds, if any.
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
