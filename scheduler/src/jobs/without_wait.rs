//! The options that cannot work if `tminus start` exits when the main test starts.

use std::env;

use coordinator::Others;
use model::{Error, check};
use observe::ObserveOptions;
use program::shell_quoted;
use program::terminal::print_error_line;

use crate::cli::TestOptions;

/// Some of them get only a warning, because pipelines that have them must keep working.
pub fn check_without_wait(test: &TestOptions, target: &ObserveOptions) -> Result<(), Error> {
    let aborts_others =
        test.stage.on_lost == Others::Abort || test.stage.on_failure == Some(Others::Abort);
    check(!aborts_others, "--on-lost and --on-failure need --wait")?;
    check(test.stage.stop_if_missed.is_empty(), "--stop-if-missed needs --wait")?;
    check(test.stage.tests.is_none(), "--tests needs --wait")?;
    let consequence = if !test.result.baselines.is_empty() {
        "nothing is compared with --baseline"
    } else if test.result.results.is_some() && test.stage.start_only {
        "the files in --results do not say how the test ended"
    } else if test.result.results.is_some() {
        "the files in --results contain no metrics"
    } else if target.is_wanted() {
        "the target is not observed during the main test"
    } else {
        return Ok(());
    };
    let words: Vec<_> = env::args_os()
        .map(|word| shell_quoted(&word.to_string_lossy()))
        .collect();
    print_error_line(format_args!(
        "warning: without --wait, {consequence}. To get the result, now or later:\n  {} --wait",
        words.join(" ")
    ));
    Ok(())
}
