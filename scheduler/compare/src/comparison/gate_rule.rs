//! `--baseline-fail` fails a value that the comparison calls worse, if it lost more than the percentage.

use record::Meaning;
use results::{ENOUGH_RUNS, GateExcuse, ShortHistory};

use super::compared_value::ComparedValue;
use crate::runs::baseline::Baseline;

/// What a gate allows at least, while its history does not show how much the target varies.
const MIN_CHANGE_IN_SHORT_HISTORY: f64 = 0.3;

#[derive(Debug, Clone, Copy)]
pub struct Gate {
    /// The user's percentage, as a share of the earlier value.
    asked_change: f64,
    /// The runs that the user has named keep the user's percentage, however few they are.
    is_of_history: bool,
    runs: usize,
}

impl Gate {
    pub fn new(asked_change: f64, runs: &[Baseline]) -> Self {
        let is_of_history = runs.iter().all(|run| run.path.is_none());
        Self { asked_change, is_of_history, runs: runs.len() }
    }

    /// A gate with this percentage against any runs.
    pub fn exactly(asked_change: f64) -> Self {
        Self { asked_change, is_of_history: false, runs: 0 }
    }

    pub fn short_history(self) -> Option<ShortHistory> {
        let Self { asked_change, is_of_history, runs } = self;
        (is_of_history && runs < ENOUGH_RUNS).then_some(ShortHistory {
            runs,
            asked_change,
            allowed_change: asked_change.max(MIN_CHANGE_IN_SHORT_HISTORY),
        })
    }

    /// How much a value may lose, as a share of the earlier runs' median.
    pub fn allowed_change(self) -> f64 {
        self.short_history()
            .map_or(self.asked_change, |history| history.allowed_change)
    }

    pub fn fails(self, value: &ComparedValue) -> bool {
        // A new endpoint has a short history of its own.
        let of_value = Self { runs: value.before.all.len(), ..self };
        value.meaning() == Meaning::Worse
            && value.has_lost_more_than(of_value.allowed_change())
            && value.excuse.is_none()
    }

    /// Why a value passes, although it lost more than the user asked for. None if that is not worth a warning.
    pub fn excuse(self, value: &ComparedValue) -> Option<GateExcuse> {
        let is_worse = value.meaning() == Meaning::Worse;
        let matters = is_worse || (value.now.is_watched && !value.is_negligible());
        if !matters || !value.has_lost_more_than(self.asked_change) || self.fails(value) {
            None
        } else if value.excuse.is_some() {
            value.excuse
        } else if is_worse {
            Some(GateExcuse::ShortHistory)
        } else if value.can_lose {
            Some(GateExcuse::Chance)
        } else {
            Some(GateExcuse::NotJudged)
        }
    }
}
