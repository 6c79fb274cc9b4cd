//! Says what is wrong with a kubeconfig or a manifest without quoting it. These files hold secrets, and errors end up
//! in a build's log.

use std::fmt::Display;

use serde_saphyr::Error;

/// The reason for an error in YAML, and its line.
pub fn describe_yaml_error(error: &Error) -> String {
    let reason = match error.without_snippet() {
        // The parser's own words are used only where they are known to contain no value.
        harmless @ (Error::ExternalMessage { .. }
        | Error::Budget { .. }
        | Error::Eof { .. }
        | Error::FoldedBlockScalarMustIndentContent { .. }
        | Error::InvalidScalar { .. }
        | Error::MergeValueNotMapOrSeqOfMaps { .. }
        | Error::SerdeMissingField { .. }
        | Error::Unexpected { .. }
        | Error::UnknownAnchor { .. }) => return harmless.to_string(),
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
