//! A template leaves `build:` without a value if its variable is not set. YAML reads that as null, which the API server
//! accepts wherever it expects a value. A template may also calculate `2.0`, which `kubectl` sends as `2`.

use serde_json::Value;

/// Maps and lists of texts, in which the API server reads null as an empty text.
const OF_TEXTS: [&str; 9] = [
    "labels",
    "annotations",
    "nodeSelector",
    "matchLabels",
    "volumeAttributes",
    "options",
    "args",
    "command",
    "values",
];

/// Replaces each null in a part of a built-in object by what it means: an empty text, or no value at all. Whole numbers
/// become integers.
pub fn resolve_loose_values(value: &mut Value) {
    resolve(value, false);
}

fn resolve(value: &mut Value, is_of_texts: bool) {
    match value {
        Value::Null if is_of_texts => *value = "".into(),
        Value::Number(number) => {
            if let Ok(whole) = number.to_string().trim_end_matches(".0").parse::<i64>() {
                *value = whole.into();
            }
        }
        Value::Array(items) => {
            items.retain(|item| is_of_texts || !item.is_null());
            for item in items {
                resolve(item, item.is_null());
            }
        }
        Value::Object(fields) => {
            fields.retain(|_name, field| is_of_texts || !field.is_null());
            for (name, field) in fields {
                resolve(field, field.is_null() || OF_TEXTS.contains(&name.as_str()));
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_whole_number_is_an_integer() {
        let mut value = json!([2.0, 0.5, 1e9]);
        resolve_loose_values(&mut value);
        assert_eq!(value.to_string(), "[2,0.5,1000000000]");
    }

    #[test]
    fn null_is_an_empty_text_or_no_value() {
        let mut value = json!({"labels": {"build": null}, "annotations": null, "containers": [
            {"args": ["run", null], "env": [{"name": "A", "value": null}], "limits": {"cpu": null}}]});
        resolve_loose_values(&mut value);
        let expected = json!({"labels": {"build": ""}, "containers": [
            {"args": ["run", ""], "env": [{"name": "A"}], "limits": {}}]});
        assert_eq!(value, expected);
    }
}
