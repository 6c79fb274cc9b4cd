//! Where a runner's numbers come from.

use std::io;

use super::counting::Counting;
use super::load_test::LoadTest;
use super::measuring::{Measuring, MeasuringPlan};
use crate::agent_options::RunOptions;
use crate::reporter::LiveNumbers;

pub enum Numbers<'a> {
    /// From each of k6's samples.
    Measured(Measuring<'a>),
    /// From k6's own counters, with `--start-only`.
    Counted(Counting),
}

impl<'a> Numbers<'a> {
    /// Call this before k6 starts. `plan`: None if the test is not measured.
    pub fn begin(
        plan: Option<&'a MeasuringPlan>,
        test: &'a LoadTest,
        options: &'a RunOptions,
    ) -> io::Result<Self> {
        match plan {
            Some(plan) => Measuring::begin(plan, test, options).map(Self::Measured),
            None => Ok(Self::Counted(Counting::new(test.script.wants_setup()))),
        }
    }

    pub fn measuring(&self) -> Option<&Measuring<'a>> {
        match self {
            Self::Measured(measuring) => Some(measuring),
            Self::Counted(_) => None,
        }
    }

    pub fn counting(&self) -> Option<&Counting> {
        match self {
            Self::Measured(_) => None,
            Self::Counted(counting) => Some(counting),
        }
    }

    pub fn for_reports(&self) -> &dyn LiveNumbers {
        match self {
            Self::Measured(measuring) => measuring,
            Self::Counted(counting) => counting,
        }
    }
}
