//! Gives the result of any release today's form. Beside this, only the `old_` files of `run_record` know an old form.
//!
//! A file has had its `version` only since 0.15, so each step goes by a key that the file lacks. What a release never
//! stored stays unknown.

use program::url_text::file_name_of_segment;
use protocol::{Attempts, exit};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{SummaryFile, TminusFields};
use crate::allowances::allowed_failures::FailureAllowance;
use crate::rows::scenario_row::CompletedIterations;
use crate::rows::step::{MAX_DROPPED_SHARE, Step, StepDoubt, are_too_many_failed};

/// Without one of these, a run that has failed or is incomplete would count as a good one.
const INDISPENSABLE_KEYS: [&str; 4] = ["exitCode", "wanted", "started", "startOnly"];

impl SummaryFile {
    /// `json`: the content of a `summary.json` of any release. Also returns the keys of `tminus` whose values fit no
    /// known form. The file opens without them.
    pub(crate) fn migrate(mut json: Value) -> serde_json::Result<(Self, Vec<String>)> {
        add_stuck_iterations(&mut json);
        let mut unknown = Vec::new();
        let file = Self::deserialize(&json).or_else(|_| {
            unknown = remove_unknown_forms(&mut json);
            Self::deserialize(&json)
        })?;
        Ok((file.with_missing_keys(), unknown))
    }

    /// Reads the usual result several times faster than `migrate`, because it builds no `Value`. None for any other
    /// text, such as one from before 0.15, or with a key of an unknown form.
    pub(crate) fn migrate_usual(text: &str) -> Option<Self> {
        let file: Self = serde_json::from_str(text).ok()?;
        let has_numbers = file.metrics.has_any_samples() || file.tminus.run.has_counts_of_k6();
        (file.tminus.version.is_some() && has_numbers).then(|| file.with_missing_keys())
    }

    fn with_missing_keys(mut self) -> Self {
        if self.tminus.version.is_none() {
            decode_script_names(&mut self);
        }
        if self.tminus.failed_at_limit.is_none() {
            add_failed_at_limit(&mut self);
        }
        let is_measured = !self.tminus.run.start_only;
        if is_measured && self.tminus.run.short_of_cpu.is_none() {
            add_doubts_to_steps(&mut self);
            add_cut_off_iterations(&mut self);
        }
        if is_measured && self.tminus.run.aborted.is_none() {
            // Before 0.21, any missed threshold may have aborted the load.
            self.tminus.run.aborted = Some(self.tminus.exit_code == Some(exit::THRESHOLDS));
        }
        remove_steps_that_never_ran(&mut self);
        add_shortages(&mut self);
        self
    }
}

/// Returns their keys. A `null` is the same as a missing key.
fn remove_unknown_forms(json: &mut Value) -> Vec<String> {
    let Some(Value::Object(fields)) = json.get_mut("tminus") else {
        return Vec::new();
    };
    let mut unknown = Vec::new();
    fields.retain(|key, value| {
        let stays = INDISPENSABLE_KEYS.contains(&key.as_str())
            || TminusFields::deserialize(json!({key: value})).is_ok();
        if !stays && !value.is_null() {
            unknown.push(key.clone());
        }
        stays
    });
    if unknown.iter().any(|key| key == "unfinished") {
        // An empty list has only one form, so some runner has not finished.
        fields.insert("unfinished".to_owned(), json!([{}]));
    }
    unknown
}

/// 0.7 and 0.8 say only whether all of a scenario's interruptions were normal.
fn add_stuck_iterations(json: &mut Value) {
    let Some(Value::Array(scenarios)) = json.pointer_mut("/tminus/scenarios") else {
        return;
    };
    for scenario in scenarios {
        if scenario["stuck"].is_null() && scenario["interrupted"].is_u64() {
            let are_normal = scenario["hasLongIterations"] == true;
            scenario["stuck"] = if are_normal { 0.into() } else { scenario["interrupted"].clone() };
        }
    }
}

/// Up to 0.14, these names were stored as in a URL.
fn decode_script_names(file: &mut SummaryFile) {
    if let Some(tested) = &mut file.tminus.tested {
        let names = tested.scripts.iter();
        tested.scripts = names.map(|name| file_name_of_segment(name)).collect();
    }
}

/// Up to 0.12, only the numbers show whether more than thresholds failed.
fn add_failed_at_limit(file: &mut SummaryFile) {
    let load = file.tminus.run.load;
    let has_regression = file.tminus.differences().iter().any(|row| row.fails);
    let has_other_failure = has_regression || load.is_some_and(CompletedIterations::is_too_small);
    let has_missed_threshold = file.tminus.exit_code == Some(exit::THRESHOLDS);
    file.tminus.failed_at_limit = Some(has_missed_threshold && !has_other_failure);
}

/// Up to 0.10, steps had no doubts, and could hold although their requests failed.
fn add_doubts_to_steps(file: &mut SummaryFile) {
    let limits_failures = |(metric, expression): (&String, &String)| {
        metric == "http_req_failed"
            && FailureAllowance::from_threshold(metric, expression) == FailureAllowance::Limit
    };
    let has_limit = file.metrics.thresholds().into_iter().any(limits_failures);
    let run = &mut file.tminus.run;
    for step in &mut run.steps {
        let is_failing =
            are_too_many_failed(Attempts { requests: step.requests, failed: step.failed });
        let mut stalls = run.events.iter().filter(|event| event.is_stall_of_all());
        let has_stalled = stalls.any(|stall| stall.from < step.to && step.from < stall.to);
        let has_dropped = step.dropped as f64 > MAX_DROPPED_SHARE * step.requests as f64;
        if step.holds != Some(false) && is_failing && !has_limit {
            step.holds = None;
            step.doubt = Some(StepDoubt::Failures);
        } else if step.holds.is_none() && has_stalled {
            step.doubt = Some(StepDoubt::Stall);
        } else if step.holds.is_none() && has_dropped {
            step.doubt = Some(StepDoubt::Dropped);
        }
    }
}

/// Up to 0.10, the sum of the iterations lacks those that the planned end cut off.
fn add_cut_off_iterations(file: &mut SummaryFile) {
    let rows = file
        .tminus
        .run
        .scenarios
        .iter()
        .map(|scenario| &scenario.row);
    let of_scenarios = CompletedIterations::from_scenarios(rows, None);
    if let (Some(load), Some(of_scenarios)) = (&mut file.tminus.run.load, of_scenarios)
        && of_scenarios.made_share() > load.made_share()
    {
        load.made = of_scenarios.made_share() * load.planned;
    }
}

/// Up to 0.11, an aborted ramp could end with such steps.
fn remove_steps_that_never_ran(file: &mut SummaryFile) {
    if file.tminus.version.is_some() {
        return;
    }
    let has_run = |step: &Step| step.requests > 0 || step.holds.is_some() || step.has_given_way();
    let steps = &mut file.tminus.run.steps;
    let last = steps.iter().rposition(has_run);
    steps.truncate(last.map_or_default(|position| position + 1));
}

/// Only a note names a shortage of CPU up to 0.10, and one of ports or open files up to 0.18.
fn add_shortages(file: &mut SummaryFile) {
    let notes = &file.tminus.notes;
    let run = &mut file.tminus.run;
    for (shortage, words) in [
        (&mut run.short_of_cpu, &["had no CPU left", "had to wait for a CPU"][..]),
        (&mut run.out_of_ports, &["ran out of ports"]),
        (&mut run.out_of_open_files, &["limit of open files"]),
    ] {
        let names_shortage = |note: &String| words.iter().any(|words| note.contains(words));
        if shortage.is_none() && notes.iter().any(names_shortage) {
            *shortage = Some(true);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::file_fixtures;
    use crate::summary_file::to_json;

    #[test]
    fn an_old_file_gets_the_keys_of_today() {
        let interrupted = |are_normal| json!({"scenarios": [{"name": "a", "interrupted": 4, "hasLongIterations": are_normal}]});
        let failed = json!({"exitCode": 99});
        let too_few = json!({"exitCode": 99, "load": {"planned": 9, "made": 4, "minShare": 0.9}});
        let cut_off = json!({
            "load": {"planned": 100, "made": 96},
            "scenarios": [{"name": "a", "planned": 100, "completed": 100}],
        });
        let steps = json!({"steps": [{"requests": 40, "failed": 30, "holds": true}, {"from": 5}]});
        let starved = json!({"notes": ["a had no CPU left", "b ran out of ports"]});
        let of_baseline = json!({"notes": ["the baseline ran out of ports"], "outOfPorts": false});
        for (old, key, expected) in [
            (&interrupted(false), "/scenarios/0/stuck", json!(4)),
            (&interrupted(true), "/scenarios/0/stuck", json!(0)),
            (
                &json!({"tested": {"scripts": ["a%20b.js"]}}),
                "/tested/scripts/0",
                json!("a b.js"),
            ),
            (&failed, "/failedAtLimit", json!(true)),
            (&failed, "/aborted", json!(true)),
            (&too_few, "/failedAtLimit", json!(false)),
            (&cut_off, "/load/made", json!(100.0)),
            (&steps, "/steps/0/doubt", json!("failures")),
            (&steps, "/steps/1", Value::Null),
            (&starved, "/shortOfCpu", json!(true)),
            (&starved, "/outOfPorts", json!(true)),
            (&starved, "/outOfOpenFiles", Value::Null),
            (&of_baseline, "/outOfPorts", json!(false)),
        ] {
            let mut file = file_fixtures::file(json!({"tminus": old}));
            file.tminus.run.wanted = Some(1);
            let today = to_json(&file.tminus);
            assert_eq!(today.pointer(key).unwrap_or(&Value::Null), &expected, "{key} of {old}");
        }
    }
}
