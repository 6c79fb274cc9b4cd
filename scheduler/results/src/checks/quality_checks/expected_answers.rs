//! Whether a script's checks vouch for the answers that count as failed.
//!
//! k6 does not say whether a check has looked at a response. But a script that has a threshold on its checks, none of
//! which failed, got what it asked for.

use protocol::{FailureCause, Protocol, checks};
use record::{CHECKS, are_many_failed};

use super::failure_limits::is_limited;
use crate::merge::merged_result::MergedResult;
use crate::summary::measured::MeasuredStage;

const GRPC_NOT_FOUND: u16 = 5;
const GRPC_ALREADY_EXISTS: u16 = 6;

/// Whether a script's gRPC calls fail rarely, apart from the statuses that it expects. No threshold can allow these.
pub fn are_grpc_failures_expected(
    measured: &MeasuredStage,
    script: Option<&str>,
    merged: &MergedResult,
) -> bool {
    let live = &merged.live_metrics;
    let mut calls = live.protocols.get(Protocol::Grpc);
    calls.failed = live.count_failures(|cause| may_be_of_grpc(cause) && !is_grpc_answer(cause));
    live.count_failures(is_grpc_answer) > 0
        && !are_many_failed(calls)
        && have_all_checks_passed(measured, script, merged)
}

pub fn have_all_checks_passed(
    measured: &MeasuredStage,
    script: Option<&str>,
    merged: &MergedResult,
) -> bool {
    let all = checks(&merged.root_group);
    is_limited(measured, script, CHECKS, None)
        && all.iter().any(|check| check.passes > 0)
        && all.iter().all(|check| check.fails == 0)
}

/// Whether a gRPC status is an ordinary answer to a question.
pub fn is_grpc_answer(cause: FailureCause) -> bool {
    matches!(cause, FailureCause::Status(GRPC_NOT_FOUND | GRPC_ALREADY_EXISTS))
}

fn may_be_of_grpc(cause: FailureCause) -> bool {
    matches!(cause, FailureCause::Status(..100) | FailureCause::Unknown)
}
