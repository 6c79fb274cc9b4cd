//! The thresholds that the user adds to the script's own with tminus's `--threshold`.
//!
//! A runner measures a submetric, such as `http_req_duration{name:login}`, only if a threshold in the test's options
//! uses it. That is why the user's thresholds are added to those options.

use std::io;

use program::K6Command;
use protocol::{AddedThreshold, SCRIPT_EXCEPTIONS, without_tags};
use serde_json::{Value, json};

use super::archive::Archive;
use crate::k6::known_metrics::{command_for_kinds, kinds_in_log};

/// Leaves out the thresholds on [`SCRIPT_EXCEPTIONS`], which `tminus` evaluates without a metric, unless the script has
/// one of that name.
pub fn thresholds_on_metrics(
    added: &[AddedThreshold],
    k6: &K6Command,
    archive: Option<&Archive>,
) -> Vec<AddedThreshold> {
    let mut on_metrics = added.to_vec();
    on_metrics.retain(|threshold| without_tags(&threshold.metric) != SCRIPT_EXCEPTIONS);
    // If k6 cannot tell, the script's metric still wins as soon as it has a sample.
    let has_own_metric = on_metrics.len() < added.len()
        && archive
            .is_some_and(|archive| has_metric(SCRIPT_EXCEPTIONS, k6, archive).unwrap_or(false));
    if has_own_metric { added.to_vec() } else { on_metrics }
}

fn has_metric(name: &str, k6: &K6Command, archive: &Archive) -> io::Result<bool> {
    let output = command_for_kinds(&[name.to_owned()], k6, archive)?.output()?;
    Ok(kinds_in_log(&output.stderr)?[name].is_object())
}

/// Adds thresholds to k6's options, which list them by metric: `{"thresholds": {"checks": ["rate>0.9"]}}`.
pub fn add_thresholds(options: &mut Value, added: &[AddedThreshold]) {
    for AddedThreshold { metric, expression } in added {
        let thresholds = &mut options["thresholds"];
        if !thresholds.is_object() {
            // The script has no thresholds.
            *thresholds = json!({});
        }
        if let Some(expressions) = thresholds[metric].as_array_mut() {
            expressions.push(json!(expression));
        } else {
            thresholds[metric] = json!([expression]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_thresholds_of_the_script_stay() {
        let added = ["checks: rate>0.9", "checks: rate>0.8", "vus{a:1}: value<9"];
        let added = added.map(|text| text.parse().unwrap());
        for (thresholds, expected_checks) in [
            (Value::Null, json!(["rate>0.9", "rate>0.8"])),
            (json!({"checks": ["rate>0.5"]}), json!(["rate>0.5", "rate>0.9", "rate>0.8"])),
        ] {
            let mut options = json!({"vus": 1, "thresholds": thresholds});
            add_thresholds(&mut options, &added);
            let expected = json!({"checks": expected_checks, "vus{a:1}": ["value<9"]});
            assert_eq!(options, json!({"vus": 1, "thresholds": expected}));
        }
    }
}
