//! Shows that a long wait is still going on.

use std::pin::pin;
use std::time::Duration;

use tokio::time::sleep;

use crate::terminal::print_error_line;

/// A *sign of life* is a line that shows the user that `tminus` is still waiting.
const FIRST_SIGN_OF_LIFE_AFTER: Duration = Duration::from_secs(5);
const SIGN_OF_LIFE_INTERVAL: Duration = Duration::from_mins(1);

/// Waits for something that may take minutes. Prints a line after some seconds and then every minute, so that the user
/// knows that it is still waiting.
pub async fn with_signs_of_life<T>(
    waiting: impl Future<Output = T>,
    line: impl Fn() -> String,
) -> T {
    let mut waiting = pin!(waiting);
    let mut delay = FIRST_SIGN_OF_LIFE_AFTER;
    loop {
        tokio::select! {
            output = &mut waiting => return output,
            () = sleep(delay) => print_error_line(line()),
        }
        delay = SIGN_OF_LIFE_INTERVAL;
    }
}
