//! The program's commands, each in the file of its name. The other files contain code that several commands share.

mod abort;
mod agenda;
mod before_load;
mod build_row;
mod compare;
mod find_limit;
mod job;
mod job_end;
mod judge_stage;
mod local;
mod run;
mod run_so_far;
mod sequel;
mod setup;
mod stage_result;
mod stages;
mod start;
mod status;
mod stored_run;
mod suite;
mod without_wait;

pub use self::compare::compare;
pub use abort::abort;
pub use before_load::check_writable;
pub use local::{K6Call, local};
pub use run::run;
pub use setup::setup;
pub use start::start;
pub use status::status;
