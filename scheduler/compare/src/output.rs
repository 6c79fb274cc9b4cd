//! Shows what is compared without a run: the result of `tminus compare`, and the page and the CSV of a history.
//!
//! In: finished runs, or stored builds. Out: text. The crate `delivery` writes it.

pub mod history_csv;
pub mod history_page;
mod history_text;
mod load_text;
mod overlay_charts;
mod runs_result;
mod suites_result;
