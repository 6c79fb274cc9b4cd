//! What a conclusion must admit: why its values may not be the target's.

use record::RunRecord;
use results::{Reservation, RunnerResource, Side};

use super::compared_runs::{ComparedRuns, are_unlike};
use crate::same_plan::other_preallocated_vus;
use crate::values::failure_values::hung_iterations;

/// The weightier ones come first, because a last line may not have room for all.
pub fn reservations(runs: &ComparedRuns) -> Vec<Reservation> {
    let now = runs.now;
    let latest = runs.latest();
    let side = |is_so: &dyn Fn(&RunRecord) -> bool| Side::new(is_so(latest), is_so(now));
    let mut all = Vec::new();
    let incomplete = side(&|run| !run.has_finished());
    if let Some(side) = incomplete {
        all.push(Reservation::Incomplete { side, are_unlike: are_unlike(now, &runs.before) });
    } else if are_unlike(now, &runs.before) {
        all.push(Reservation::OtherLoad);
    }
    if runs.all().all(RunRecord::is_outage) {
        all.push(Reservation::Outages { before: latest.failed_share(), now: now.failed_share() });
    }
    if let Some(side) = side(&|run| run.cut_short_at().is_some()) {
        all.push(Reservation::CutShort {
            side,
            second: now.cut_short_at().or(latest.cut_short_at()).unwrap_or(0),
            is_sooner: runs.before.iter().all(|old| now.ended_sooner_than(old)),
            may_have_hung: now.is_start_only(),
        });
    }
    let hung = |run: &RunRecord| hung_iterations(run).unwrap_or(0.0) as usize;
    if hung(latest) == 0 && hung(now) > 0 {
        all.push(Reservation::Hung(hung(now)));
    }
    if may_hide_failures(now) {
        all.push(Reservation::UnseenFailures);
    }
    for resource in RunnerResource::ALL {
        let starved = side(&|run| resource.was_lacked_in(run));
        all.extend(starved.map(|side| Reservation::Starved { resource, side }));
    }
    if let (Some(before), Some(now)) = (latest.script_content(), now.script_content())
        && before != now
    {
        all.push(Reservation::EditedScript);
    }
    if let Some([before, now]) = other_preallocated_vus(latest, now) {
        all.push(Reservation::OtherVus { before, now });
    }
    all
}

/// k6's export counts no failed gRPC calls or WebSockets.
pub fn may_hide_failures(run: &RunRecord) -> bool {
    let has = |metric| run.metrics.has_samples(metric);
    let count = |metric| run.metrics.samples(metric).unwrap_or(0.0);
    // A file without the iterations' times has only the totals of HTTP, and does not say what else the test used.
    let may_use_others = !has("iteration_duration") && count("iterations") > count("http_reqs");
    let uses_others = has("ws_sessions") || has("grpc_req_duration") || has("grpc_streams");
    run.tminus.run.has_counts_of_k6() && (uses_others || may_use_others)
}
