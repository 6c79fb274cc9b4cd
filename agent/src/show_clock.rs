//! `tminus-agent clock`: shows whether this machine's clock is accurate enough for a runner, and how far off it is.

use program::Output;
use program::terminal::print_error_line;
use program::units::ahead_or_behind;
use protocol::exit;
use serde_json::json;

use crate::agent_options::{ClockOptions, TimeSource};
use crate::clock::{Bounds, Clock, ClockError};

/// Measures the clock, prints the time, and returns the exit code.
pub async fn show_clock(options: &ClockOptions) -> u8 {
    if options.source.ntp == TimeSource::ApiServer {
        print_error_line(
            "tminus-agent: `api-server` only compares the clocks of a run's nodes. To check this one, name NTP servers \
             with --ntp",
        );
        return exit::USAGE;
    }
    let clock = Clock::new(&options.source);
    // This is an error if the clock is not accurate enough to start a test.
    let reading = clock.measure_once().await;
    let machine_ahead = clock.now().ok().and_then(seconds_of_machine_ahead);
    match options.output {
        Output::Json => println!("{}", as_json(&reading, machine_ahead)),
        Output::Text => println!("{}", as_text(&reading, machine_ahead)),
    }
    match reading {
        Ok(_) => 0,
        Err(_) => exit::CLOCK,
    }
}

/// How far this machine's clock is ahead of the measured time. None if nothing was measured.
fn seconds_of_machine_ahead(now: Bounds) -> Option<f64> {
    let ahead = now.machine_time - now.midpoint();
    now.reference.map(|_| ahead.as_seconds_f64())
}

/// `reading`: the time with its possible error, or why the clock is not accurate enough.
fn as_json(reading: &Result<Bounds, ClockError>, machine_ahead: Option<f64>) -> String {
    let document = match reading {
        Ok(now) => json!({
            "fit": true,
            "utc": now.best_guess(),
            // Null if the clock's error is unknown.
            "errorSeconds": now.error().map(|error| error.as_secs_f64()),
            "machineAheadSeconds": machine_ahead,
            "problem": null,
        }),
        Err(problem) => json!({
            "fit": false,
            "utc": null,
            "errorSeconds": null,
            "machineAheadSeconds": machine_ahead,
            "problem": problem.to_string(),
        }),
    };
    document.to_string()
}

fn as_text(reading: &Result<Bounds, ClockError>, machine_ahead: Option<f64>) -> String {
    let mut text = match reading {
        // `error()` is how far off the time can be, if that is known.
        Ok(now) => match now.error() {
            Some(error) => format!("{}, at most {error:.1?} off", now.best_guess()),
            None => format!("{}, not measured", now.best_guess()),
        },
        Err(problem) => format!("this clock is not accurate enough for a runner: {problem}"),
    };
    if let Some(seconds) = machine_ahead {
        text += &format!("\nthis machine's own clock is {}", ahead_or_behind(seconds));
    }
    text
}
