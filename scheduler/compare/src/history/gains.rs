//! Finds the gains that raise the bar. The median of ten runs would otherwise let a tuned target fall back to where it was.

use record::RunRecord;

use super::PastRun;
use super::changes::shifts_of_plan;
use super::plans::Plan;
use super::shifts::{LASTING_RUNS, Shift};
use crate::runs::lasting_gains::LastingGains;

/// A few quiet nights gain less than this share of what a value was.
const LARGE_GAIN: f64 = 0.3;

/// - `runs`: those that say what is usual, newest first.
/// - `allowed_change`: that of `--baseline-fail`.
pub fn lasting_gains(
    runs: &[&PastRun],
    now: &RunRecord,
    allowed_change: Option<f64>,
) -> LastingGains {
    let mut passed: Vec<_> = runs.iter().copied().rev().collect();
    passed.retain(|run| run.is_sound_beside(now));
    let plans = Plan::for_all_runs(passed.iter().copied().enumerate());
    let shifts: Vec<_> = plans.iter().flat_map(shifts_of_plan).collect();

    let mut gains = LastingGains::default();
    for shift in &shifts {
        let is_lasting_gain = shift.has_lasted && !shift.is_loss && !shift.is_flattered(&shifts);
        if is_lasting_gain && is_large(shift, allowed_change) && !is_end_of_shortage(shift, &passed)
        {
            let start = passed[shift.build].file.tminus.start_at;
            let since = gains.0.entry(shift.value.name.clone()).or_default();
            *since = start.max(*since);
        }
    }
    gains
}

/// The percentage limits losses, so it is held against the way back.
fn is_large(gain: &Shift, allowed_change: Option<f64>) -> bool {
    let quantity = gain.value.quantity;
    let way_back = quantity.size_of_change(gain.after, gain.before);
    quantity.size_of_change(gain.before, gain.after) > LARGE_GAIN
        && allowed_change.is_none_or(|allowed| way_back > allowed)
}

fn is_end_of_shortage(gain: &Shift, runs: &[&PastRun]) -> bool {
    let mut after = runs[gain.build..].iter().take(LASTING_RUNS);
    runs[gain.previous_build].file.was_short_of_cpu()
        && after.any(|run| !run.file.was_short_of_cpu())
}

#[cfg(test)]
mod tests {
    use record::Meaning;
    use results::fixtures;
    use serde_json::json;

    use super::*;
    use crate::compare;
    use crate::history::History;

    /// Each word is the median of HTTP. After it, `c` is a shortage of CPU, `f` lets 4% of the requests fail, and `!` fails
    /// the run. The median of gRPC is always 50 ms.
    fn night((day, word): (usize, &str)) -> PastRun {
        let median: f64 = word.trim_end_matches(['c', 'f', '!']).parse().unwrap();
        let failed = if word.ends_with('f') { 40 } else { 0 };
        let file = fixtures::run(json!({
            "metrics": {
                "http_req_duration": {"count": 1000, "med": median, "p(95)": median},
                "grpc_req_duration": {"count": 1000, "med": 50, "p(95)": 50},
                "http_req_failed": {"passes": failed, "fails": 1000 - failed, "value": f64::from(failed) / 1e3},
            },
            "tminus": {
                "subject": "a.js", "stage": "main", "startAt": format!("2026-12-{}T19:00:00Z", 10 + day),
                "exitCode": if word.ends_with('!') { 99 } else { 0 }, "shortOfCpu": word.ends_with('c'),
            },
        }));
        PastRun::read(file).unwrap()
    }

    #[test]
    fn a_value_keeps_only_its_numbers_since_a_large_gain_that_has_lasted() {
        for (nights, allowed_change, of_http, of_grpc) in [
            ("200 200 200 200 100 100 100", Some(0.1), 3, 7),
            ("200 200 200 200 100 100 100", None, 3, 7),
            ("200 200 100 100 100 100 100", Some(0.1), 5, 7),
            ("400 400 400 200 200 200 100 100 100", Some(0.1), 3, 9),
            ("200 200 200 200 100 100 200! 100", Some(0.1), 3, 7),
            // It is too young, or too small.
            ("200 200 200 200 100 100", Some(0.1), 6, 6),
            ("200 200 200 200 100 100 100!", Some(0.1), 6, 6),
            ("200 200 200 200 100 100 200 100", Some(0.1), 8, 8),
            ("200 200 200 200 145 145 145", Some(0.1), 7, 7),
            ("200 200 200 200 135 135 135", Some(0.1), 3, 7),
            ("200 200 200 200 135 135 135", Some(0.5), 7, 7),
            // It is none of the target's.
            ("200c 200c 200c 200c 100c 100 100", Some(0.1), 7, 7),
            ("200c 200c 200c 200c 100c 100c 100c", Some(0.1), 3, 7),
            ("200 200 200 200 100f 100f 100f", Some(0.1), 7, 7),
            ("100 100 100 100 200 200 200", Some(0.1), 7, 7),
        ] {
            let runs = nights.split(' ').enumerate().map(night).collect();
            let now = night((20, "200")).file;
            let baselines =
                History { runs, ..History::default() }.comparable_runs(&now, allowed_change);
            let rows = compare(&now, &baselines, allowed_change).differences;
            let median = |metric: &str| {
                rows.iter()
                    .find(|row| row.metric == metric && row.statistic == "med")
                    .unwrap()
            };
            let [http, grpc] = ["http_req_duration", "grpc_req_duration"].map(median);
            assert_eq!(
                (http.before.all.len(), grpc.before.all.len()),
                (of_http, of_grpc),
                "{nights}"
            );
            assert_eq!(
                (http.follows_gain, grpc.follows_gain),
                (of_http < of_grpc, false),
                "{nights}"
            );
            if http.follows_gain {
                assert_eq!(
                    (http.meaning, http.fails),
                    (Meaning::Worse, allowed_change.is_some()),
                    "{nights}"
                );
            }
        }
    }

    #[test]
    fn a_stress_test_must_hold_the_load_that_it_has_gained() {
        let night = |(day, marks): (usize, &str)| {
            let tminus = json!({
                "subject": "a.js", "stage": "main", "startAt": format!("2026-12-{}T19:00:00Z", 10 + day), "exitCode": 0,
                "steps": fixtures::steps(marks),
            });
            let metrics = json!({"http_req_duration": {"med": 99, "thresholds": {"med<50": true}}});
            PastRun::read(fixtures::run(json!({"metrics": metrics, "tminus": tminus}))).unwrap()
        };
        let [weak, strong] = ["✓10 ✗20 ✗40 ✗80", "✓10 ✓20 ✓40 ✗80"];
        let runs = [weak, weak, weak, weak, strong, strong, strong]
            .into_iter()
            .enumerate()
            .map(night)
            .collect();
        let now = night((7, weak)).file;
        let baselines = History { runs, ..History::default() }.comparable_runs(&now, Some(0.1));
        let rows = compare(&now, &baselines, Some(0.1)).differences;
        assert!(
            rows.iter()
                .any(|row| row.metric == "held_load" && row.fails),
            "{rows:?}"
        );
    }
}
