//! The model of k6's load: what a script's executors will do, in one k6 and in each runner.
//!
//! In: a script's options, and a runner's part of the load. Out: the plan of each scenario, and what `tminus` must know
//! before the start.

mod arrival_intervals;
mod executor;
mod planned_scenario;
mod ramp_foot;
mod script_load;
mod segment;
mod split_shares;

pub use executor::seconds;
pub use planned_scenario::PlannedScenario;
pub use script_load::{ScenarioLoad, ScriptLoad};
pub use split_shares::uneven_split;
