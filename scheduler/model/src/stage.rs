//! A test stage: a part of a run that all runners start together.

use program::guessed_k6::AddedRun;
use protocol::{StageName, StageSettings, WARM_UP};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stage {
    pub name: StageName,
    pub kind: StageKind,
    /// Whether it precedes the main test, and its command ignores k6's exit code, as with `|| true`.
    pub may_miss_thresholds: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StageKind {
    /// The stage of `--warm-up`: the main test, which the agents scale down and end.
    AddedWarmUp,
    /// A warm-up that the user wrote.
    OwnWarmUp,
    /// Any other test before the main one.
    EarlierTest,
    /// The runners' last stage. Options such as `--threshold` judge only this one.
    Main,
}

impl StageKind {
    /// The part of the main test's settings that applies to such a stage.
    pub fn settings(self, of_main_test: &StageSettings) -> StageSettings {
        match self {
            Self::Main => of_main_test.clone(),
            _ => of_main_test.for_earlier_stage(),
        }
    }

    /// None if the user's command is meant to run to its end in such a stage.
    pub fn added_run(self, ends_after_k6: bool) -> Option<AddedRun> {
        match self {
            Self::AddedWarmUp => Some(AddedRun::WarmUp),
            Self::Main if ends_after_k6 => Some(AddedRun::Trial),
            _ => None,
        }
    }

    /// Whether a cold target may struggle in this stage without casting doubt on the run.
    pub fn is_warm_up(self) -> bool {
        matches!(self, Self::AddedWarmUp | Self::OwnWarmUp)
    }
}

impl Stage {
    fn new(name: StageName, kind: StageKind) -> Self {
        Self { name, kind, may_miss_thresholds: false }
    }

    pub fn main() -> Self {
        Self::new(StageName::main(), StageKind::Main)
    }

    /// The test that follows this one in its container.
    #[must_use]
    pub fn next_test(&self) -> Self {
        Self::new(self.name.for_next_test(), self.kind)
    }

    pub fn added_warm_up() -> Self {
        Self::new(StageName::new(WARM_UP), StageKind::AddedWarmUp)
    }

    /// The stages of runners that run these, in this order. Only its name tells a warm-up from another test.
    pub fn named(names: &[StageName]) -> Vec<Self> {
        names
            .iter()
            .map(|name| {
                let kind = if Some(name) == names.last() {
                    StageKind::Main
                } else if is_named_as_warm_up(name) {
                    StageKind::OwnWarmUp
                } else {
                    StageKind::EarlierTest
                };
                Self::new(name.clone(), kind)
            })
            .collect()
    }
}

/// Whether the user has named a stage or a scenario so that it is meant to meet a cold target.
pub fn is_named_as_warm_up(name: &str) -> bool {
    let without_swarms = name
        .replace("swarm", " ")
        .replace("Swarm", " ")
        .replace("SWARM", " ");
    // `rediswarmup` has those letters only by chance.
    without_swarms.to_lowercase().contains("warm") || name.ends_with("warmup")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_swarm_is_no_warm_up() {
        for name in
            "warm_cache WARMUP prewarm jvmwarmup cacheWarmup cachesWarm rediswarmup warm-swarm"
                .split(' ')
        {
            assert!(is_named_as_warm_up(name), "{name}");
        }
        for name in "main swarm swarm_login botswarm userSwarm SWARM swarmUp swarmupload".split(' ')
        {
            assert!(!is_named_as_warm_up(name), "{name}");
        }
    }
}
