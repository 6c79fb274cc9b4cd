//! Says what is wrong with a kubeconfig or a manifest without quoting it. These files hold secrets, and errors end up
//! in a build's log.

use std::fmt::Display;

use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::{Budget, Error};

/// The reason for an error in YAML, and its line.
pub fn describe_yaml_error(error: &Error) -> String {
    let reason = match error.without_snippet() {
        // The parser's own words are used only where they are known to contain no value.
        harmless @ (Error::ExternalMessage { .. }
        | Error::Eof { .. }
        | Error::FoldedBlockScalarMustIndentContent { .. }
        | Error::InvalidScalar { .. }
        | Error::MergeValueNotMapOrSeqOfMaps { .. }
        | Error::SerdeMissingField { .. }
        | Error::Unexpected { .. }
        | Error::UnknownAnchor { .. }) => return harmless.to_string(),
        Error::Budget { breach, .. } => format!("over the limit of {}", limit_text(breach)),
        Error::DuplicateMappingKey { .. } => "duplicate key".to_owned(),
        Error::SerdeUnknownVariant { expected, .. } => {
            format!("expected one of {}", expected.join(", "))
        }
        _ => "invalid value".to_owned(),
    };
    match error.location() {
        Some(place) => format!("{reason} at line {}, column {}", place.line(), place.column()),
        None => reason,
    }
}

/// The parser has these limits, so that a small file cannot fill the memory.
fn limit_text(breach: &BudgetBreach) -> String {
    let limits = Budget::default();
    match breach {
        BudgetBreach::Documents { .. } => format!("{} documents in a file", limits.max_documents),
        BudgetBreach::Nodes { .. } | BudgetBreach::Events { .. } => {
            format!("{} keys and values in a file", limits.max_nodes)
        }
        BudgetBreach::Depth { .. } => format!("{} levels of nesting", limits.max_depth),
        BudgetBreach::AliasAnchorRatio { .. } => {
            format!("{} aliases for each anchor", limits.alias_anchor_ratio_multiplier)
        }
        BudgetBreach::Aliases { .. } => format!("{} aliases", limits.max_aliases),
        BudgetBreach::Anchors { .. } => format!("{} anchors", limits.max_anchors),
        BudgetBreach::MergeKeys { .. } => format!("{} merge keys", limits.max_merge_keys),
        _ => format!("{} MiB of text", limits.max_total_scalar_bytes >> 20),
    }
}

/// serde quotes a text that has the wrong type, as in `invalid type: string "TOKEN=abc", expected EnvVar`.
pub fn describe_type_error(error: impl Display) -> String {
    let message = error.to_string();
    if let Some((before, rest)) = message.split_once("string \"")
        && let Some((_text, expected)) = rest.rsplit_once("\", expected ")
    {
        return format!("{before}string, expected {expected}");
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_the_limit_that_the_manual_states() {
        for (yaml, limit) in [
            ("---\na: 1\n".repeat(1025), "1024 documents"),
            ("- 1\n".repeat(250_000), "250000 keys and values"),
            ("- ".repeat(65), "64 levels"),
            ("- &a 1\n".to_owned() + &"- *a\n".repeat(100), "10 aliases for each anchor"),
        ] {
            let error = serde_saphyr::from_multiple::<serde_json::Value>(&yaml).unwrap_err();
            let text = describe_yaml_error(&error);
            assert!(text.starts_with(&format!("over the limit of {limit}")), "{text}");
        }
    }
}
