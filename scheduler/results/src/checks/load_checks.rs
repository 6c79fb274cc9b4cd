//! The warnings about the load that both modes have. Each source of numbers fills in [`LoadFacts`], and one rule judges
//! them: from 1% on, what failed or is missing is worth a warning.

use protocol::Attempts;
use record::are_many_failed;

use crate::findings::failure_counts::Failures;
use crate::findings::finding::{EmptyThreshold, Finding};

/// What is known about a stage's load. What a source cannot know stays empty.
#[derive(Default)]
pub(crate) struct LoadFacts {
    pub iterations: Levels<MissingIterations>,
    /// How many iterations hung until k6 cut them off.
    pub stuck_iterations: Option<u64>,
    /// How many iterations threw an exception that no threshold allows.
    pub exceptions: Option<u64>,
    /// Whether those are too few for a warning. Never if the user could have allowed them with a threshold.
    pub are_exceptions_few: bool,
    /// Whether some runners did not count theirs.
    pub lacks_exceptions: bool,
    /// How many of those should have, but could not see them in k6's log.
    pub unreadable_logs: usize,
    /// The checks, and the requests of each protocol.
    pub failures: Vec<Levels<Failures>>,
    /// Those that passed only because they have no samples.
    pub empty_thresholds: Vec<EmptyThreshold>,
}

/// The parts of a test that a source can tell apart, the widest first: all of it, each script, each scenario. Only the
/// widest level with a problem is named. The others are there because a small part hides in the sum.
pub(crate) type Levels<T> = Vec<Vec<T>>;

pub(crate) struct MissingIterations {
    pub due: u64,
    pub missing: u64,
    /// What the source can say about them.
    pub finding: Finding,
}

impl MissingIterations {
    fn are_many(&self) -> bool {
        are_many_failed(Attempts { requests: self.due, failed: self.missing })
    }
}

/// In the order in which a verdict names them.
pub(crate) fn check_load(facts: LoadFacts) -> Vec<Finding> {
    let incomplete = widest_with(facts.iterations, MissingIterations::are_many);
    let mut findings: Vec<_> = incomplete.into_iter().map(|part| part.finding).collect();
    findings.extend(any(facts.stuck_iterations).map(Finding::Stuck));
    if let Some(count) = any(facts.exceptions) {
        let are_all_counted = !facts.lacks_exceptions;
        findings.push(if facts.are_exceptions_few {
            Finding::FewExceptions { count, are_all_counted }
        } else {
            Finding::Exceptions { count, are_all_counted }
        });
    }
    if facts.unreadable_logs > 0 {
        findings.push(Finding::UnreadableLogs { runners: facts.unreadable_logs });
    }
    for levels in facts.failures {
        let failing = widest_with(levels, Failures::are_many);
        findings.extend(failing.into_iter().map(Finding::ManyFailed));
    }
    if !facts.empty_thresholds.is_empty() {
        findings.push(Finding::NoSamples(facts.empty_thresholds));
    }
    findings
}

fn widest_with<T>(levels: Levels<T>, has_problem: fn(&T) -> bool) -> Vec<T> {
    let widest = levels
        .into_iter()
        .find(|parts| parts.iter().any(has_problem));
    widest.into_iter().flatten().filter(has_problem).collect()
}

fn any(count: Option<u64>) -> Option<u64> {
    count.filter(|count| *count > 0)
}
