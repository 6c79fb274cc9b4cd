//! The variables of the user's shell that a test reads, and that `tminus run` does not pass on. With `envFrom`, only a
//! pod knows whether it has them. So either program may have to say that they are missing.

/// Makes an agent fail unless it has these variables. Their names are separated by commas.
pub const NEEDED_VARIABLES: &str = "TMINUS_NEEDED_VARIABLES";

pub fn advice_to_pass(names: &[&str]) -> String {
    format!(
        "the runners do not get these variables, which are set here, and which the test reads: {}. To pass them on: -e {}",
        names.join(", "),
        names.join(" -e ")
    )
}

pub fn advice_to_unset(names: &[&str]) -> String {
    format!("To run the test without them: env -u {} tminus run …", names.join(" -u "))
}
