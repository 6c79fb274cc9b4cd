//! What `tminus` and `tminus-agent` need as command-line programs: options, the log, signals, the terminal, and k6's
//! command line. Nothing here knows about runners or their results.

mod command_line;
pub mod comments;
mod encoding;
pub mod find_k6;
pub mod guessed_k6;
pub mod k6_command;
pub mod k6_log;
mod log_commands;
mod logging;
pub mod posing;
pub mod secret_names;
pub mod signals;
pub mod signs_of_life;
mod standard_input;
pub mod terminal;
pub mod terminal_text;
pub mod units;

pub use command_line::{USAGE_EXIT_CODE, options};
pub use encoding::decode_text;
pub use k6_command::{Action, K6Command};
pub use log_commands::without_commands;
pub use logging::{Output, log, warn_if_it_lasts, warn_of_runner, warn_once};
pub use signals::Signals;
pub use standard_input::{StandardInput, unnamed_file};
