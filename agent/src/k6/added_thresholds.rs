//! The thresholds that the user adds to the script's own with tminus's `--threshold`.
//!
//! A runner measures a submetric, such as `http_req_duration{name:login}`, only if a threshold in the test's options
//! uses it. That is why the user's thresholds are added to those options.

use protocol::AddedThreshold;
use serde_json::{Value, json};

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
        let added = added.map(|text| text.parse().expect("it is a threshold"));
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
