//! Moves the values of `-e NAME=VALUE` from a container into the Job's Secret.
//!
//! They stay flags of k6, because a variable such as `HTTPS_PROXY` would mean more in k6's environment. So
//! `--env=NAME=VALUE` becomes `--env=NAME=$(TMINUS_VALUE_0)`, which the kubelet fills in from the Secret. It does not
//! expand what it has filled in, so the Secret's texts need no escaping.

use std::collections::BTreeMap;

use program::k6_command::ADDED_FLAGS;
use serde_json::{Value, json};

use super::variables::{POD_NAME, escape};
use crate::manifest::lists::{insert, items_mut};

pub type SecretData = BTreeMap<String, Vec<u8>>;

/// How the names of these variables begin. Each is also a key in the Secret.
pub const PREFIX_OF_VALUES: &str = "TMINUS_VALUE_";

/// Adds the values to `data`, which is that of the Secret with the name `secret`.
///
/// `typed_variables`: each `NAME=VALUE`.
pub fn hide_typed_values(
    container: &mut Value,
    typed_variables: &[String],
    secret: &str,
    data: &mut SecretData,
) {
    let mut keys = Vec::new();
    for field in ["command", "args"] {
        for word in items_mut(container, field) {
            let text = word.as_str().unwrap_or_default();
            if let Some((flag_and_name, value)) = split_before_value(text, typed_variables) {
                *word = json!(flag_and_name.to_owned() + &hide(value, data, &mut keys));
            }
        }
    }
    for variable in items_mut(container, "env") {
        let text = variable["value"].as_str().unwrap_or_default();
        if variable["name"] == ADDED_FLAGS && has_typed_value(text, typed_variables) {
            // A value with a `"` cannot be filled into JSON, so the Secret gets the whole list.
            variable["value"] = json!(hide(text, data, &mut keys));
        }
    }
    if !keys.is_empty() {
        // A variable can refer only to earlier ones.
        let variables = keys
            .iter()
            .map(|key| variable_from_secret(key, secret, key));
        insert(&mut container["env"], 0, variables);
    }
}

pub fn variable_from_secret(name: &str, secret: &str, key: &str) -> Value {
    json!({"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}})
}

/// Splits `--env=A=1` into `--env=A=` and `1`, and likewise `-eA=1` and `A=1`. `None` if the user has not typed `A=1`.
fn split_before_value<'a>(word: &'a str, typed_variables: &[String]) -> Option<(&'a str, &'a str)> {
    // One value may end with another variable, so the longest match counts.
    let flag = typed_variables
        .iter()
        .filter_map(|variable| word.strip_suffix(&escape(variable)))
        .filter(|flag| flag.is_empty() || flag.starts_with('-'))
        .min_by_key(|flag| flag.len())?;
    let (_name, value) = word[flag.len()..].split_once('=')?;
    Some(word.split_at(word.len() - value.len()))
}

fn has_typed_value(flags_as_json: &str, typed_variables: &[String]) -> bool {
    let words: Vec<String> = serde_json::from_str(flags_as_json).unwrap_or_default();
    words
        .iter()
        .any(|word| split_before_value(word, typed_variables).is_some())
}

/// Adds a text to the Secret's `data`, and its keys to `keys`. Returns what the kubelet expands to the same text.
fn hide(escaped_text: &str, data: &mut SecretData, keys: &mut Vec<String>) -> String {
    let mut references = Vec::new();
    // The pod's name must stay outside the Secret, or the kubelet would not fill it in.
    for part in escaped_text.split(POD_NAME) {
        let key = format!("{PREFIX_OF_VALUES}{}", data.len());
        data.insert(key.clone(), part.replace("$$", "$").into_bytes());
        references.push(format!("$({key})"));
        keys.push(key);
    }
    references.join(POD_NAME)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The changed container, and the Secret's texts.
    fn hidden(mut container: Value, typed_variables: &[&str]) -> (Value, Vec<String>) {
        let typed_variables: Vec<_> = typed_variables.iter().copied().map(str::to_owned).collect();
        let mut data = SecretData::new();
        hide_typed_values(&mut container, &typed_variables, "s", &mut data);
        let texts = data
            .into_values()
            .map(|text| String::from_utf8(text).unwrap());
        (container, texts.collect())
    }

    #[test]
    fn an_argument_keeps_all_but_its_value() {
        let typed = ["A=1", "B=x,A=1", "C=\"\\$$\n$(A)", "D=$$(HOSTNAME).json"];
        for (word, expected, texts) in [
            ("--env=A=1", "--env=A=$(TMINUS_VALUE_0)", &["1"][..]),
            ("-qeA=1", "-qeA=$(TMINUS_VALUE_0)", &["1"]),
            ("B=x,A=1", "B=$(TMINUS_VALUE_0)", &["x,A=1"]),
            ("--env=B=x,A=1", "--env=B=$(TMINUS_VALUE_0)", &["x,A=1"]),
            (typed[2], "C=$(TMINUS_VALUE_0)", &["\"\\$$\n$(A)"]),
            (typed[3], "D=$(TMINUS_VALUE_0)$(HOSTNAME)$(TMINUS_VALUE_1)", &["$", ".json"]),
            ("--env=A=2", "--env=A=2", &[]),
            ("k6 run a.js -e A=1", "k6 run a.js -e A=1", &[]),
        ] {
            let (container, in_secret) = hidden(json!({"args": [escape(word)]}), &typed);
            assert_eq!(container["args"], json!([expected]));
            assert_eq!(in_secret, texts, "{word}");
        }
    }

    #[test]
    fn the_flags_for_a_shell_are_hidden_as_a_whole() {
        let flags = json!(["-e", "A=\"$\n", "--vus=2"]).to_string();
        let container = json!({"env": [{"name": ADDED_FLAGS, "value": escape(&flags)}]});
        assert_eq!(hidden(container.clone(), &["B=1"]).0, container);

        let (changed, in_secret) = hidden(container, &["A=\"$\n"]);
        let from_secret = variable_from_secret("TMINUS_VALUE_0", "s", "TMINUS_VALUE_0");
        let reference = json!({"name": ADDED_FLAGS, "value": "$(TMINUS_VALUE_0)"});
        assert_eq!(changed["env"], json!([from_secret, reference]));
        assert_eq!(in_secret, [flags]);
    }
}
