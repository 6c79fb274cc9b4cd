//! Which findings keep a load from counting as held. A comparison with earlier runs never does.

use record::summary_file::Shortfall;

use super::finding::{Demand, Finding};
use super::runner_finding::RunnerFinding;

impl Finding {
    /// An excuse changes the verdict, but not what the target did.
    pub(crate) fn shortfall(&self) -> Option<Shortfall> {
        Some(match self {
            Self::AtLimit(excused) => return excused.shortfall(),
            Self::ThresholdFailed(_)
            | Self::IgnoredThreshold(_)
            | Self::MissedBySum { .. }
            | Self::Stopped(_)
            | Self::AbortedByOneRunner(_)
            | Self::NotEvaluated(Demand::Threshold(_) | Demand::AddedThreshold(_), _)
            | Self::Runner(_, RunnerFinding::IgnoredThresholds(_)) => Shortfall::Threshold,
            Self::Runner(_, finding) if finding.blames_target() => Shortfall::Threshold,
            Self::LoadIncomplete(_) | Self::LoadTooSmall(_) | Self::ManyDropped { .. } => {
                Shortfall::MissingLoad
            }
            Self::Stuck(_) | Self::Stalled(_) | Self::NothingFinished => Shortfall::Hang,
            Self::Event(event) if event.is_stall() => Shortfall::Hang,
            Self::Event(event) if event.is_warning() => Shortfall::Failures,
            Self::ManyFailed(_) => Shortfall::Failures,
            Self::Exceptions { .. } => Shortfall::Exceptions,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;

    #[test]
    fn neither_the_gate_nor_a_few_exceptions_count() {
        let findings = fixtures::findings().into_iter();
        for (finding, _severity) in findings {
            if matches!(finding, Finding::Comparison(_) | Finding::FewExceptions { .. }) {
                assert_eq!(finding.shortfall(), None, "{finding:?}");
            }
        }
    }

    #[test]
    fn an_excused_hang_is_still_one() {
        let excused = Finding::AtLimit(Box::new(Finding::Stuck(9)));
        assert_eq!(excused.shortfall(), Some(Shortfall::Hang));
    }
}
