//! Chooses the time of a run without NTP: that of most nodes, given as their offset from the API server's clock.

use std::collections::BTreeMap;

use chrono::TimeDelta;
use model::RunnerState;
use protocol::{MAX_SERVER_DISTANCE, NodeClock, NodeOffset, Phase};

/// The offset of most nodes with ready runners. None if no runner has measured one, or if any runner has found that the
/// API server's answers are not from one clock.
///
/// If servers of one name differ slightly, a right clock can seem to be off by that much, so the range is wider.
pub fn common_offset(runners: &[RunnerState]) -> Option<NodeOffset> {
    let mut offsets_by_node: BTreeMap<&str, Vec<NodeOffset>> = BTreeMap::new();
    for runner in runners {
        let Some(report) = &runner.report else {
            continue;
        };
        match report.clock.node_clock {
            Some(NodeClock::Contradictory) => return None,
            // Before that, a range may still be a second wide.
            Some(NodeClock::Offset(offset)) if report.phase == Phase::Ready => {
                let node = runner.node.as_deref().unwrap_or(&runner.name);
                offsets_by_node.entry(node).or_default().push(offset);
            }
            _ => {}
        }
    }
    // Each node has one vote, however many runners it has.
    let votes: Vec<_> = offsets_by_node
        .values()
        .filter_map(|offsets| offset_of_most(offsets))
        .collect();
    let margin = if are_servers_apart(runners) {
        MAX_SERVER_DISTANCE
    } else {
        TimeDelta::zero()
    };
    Some(offset_of_most(&votes)?.widened_by(margin))
}

/// Whether any runner has found a small difference between servers of one name.
pub fn are_servers_apart(runners: &[RunnerState]) -> bool {
    let mut reports = runners.iter().flat_map(|runner| &runner.report);
    reports.any(|report| report.clock.are_servers_apart)
}

/// What more than half of the ranges allow, or else their median. Between equals, the API server's own clock decides.
///
/// This is a range, and no single offset, so that it holds the true offset of right clocks if they are the majority.
fn offset_of_most(offsets: &[NodeOffset]) -> Option<NodeOffset> {
    let mut candidates = allowed_by_majority(offsets);
    if candidates.is_empty() {
        candidates = medians(offsets);
    }
    candidates
        .into_iter()
        .min_by_key(|offset| offset.middle().abs())
}

/// Each stretch that more than half of the ranges cover.
fn allowed_by_majority(offsets: &[NodeOffset]) -> Vec<NodeOffset> {
    /// In this order, ranges that only touch have that point in common.
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    enum Edge {
        Begin,
        End,
    }
    let mut edges: Vec<_> = offsets
        .iter()
        .flat_map(|offset| [(offset.at_least, Edge::Begin), (offset.at_most, Edge::End)])
        .collect();
    edges.sort();

    let majority = offsets.len() / 2 + 1;
    let mut stretches = Vec::new();
    let mut covering = 0;
    let mut at_least = TimeDelta::zero();
    for (position, edge) in edges {
        if edge == Edge::Begin {
            covering += 1;
            if covering == majority {
                at_least = position;
            }
        } else {
            if covering == majority {
                stretches.push(NodeOffset { at_least, at_most: position });
            }
            covering -= 1;
        }
    }
    stretches
}

/// The range in the middle, or both of them.
fn medians(offsets: &[NodeOffset]) -> Vec<NodeOffset> {
    let mut sorted = offsets.to_vec();
    sorted.sort_by_key(|offset| offset.middle());
    let outer = sorted.len().saturating_sub(1) / 2;
    sorted[outer..sorted.len() - outer].to_vec()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::Status;
    use protocol::{Report, StageName};

    use super::*;

    fn offset((at_least, at_most): (i64, i64)) -> NodeOffset {
        NodeOffset::from((1000 * at_least, 1000 * at_most))
    }

    fn runner(node: &str, phase: Phase, node_clock: NodeClock) -> RunnerState {
        let mut report = Report { phase, ..Report::new(&StageName::main(), &"a".into()) };
        report.clock.node_clock = Some(node_clock);
        let runner = RunnerState::new(&"a".into(), Some(Arc::new(report)), Status::Ready);
        RunnerState { node: Some(node.to_owned()), ..runner }
    }

    fn ready(node: &str, milliseconds: (i64, i64)) -> RunnerState {
        runner(node, Phase::Ready, NodeClock::Offset(offset(milliseconds)))
    }

    #[test]
    fn the_offset_is_that_of_most_ranges_or_else_their_median() {
        for (ranges, expected) in [
            (&[][..], None),
            (&[(1998, 2002), (1999, 2004), (0, 3)], Some((1999, 2002))),
            // The wrong clock does not push the right ones' offset of 0 out.
            (&[(-2, 2), (-2, 2), (-2, 2), (1, 5)], Some((-2, 2))),
            (&[(348, 352), (-2, 2), (-452, -448)], Some((-2, 2))),
            (&[(7000, 7004), (-2, 2)], Some((-2, 2))),
            (&[(-7004, -7000), (-2, 2)], Some((-2, 2))),
            // A range that allows everything joins no two others.
            (&[(348, 352), (-2, 2), (-500, 500)], Some((-2, 2))),
        ] {
            let offsets: Vec<_> = ranges.iter().copied().map(offset).collect();
            assert_eq!(offset_of_most(&offsets), expected.map(offset), "{ranges:?}");
        }
    }

    #[test]
    fn each_node_with_a_ready_runner_has_one_vote() {
        let mut runners = vec![ready("wrong", (348, 352)); 4];
        runners.extend([ready("a", (-2, 2)), ready("b", (-1, 3))]);
        let still_measuring = NodeClock::Offset(offset((300, 400)));
        runners.extend(["c", "d"].map(|node| runner(node, Phase::Starting, still_measuring)));
        assert_eq!(common_offset(&runners), Some(offset((-1, 2))));

        Arc::make_mut(runners[0].report.as_mut().unwrap())
            .clock
            .are_servers_apart = true;
        assert_eq!(common_offset(&runners), Some(offset((-51, 52))));

        runners.push(runner("e", Phase::Starting, NodeClock::Contradictory));
        assert_eq!(common_offset(&runners), None);
    }
}
