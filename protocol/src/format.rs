//! The format of the wire: of the scheduler's messages, and of the runners' reports.
//!
//! Each JSON document begins with its program's version and its format, and no program reads one of another format.
//! So an agent that does not understand its scheduler never learns that it may run setup(), or when to start.

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Serialize};

use crate::clean::clean_text;
use crate::{StoreError, VERSION};

/// The format of a document. By default, that of this program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Format(u32);

impl Format {
    /// Raise this if a change to a message or a report could be misread. Users must then rebuild their images.
    pub const CURRENT: Self = Self(2);
    /// That of a document without a number.
    const UNNUMBERED: Self = Self(1);
    /// The last version whose documents have no number. Most of its messages do not name their version either.
    const LAST_UNNUMBERED_VERSION: &str = "0.21.0";
}

impl Default for Format {
    fn default() -> Self {
        Self::CURRENT
    }
}

/// A message whose content has no place for a version and a format.
#[derive(Serialize, Deserialize)]
struct Envelope<T> {
    version: String,
    format: Format,
    content: T,
}

/// Puts a message's content into JSON that names the format.
pub(crate) fn seal(content: impl Serialize) -> Result<String, StoreError> {
    let version = VERSION.to_owned();
    Ok(serde_json::to_string(&Envelope { version, format: Format::CURRENT, content })?)
}

/// Reads the output of [`seal`].
pub(crate) fn unseal<T: DeserializeOwned>(json: &str) -> Result<T, StoreError> {
    let envelope: Envelope<T> = decode_message(json)?;
    Ok(envelope.content)
}

/// Parses a message that names its format, unless that is another one.
pub(crate) fn decode_message<T: DeserializeOwned>(json: &str) -> Result<T, StoreError> {
    let message: serde_json::Value = decode(json)?;
    if message["format"] == Format::CURRENT.0 {
        return decode(json);
    }
    Err(StoreError::OtherFormat(match message["version"].as_str() {
        Some(version) => clean_text(version),
        None => format!("{} or older", Format::LAST_UNNUMBERED_VERSION),
    }))
}

/// For `#[serde(default)]`, which needs a function.
pub(crate) fn unnumbered() -> Format {
    Format::UNNUMBERED
}

/// Parses a JSON document. An error may quote the document, which is untrusted. So its text is made safe to print.
pub(crate) fn decode<T: DeserializeOwned>(json: &str) -> Result<T, StoreError> {
    serde_json::from_str(json)
        .map_err(|error| serde_json::Error::custom(clean_text(&error.to_string())).into())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::time::Duration;

    use super::*;
    use crate::store::Entries;
    use crate::{FurtherTests, Message, Published, StageName, StageSettings};

    fn read(key: &str, json: &str) -> Result<Published, StoreError> {
        let entries = Entries::from([(key.to_owned(), json.to_owned())]);
        Published::from_entries(&entries, &StageName::main())
    }

    #[test]
    fn each_message_that_ends_a_runners_wait_shows_another_format() {
        for (key, json, expected) in [
            ("main.further-tests", r#""accepted""#, "0.21.0 or older"),
            ("main.settings", r#"{"TMINUS_RUNNERS": "2"}"#, "0.21.0 or older"),
            ("main.max-wait", r#"{"secs": 900, "nanos": 0}"#, "0.21.0 or older"),
            ("main", r#"{"version": "0.20.0", "runners": 2}"#, "0.20.0"),
            ("main.max-wait", r#"{"version": "9.0.0", "format": 3, "content": 9}"#, "9.0.0"),
        ] {
            let read = read(key, json);
            assert!(
                matches!(&read, Err(StoreError::OtherFormat(version)) if version == expected),
                "{json}: {read:?}"
            );
        }
    }

    #[test]
    fn another_version_with_this_format_is_understood() {
        for message in [
            Message::FurtherTests(FurtherTests::Accepted),
            Message::Settings(StageSettings::default()),
            Message::MaxWait(Duration::from_secs(9)),
        ] {
            let (key, json) = message.entry(&StageName::main()).unwrap();
            let published = read(&key, &json.replace(VERSION, "9.0.0")).unwrap();
            assert_ne!(published, Published::default(), "{json}");
        }
    }

    #[test]
    fn a_damaged_message_is_not_of_another_format() {
        for json in ["", "{", r#"{"version": "9.0.0", "format": 2}"#] {
            assert_matches!(read("main", json), Err(StoreError::Json(_)), "{json}");
        }
    }
}
