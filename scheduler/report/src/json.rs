//! The result as JSON, in the format of k6's `--summary-export`, so that the same programs can read it. Additional
//! fields are under the key `tminus`.

#[cfg(test)]
mod key_tests;

use record::summary_file::{EventFields, SummaryFile, to_json};
use results::{MeasuredStage, Summary};
use serde_json::Value;

use crate::TargetParts;
use crate::document::key_metrics::{KeyMetric, key_metrics};
use crate::wording::judging::finding_lists::{complete_problems, notes};
use crate::wording::judging::verdict::fitted_verdict;
use crate::wording::load::event_lines::event_sentence;

/// Without an observed target.
pub fn render(summary: &Summary) -> Value {
    to_json(&summary_file(summary, &TargetParts::default()))
}

pub fn summary_file(summary: &Summary, target: &TargetParts) -> SummaryFile {
    let mut file = summary.file_without_words();
    let verdict = fitted_verdict(summary);
    file.tminus.verdict = verdict.text;
    file.tminus.problems = complete_problems(summary, |_| true);
    file.tminus.notes = notes(summary);
    file.tminus
        .notes
        .extend(verdict.above.into_iter().map(|line| line.text));
    let run = &mut file.tminus.run;
    for KeyMetric { name, text, .. } in key_metrics(summary) {
        run.figures.insert(name.to_owned(), text);
    }
    if let Some(measured) = summary.measured() {
        run.events = events(summary, measured);
    }
    run.target.clone_from(&target.fields);
    file
}

/// What happened during the test, in the order of time.
fn events(summary: &Summary, measured: &MeasuredStage) -> Vec<EventFields> {
    summary
        .events()
        .map(|event| EventFields {
            kind: event.trouble.name().to_owned(),
            from: event.time.start,
            to: event.time.end,
            request: event.request.clone(),
            text: event_sentence(measured, event),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use results::fixtures;
    use serde_json::json;

    use super::*;

    /// GitLab shows them in merge requests, for `artifacts: reports: load_performance`.
    #[test]
    fn the_metrics_that_gitlab_reads_are_there() {
        let waiting = json!({
            "count": 2, "avg": 5, "min": 4, "max": 6, "med": 5, "distribution": [4, 4, 4, 4, 5, 5, 6, 6, 6, 6],
        });
        let metrics = json!({
            "http_reqs": {"count": 2, "rate": 1},
            "http_req_waiting": waiting,
            "checks": {"passes": 1, "fails": 1, "value": 0.5},
        });
        let outcome = fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]);
        let json = render(&fixtures::summary(&outcome));
        for path in [
            "/metrics/http_reqs/rate",
            "/metrics/http_req_waiting/p(90)",
            "/metrics/http_req_waiting/p(95)",
            "/metrics/checks/passes",
            "/metrics/checks/fails",
        ] {
            let value = json.pointer(path);
            assert!(value.is_some_and(Value::is_number), "{path}: {json}");
        }
    }
}
