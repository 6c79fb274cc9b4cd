//! Marks that show at a glance how something went. k6 uses the same `✓` and `✗`.

use record::{Meaning, ThresholdVerdict};
use results::Difference;
use screen::{Line, Tone};

pub const PASSED: &str = "✓";
pub const FAILED: &str = "✗";
/// Neither passed nor failed.
pub const UNDECIDED: &str = "?";
/// A remark or a warning, which does not fail the run.
pub const NOTE: &str = "!";

pub fn tone_of_mark(mark: &str) -> Tone {
    match mark {
        PASSED => Tone::Good,
        FAILED => Tone::Bad,
        NOTE | UNDECIDED => Tone::Warning,
        _ => Tone::Plain,
    }
}

/// A mark in its colour, and the space after it. An empty mark takes up the same room.
pub fn mark_prefix(mark: &str) -> Line {
    Line::new(tone_of_mark(mark), mark).padded_to(2)
}

pub fn threshold_mark(verdict: ThresholdVerdict) -> &'static str {
    match verdict {
        ThresholdVerdict::Passed => PASSED,
        ThresholdVerdict::Failed | ThresholdVerdict::NotEvaluated => FAILED,
        ThresholdVerdict::NoSamples => UNDECIDED,
    }
}

/// The mark of a number that is compared with earlier runs. Empty if the number does not stand out.
pub fn difference_mark(difference: &Difference) -> &'static str {
    // `fails` means that the number is so much worse that it fails the run.
    if difference.fails {
        return FAILED;
    }
    if difference.is_excused() || difference.meaning == Meaning::Worse {
        NOTE
    } else {
        ""
    }
}
