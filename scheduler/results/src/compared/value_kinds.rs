//! What a compared value is about, what it measures, and why its loss may pass the gate.

use serde::{Deserialize, Serialize};

/// To get a relative change, the difference is divided by the earlier value, but by no less than this. For example, if
/// 0% of the requests failed before and 0.2% fail now, the change is 0.002 / 0.01 = 20%, and not infinite.
pub const MIN_DIVISOR: f64 = 0.01;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Topic {
    /// A metric or a request, over the whole run.
    #[default]
    Total,
    /// The script's exceptions, or the failures that it counts itself.
    OwnFailures,
    LightLoad,
    /// The good requests per second at the highest load.
    HighestLoad,
    TimeAtHighestLoad,
    HeldLoad,
    /// For how long the target was down when the run ended.
    Downtime,
    /// How many requests finished.
    Answers,
    /// How many iterations hung.
    Hangs,
    /// Whether a threshold on a count, a rate or a Gauge was missed.
    Threshold,
    /// The failed requests or checks of an outage.
    Outage,
    /// Only in a history: what a threshold saw, where that is not the metric's value in the whole test.
    Judged,
    /// Only in a history: how much load was planned and sent, and what that cost the runners.
    Capacity,
}

/// What a value measures, which decides what is worse.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub enum Quantity {
    /// In ms.
    Time,
    /// A count per second.
    Throughput,
    /// A load or a count, where higher is better.
    Amount,
    /// A count, where lower is better.
    Faults,
    /// The share of failures among this run's `attempts`.
    FailedShare { attempts: f64 },
    /// The share of successes. The share of failures is what gets judged, because a fall from 100% to 92% is not small.
    PassedShare { attempts: f64 },
    /// Any other number, such as items sold. Neither direction is known to be worse.
    #[default]
    Other,
}

/// Why a value passes `--baseline-fail`, although it lost more than the percentage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GateExcuse {
    /// The earlier runs cannot tell the loss from chance.
    Chance,
    /// Without its slowest sample, the loss is within the percentage.
    OneSample,
    /// The loss is within the higher percentage of a short history.
    ShortHistory,
    /// Such a loss may say nothing about the target, as when failures take longer.
    NotJudged,
}

impl Quantity {
    /// The number of attempts behind a share. None for any other quantity.
    pub fn attempts(self) -> Option<f64> {
        match self {
            Self::FailedShare { attempts } | Self::PassedShare { attempts } => Some(attempts),
            _ => None,
        }
    }

    pub fn judged_part(self, number: f64) -> f64 {
        if matches!(self, Self::PassedShare { .. }) {
            1.0 - number
        } else {
            number
        }
    }

    pub fn is_loss(self, before: f64, now: f64) -> bool {
        match self {
            Self::Time | Self::Faults | Self::FailedShare { .. } => now > before,
            _ => now < before,
        }
    }

    /// How large the change is in either direction, as `--baseline-fail` measures it.
    pub fn size_of_change(self, before: f64, now: f64) -> f64 {
        (now - before).abs() / self.judged_part(before).max(MIN_DIVISOR)
    }
}
