//! What `tminus` and `tminus-agent` need as command-line programs: options, the log, signals, the terminal, a clock that
//! is never set, and k6's command line. Nothing here knows about runners or their results.

mod cannot_run;
mod command_line;
pub mod comments;
mod k6;
mod locking;
mod log_commands;
mod logging;
pub mod secret_names;
pub mod signals;
pub mod signs_of_life;
pub mod steady_clock;
pub mod terminal;
pub mod terminal_text;
mod text;
mod threads;
pub mod units;
pub mod url_text;

pub use cannot_run::{is_other_script, why_it_cannot_run};
pub use command_line::{TERMINATION_LOG, USAGE_EXIT_CODE, options, variable_of_option};
pub use k6::k6_command::{Action, K6Command};
pub use k6::standard_input::{StandardInput, unnamed_file};
pub use k6::{find_k6, guessed_k6, k6_command, k6_log, posing};
pub use locking::lock;
pub use log_commands::without_commands;
pub use logging::{Output, log, warn_if_it_lasts, warn_of_runner, warn_once};
pub use signals::Signals;
pub use text::{Decoded, decode, read_text, shell_quoted};
pub use threads::check_threads;
