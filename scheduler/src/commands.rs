//! The program's commands, each in the file of its name. What they share is in `stages`, `jobs` and `find_limit`.

mod abort;
mod compare;
mod local;
mod run;
mod setup;
mod start;
mod status;

pub use self::compare::compare;
pub use abort::abort;
pub use local::{K6Call, local};
pub use run::run;
pub use setup::setup;
pub use start::start;
pub use status::status;
