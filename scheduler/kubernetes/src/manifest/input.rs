//! Finds the load test in what the user provides.
//!
//! In: the files of `-f`, a TestRun of k6-operator, or a script. Out: a Job and the objects beside it, or what is wrong.

pub mod choice;
pub mod duplicates;
pub mod exported_job;
mod loose_values;
pub mod mistaken_file;
pub mod objects;
pub mod placeholder;
pub mod read;
pub mod script;
pub mod stage_containers;
pub mod test_run;
