//! Checks that the pod has the variables that `tminus run` expects from its `envFrom`.

use std::env;

use program::K6Command;
use protocol::needed_variables::{NEEDED_VARIABLES, advice_to_pass, advice_to_unset};

use crate::end::EndReason;

/// Without one of them, the script would take its fallback, and test something else.
pub fn check_variables(command: &K6Command) -> Result<(), EndReason> {
    let needed = env::var(NEEDED_VARIABLES).unwrap_or_default();
    let missing = missing_variables(&needed, command);
    if missing.is_empty() {
        return Ok(());
    }
    // A report keeps only the first line of a reason.
    Err(EndReason::Usage(format!(
        "{}. {}",
        advice_to_pass(&missing),
        advice_to_unset(&missing)
    )))
}

fn missing_variables<'a>(needed: &'a str, command: &K6Command) -> Vec<&'a str> {
    // The pod's own command may pass a variable as a flag.
    let flags = command.values("env");
    let names_in_flags: Vec<_> = flags
        .iter()
        .filter_map(|flag| flag.split('=').next())
        .collect();
    needed
        .split_terminator(',')
        .filter(|name| env::var_os(name).is_none() && !names_in_flags.contains(name))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;

    #[test]
    fn a_variable_comes_from_the_environment_or_from_a_flag() {
        let words = ["k6", "run", "-e", "IN_FLAG=1", "a.js"].map(OsString::from);
        let command = K6Command::with_program(words.to_vec(), 0);
        assert!(missing_variables("", &command).is_empty());
        assert_eq!(missing_variables("PATH,NOWHERE,IN_FLAG", &command), ["NOWHERE"]);
    }
}
