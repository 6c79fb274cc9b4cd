//! Turns results into text, for people and programs. It touches no file, and prints nothing.
//!
//! For people, the verdict, tables and charts are first collected in a format-neutral struct, `document::Document`.
//! It is then rendered as HTML, Markdown or terminal text. Programs get JSON and JUnit, whose keys and test names must
//! never change.
//!
//! Each kind of result is a [`Deliverable`]. This crate has a stage and a command. `search` and `compare` have their
//! own, which they build from the parts in here.

// The kinds of results.
mod command;
mod deliverable;
mod stage_result;

// The output formats.
pub mod html;
pub mod json;
pub mod junit;
pub mod live;
pub mod markdown;
pub mod text;

// Their content.
#[cfg(test)]
mod counted_tests;
pub mod document;
pub mod drawn_series;
#[cfg(test)]
mod excuse_tests;
#[cfg(test)]
mod shop_fixture;
pub mod wording;

pub use command::command_result::CommandResult;
pub use command::test_of_command::{TestOfCommand, subdirectory};
pub use deliverable::{Deliverable, HistoryPage, Pages, Printed};
pub use document::{TargetParts, run_document};
pub use html::{HTML_REPORT_FILE, PAGE_RELOAD_INTERVAL};
pub use stage_result::StageResult;
pub use wording::common::phrases::share_text;
pub use wording::common::test_names::TestNames;
pub use wording::common::{marks, request_names};
pub use wording::comparing::left_out_text;
pub use wording::judging::finding_lists;
pub use wording::judging::obstacle_text::{ruled_out_text, target_note_text, unused_history_text};
pub use wording::judging::verdict::verdict;
pub use wording::load::totals_text::ADVICE_ON_DROPS;
pub use wording::runners::runner_text::line_of_finding;
