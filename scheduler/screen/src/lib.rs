//! Puts text on the user's screen, or into a log. Nothing here knows about load tests.
//!
//! A layout is a pure function from a width to [`Line`]s, built with [`fit`], [`Grid`] and [`Sparkline`]. A [`Stream`]
//! prints such lines, and [`Progress`] redraws them in place.

mod distinct_names;
pub mod fit;
mod grid;
mod line;
mod messages;
mod progress_block;
mod sparkline;
mod stream;

pub use grid::{Column, Grid, GridRow, LongNames, Need};
pub use line::{Line, Tone, plain_text, sentence};
pub use messages::set_up;
pub use progress_block::{
    Progress, can_draw_block, forbid_block, is_interactive, pause, pause_on_ctrl_z,
};
pub use sparkline::{Point, Sparkline};
pub use stream::{Stream, Window};
