//! The line about a stage's runners: how many started, how long they ran, and how punctually they started.

use program::units::{counted, duration_text};
use results::{State, Summary};

/// Returns a text such as `4 of 4 runners for 30.2s, each started within 2.9ms of its start time`.
pub fn runners_line(summary: &Summary) -> String {
    let mut line = format!("{} of {}", summary.started, counted(summary.wanted, "runner"));
    // The test's duration is known only after the runners have ended and reported their results.
    if summary.state == State::Ended
        && let Some(measured) = summary.measured()
        && measured.has_results()
    {
        let milliseconds = 1e3 * measured.merged.load_seconds;
        line += &format!(" for {}", duration_text(milliseconds));
        let skipped_milliseconds = 1e3 * measured.merged.skipped().as_secs_f64();
        if skipped_milliseconds > 0.0 {
            line += &format!(", judged without the first {}", duration_text(skipped_milliseconds));
        }
    }
    if summary.started > 1
        && let Some(spread) = summary.spread
    {
        line += &format!(
            ", each {} within {} of its start time",
            timed_event(summary),
            duration_text(spread.measured)
        );
        match spread.at_most {
            Some(at_most) if at_most > spread.measured => {
                line += &format!(" (at most {} with clock error)", duration_text(at_most));
            }
            // Clock errors add nothing, for example if all runners are on one machine.
            Some(_) => {}
            None => line += " by its own clock",
        }
    }
    if summary.is_interleaved {
        line += ", arrivals interleaved";
    }
    line
}

/// What the spread of the start was measured at.
fn timed_event(summary: &Summary) -> &'static str {
    let mut started = summary
        .runners
        .iter()
        .filter(|runner| runner.behind_plan.is_some());
    if summary.measured().is_some() {
        "started"
    } else if started.all(|runner| runner.resumed.is_some()) {
        "resumed"
    } else {
        "was told to resume"
    }
}

/// Returns a text such as `main: 4 of 4 runners for 30.2s, each started within 2.9ms of its start time`.
pub fn runners_line_with_stage(summary: &Summary) -> String {
    format!("{}: {}", summary.stage_label, runners_line(summary))
}
