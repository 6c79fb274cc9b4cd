//! What a comparison with earlier runs finds, as plain data. The crate `compare` fills these types, and the crate
//! `record` has the parts that a file keeps.

pub mod comparison_finding;
pub mod conclusion;
pub mod difference;
pub mod earlier_values;
pub mod value_kinds;

use record::{ComparedSteps, EarlierRun};

use comparison_finding::ComparisonFinding;
use conclusion::Conclusion;
use difference::Difference;

#[derive(Debug, Default)]
pub struct Comparison {
    /// The runs whose numbers are called "before", oldest first.
    pub earlier_runs: Vec<EarlierRun>,
    /// The largest change first.
    pub differences: Vec<Difference>,
    /// None unless both sides have steps and the same plan.
    pub steps: Option<ComparedSteps>,
    /// None if nothing was compared.
    pub conclusion: Option<Conclusion>,
    /// What got too much worse, and why the comparison is incomplete or unreliable.
    pub findings: Vec<ComparisonFinding>,
    /// Why the new run could not take the place of the earlier runs, so that `--accept` does not apply to it.
    pub flaw: Option<&'static str>,
}
