//! The files of a command with several tests, or of a suite.
//!
//! Each test writes its own files: the first in the directory of the results, and the others in `test-2` and so on.
//! The first test's result is then set aside in `test-1`, and the command's unfinished one takes its place. In the end, it
//! comes back if it is the whole story. In a suite, the first test is known to have a successor when it is written.

use std::fs;

use anyhow::Result;
use report::{CommandResult, Deliverable, HTML_REPORT_FILE, html, subdirectory};
use results::{OutputDirectory, ResultOptions};

use crate::files::part_marker::unmark;
use crate::files::result_files::{copy_result, move_result, remove_result_files, write};
use crate::{BuildEnd, Delivery, deliver, why_not_saved};

/// Copies the result of a command's first test to `test-1`. Its other files stay where the command's next step finds them.
pub fn set_first_result_aside(directory: &OutputDirectory) -> Result<()> {
    copy_result(directory, &directory.join(subdirectory(1)))
}

pub fn deliver_command(
    command: &mut CommandResult,
    directory: Option<OutputDirectory>,
    options: &ResultOptions,
) {
    let mut is_written = !command.is_suite && command.is_told_by_only_test();
    let arranged = match &directory {
        Some(directory) if is_written => bring_back_only_test(command, directory),
        Some(directory) => arrange_tests(command, directory),
        None => Ok(()),
    };
    if let Err(error) = arranged {
        // The first test's files may still be there. They are replaced only if they must not say that it has passed.
        match why_not_saved(&error, options.needs_files()) {
            Some(why) => {
                let Ok(()) = command.fail_as_not_saved(why);
                is_written = false;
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

fn is_first_set_aside(command: &CommandResult) -> bool {
    command.tests.first().is_some_and(|test| test.is_set_aside)
}

fn bring_back_only_test(command: &CommandResult, directory: &OutputDirectory) -> Result<()> {
    if !is_first_set_aside(command) {
        return Ok(());
    }
    let aside = directory.join(subdirectory(1));
    remove_result_files(directory)?;
    copy_result(&aside, directory)?;
    remove_result_files(&aside)?;
    unmark(&aside)?;
    // It stays if it has other files.
    let _ = fs::remove_dir(aside.path());
    Ok(())
}

/// Moves the first test's files to `test-1`, and links each test's page to the list. When a test wrote its page, it may
/// not have been known that there would be one.
fn arrange_tests(command: &CommandResult, directory: &OutputDirectory) -> Result<()> {
    if is_first_set_aside(command) {
        remove_result_files(directory)?;
    }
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
