//! The line about a stage's runners: how many started, how long they ran, and how far apart they started.

use crate::result::{State, Summary};
use crate::units::{counted, duration_text};

/// Returns a text such as `4 of 4 runners for 30.2s, first requests within 2.9ms, answered within 4.1ms`.
pub fn runners_line(summary: &Summary) -> String {
    let mut line = format!("{} of {}", summary.started, counted(summary.wanted, "runner"));
    // The test's duration is known only after the runners have ended and reported their results.
    if summary.state == State::Ended && summary.has_results() {
        let milliseconds = 1e3 * summary.merged.load_seconds;
        line += &format!(" for {}", duration_text(milliseconds));
    }
    if summary.started > 1
        && let Some(spread) = summary.spread
    {
        // `answered` is the time until each runner had its first response. It is missing if the test sends no requests,
        // or if an agent is too old (up to 0.5.0) to report that time. The text then does not mention requests.
        let are_requests_known = spread.answered.is_some();
        let event = if are_requests_known { "first requests" } else { "started" };
        line += &format!(", {event} within {}", duration_text(spread.measured));
        match spread.at_most {
            Some(at_most) if at_most > spread.measured => {
                line += &format!(" (at most {} with clock error)", duration_text(at_most));
            }
            // Clock errors add nothing, for example if all runners are on one machine.
            Some(_) => {}
            None => line += " (clock error unknown)",
        }
        if let Some(answered) = spread.answered {
            line += &format!(", answered within {}", duration_text(answered));
        }
    }
    line
}

/// Returns a text such as `main: 4 of 4 runners for 30.2s, first requests within 2.9ms, answered within 4.1ms`.
pub fn runners_line_with_stage(summary: &Summary) -> String {
    format!("{}: {}", summary.stage, runners_line(summary))
}
