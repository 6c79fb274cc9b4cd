//! Prints a stage's events, other than the numbers of its load.

use std::sync::{LazyLock, Mutex};
use std::time::Duration;

use coordinator::Event;
use model::{GroupedRunners, StageOutcome};
use program::terminal::{erase_block, print_error_line};
use program::units::counted;
use program::{lock, warn_once};
use screen::Progress;

const MAX_ERRORS_OF_SCRIPT: usize = 5;
const OVERLOAD_WARNING: &str = "a runner is overloaded: k6 cannot write its samples in time, so live metrics and \
    abortOnFail are late, and the test ends early if memory gets short. Use more runners, with less load on each, or --start-only";

/// All stages write to the same log, which gets a line only now and then.
static PROGRESS: LazyLock<Mutex<Progress>> = LazyLock::new(Mutex::default);

/// `is_one_of_many`: whether the command repeats the test, so that its routine would fill the screen.
pub fn print_event(outcome: &StageOutcome, event: Event, is_one_of_many: bool) {
    let mut progress = lock(&PROGRESS);
    let shows_progress = !hides_progress(outcome, is_one_of_many);
    match event {
        Event::Waiting { line, line_for_log, log_every } => {
            if shows_progress {
                progress.show(&outcome.with_stage(fitting_line(line, line_for_log)), log_every);
            }
        }
        Event::Finishing(line) => {
            if shows_progress {
                progress.show(&outcome.with_stage(line), Duration::ZERO);
            }
        }
        Event::Running { .. } => {}
        Event::WaitOver => erase_block(),
        Event::Routine(_) | Event::Overloaded if is_one_of_many => {}
        Event::News(line) | Event::Routine(line) => {
            if !outcome.shows_k6 {
                progress.say(&outcome.with_stage(line));
            }
        }
        Event::Overloaded => warn_once(OVERLOAD_WARNING),
        Event::Quiet => screen::forbid_block(),
        Event::Stopping(runners) => {
            let mut line = format!("stopping {}, then teardown()", counted(runners, "runner"));
            if screen::is_interactive() {
                line += "; press Ctrl-C again to stop immediately";
            }
            progress.say(&line);
        }
        Event::Killing => progress.say("killing them now"),
        Event::Ended => print_errors_of_script(outcome),
    }
}

pub fn fitting_line<'a>(for_terminal: &'a str, for_log: &'a str) -> &'a str {
    if screen::can_draw_block() { for_terminal } else { for_log }
}

/// With a single local runner, the terminal shows k6's own progress.
pub fn hides_progress(outcome: &StageOutcome, is_one_of_many: bool) -> bool {
    outcome.shows_k6 || (is_one_of_many && !screen::can_draw_block())
}

/// Prints the errors that have ended runners, in the script's own words. They may be secret, so no result has them.
fn print_errors_of_script(outcome: &StageOutcome) {
    if outcome.shows_k6 {
        return;
    }
    let mut runners = GroupedRunners::default();
    for runner in &outcome.runners {
        if let Some(report) = &runner.report
            && let Some(error) = &report.end.error_of_script
        {
            runners.add(runner, error);
        }
        for end_of_log in &runner.ends_of_logs {
            runners.add(runner, end_of_log);
        }
    }
    print_errors(runners);
}

pub fn print_errors(runners: GroupedRunners) {
    for line in runners.lines().iter().take(MAX_ERRORS_OF_SCRIPT) {
        print_error_line(format_args!("error: {line}"));
    }
}
