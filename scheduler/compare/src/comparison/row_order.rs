//! In which order a comparison names its rows, and which of them it need not name.

use results::Difference;

use super::compared_value::ComparedValue;
use crate::values::same_times::{is_time_of_iterations, is_time_of_requests};

/// Marks each row that has the samples of another one, unless it says more. `rows`: one for each of the `values`.
pub fn mark_repeated(rows: &mut [Difference], values: &[ComparedValue]) {
    for (position, value) in values.iter().enumerate() {
        let row = &rows[position];
        let is_repeated = values
            .iter()
            .zip(&*rows)
            .any(|(other, other_row)| value.now.repeats(&other.now) && !says_more(row, other_row));
        rows[position].is_repeated = is_repeated;
    }
}

/// Two rows can differ in their earlier numbers, for example after a scenario was split.
fn says_more(row: &Difference, other: &Difference) -> bool {
    (row.fails && !other.fails) || (row.meaning.is_gain_or_loss() && row.meaning != other.meaning)
}

/// The largest change comes first, and repeated rows last. An iteration's time comes after that of a request with the same
/// outcome, which says where to look.
pub fn sort(rows: &mut [Difference]) {
    let mut requests = rows.to_vec();
    requests.retain(|row| {
        is_time_of_requests(&row.metric) && row.meaning.is_gain_or_loss() && !row.is_repeated
    });
    rows.sort_by(|one, other| {
        let by_size = weight(other, &requests).total_cmp(&weight(one, &requests));
        one.is_repeated.cmp(&other.is_repeated).then(by_size)
    });
}

fn weight(row: &Difference, requests: &[Difference]) -> f64 {
    if !is_time_of_iterations(&row.metric) {
        return row.factor();
    }
    let alike = requests
        .iter()
        .filter(|request| request.meaning == row.meaning && request.fails == row.fails);
    let largest = alike.map(Difference::factor).reduce(f64::max);
    largest.map_or(row.factor(), |factor| row.factor().min(factor.next_down()))
}

#[cfg(test)]
mod tests {
    use record::RunRecord;
    use report::TestNames;
    use report::wording::comparing::{conclusion_line, failed_gate_text};
    use results::fixtures;
    use serde_json::{Value, json};

    use crate::{Baseline, compare};

    const PAY: &str = "http_req_duration{scenario:pay}";

    fn times(count: u64, median: f64) -> Value {
        json!({"count": count, "requests": count, "avg": median, "med": median, "p(95)": median + 1.0, "max": median + 2.0})
    }

    /// The scenario `pay` is too small to move the totals. It has a threshold, and its iterations take this long.
    fn pack(scenario: Value, request: Value, iterations: f64) -> RunRecord {
        let mut metrics = json!({
            "http_reqs": {"count": 2000, "rate": 20}, "http_req_duration": times(2000, 900.0), PAY: scenario,
            "iteration_duration": times(2000, iterations),
        });
        metrics[PAY]["thresholds"] = json!({"med<5000": false});
        let by_request = json!({"GET pay": request, "GET report": times(1940, 900.0)});
        fixtures::run(json!({"metrics": metrics, "tminus": {"byRequest": by_request}}))
    }

    fn last_line(now: &RunRecord, gate: Option<f64>) -> String {
        let before = pack(times(60, 100.0), times(60, 100.0), 1000.0);
        let comparison = compare(now, &vec![Baseline::chosen("old", before)].into(), gate);
        let names = TestNames::default();
        failed_gate_text(&comparison.differences, &names).unwrap_or_else(|| {
            conclusion_line(&comparison.conclusion.unwrap(), &names).whole_text()
        })
    }

    #[test]
    fn a_scenario_and_its_only_request_are_named_once() {
        for (request, is_one_value) in
            [(times(60, 400.0), true), (times(59, 400.0), false), (times(60, 399.0), false)]
        {
            let line = last_line(&pack(times(60, 400.0), request, 1000.0), Some(0.1));
            assert!(line.starts_with("pay's median is worse"), "{line}");
            assert_eq!(line.contains("more value"), !is_one_value, "{line}");
        }
    }

    #[test]
    fn a_request_comes_before_the_iterations() {
        let now = pack(times(60, 400.0), times(60, 400.0), 9000.0);
        for gate in [Some(0.1), None] {
            let line = last_line(&now, gate);
            assert!(line.contains("pay's") && !line.contains("iteration_duration"), "{line}");
        }
        let only_iterations = pack(times(60, 100.0), times(60, 100.0), 9000.0);
        assert!(last_line(&only_iterations, Some(0.1)).contains("iteration_duration"));
    }
}
