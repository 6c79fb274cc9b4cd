//! The program's commands, one per file. The exceptions are `before_load.rs`, `find_limit.rs`, `job.rs`, `job_end.rs`,
//! `rules.rs` and `stages.rs`, which contain code that several commands share.

mod abort;
mod before_load;
mod find_limit;
mod job;
mod job_end;
mod local;
mod rules;
mod run;
mod setup;
mod stage_result;
mod stages;
mod start;
mod status;

pub use abort::abort;
pub use before_load::check_writable;
pub use local::{K6Call, local};
pub use run::run;
pub use setup::setup;
pub use start::start;
pub use status::status;
