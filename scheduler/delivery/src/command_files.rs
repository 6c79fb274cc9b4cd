//! The files of a command with several tests, or of a suite.
//!
//! Each test writes its own files: the first in the directory of the results, and the others in `test-2` and so on.
//! If that is not the whole story, the first test's files move to `test-1`, and the command's take their place. In a
//! suite, the first test is known to have a successor when it is written.

use std::fs;

use anyhow::Result;
use report::{CommandResult, Deliverable, HTML_REPORT_FILE, html, subdirectory};
use results::{OutputDirectory, ResultOptions};

use crate::files::result_files::{move_result, write};
use crate::{BuildEnd, Delivery, deliver, why_not_saved};

pub fn deliver_command(
    command: &mut CommandResult,
    directory: Option<OutputDirectory>,
    options: &ResultOptions,
) {
    let mut is_written = !command.is_suite && command.is_told_by_only_test();
    if let Some(directory) = directory.as_ref().filter(|_| !is_written)
        && let Err(error) = arrange_tests(command, directory)
    {
        // The first test's files may still be there. They are replaced only if they must not say that it has passed.
        match why_not_saved(&error, options.needs_files()) {
            Some(why) => {
                let Ok(()) = command.fail_as_not_saved(why);
            }
            None => is_written = true,
        }
    }
    let build = Some(BuildEnd { subject: command.subject(), runs: command.runs(), options });
    let Ok(()) = deliver(
        command,
        Delivery { is_written, build, ..Delivery::for_test(directory, options) },
    );
}

/// Moves the first test's result to `test-1`, and links each test's page to the list. When a test wrote its page, it may
/// not have been known that there would be one.
fn arrange_tests(command: &CommandResult, directory: &OutputDirectory) -> Result<()> {
    // Otherwise, a `summary.json` there is an earlier run's, which `--baseline` has needed.
    let has_first_result = command
        .tests
        .first()
        .is_some_and(|test| test.json.is_some());
    if has_first_result && !command.is_suite {
        // The report of `--find-limit` has links to its trials.
        let is_its_part = |name: &str| name.starts_with("trial-") || name == protocol::WARM_UP;
        move_result(directory, &directory.join(subdirectory(1)), is_its_part)?;
    }
    for test in &command.tests {
        let of_test = directory.join(subdirectory(test.number));
        if let Ok(page) = fs::read_to_string(of_test.path().join(HTML_REPORT_FILE)) {
            write(&of_test, HTML_REPORT_FILE, &html::with_link_to_list(&page))?;
        }
    }
    Ok(())
}
