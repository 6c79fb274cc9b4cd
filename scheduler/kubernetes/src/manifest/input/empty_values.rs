//! A template leaves `build:` without a value if its variable is not set. YAML reads that as null, which the API server
//! accepts wherever it expects a value.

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

/// Replaces each null in a part of a built-in object by what it means: an empty text, or no value at all.
pub fn resolve_nulls(value: &mut Value) {
    resolve(value, false);
}

fn resolve(value: &mut Value, is_of_texts: bool) {
    match value {
        Value::Null if is_of_texts => *value = "".into(),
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
    fn null_is_an_empty_text_or_no_value() {
        let mut value = json!({"labels": {"build": null}, "annotations": null, "containers": [
            {"args": ["run", null], "env": [{"name": "A", "value": null}], "limits": {"cpu": null}}]});
        resolve_nulls(&mut value);
        let expected = json!({"labels": {"build": ""}, "containers": [
            {"args": ["run", ""], "env": [{"name": "A"}], "limits": {}}]});
        assert_eq!(value, expected);
    }
}
