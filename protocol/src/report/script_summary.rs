//! What the script's handleSummary() returned for the whole test, as a runner reports it to `tminus`.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use anyhow::Result;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::report::clean::clean_text;
use crate::without_setup_data;

/// How many files handleSummary() can return. All known scripts return fewer than ten.
const MAX_FILES: usize = 1000;
/// How many bytes of the summary's `stdout` or `stderr` are printed. More would flood a terminal or a pipeline's log.
const MAX_SHOWN: usize = 200_000;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ScriptSummary {
    /// Each file's path and content, as the script returned them. As in k6, `stdout` and `stderr` are printed.
    Files(#[serde(deserialize_with = "read_files")] BTreeMap<String, Content>),
    /// handleSummary() failed, or its result could not be read. Contains the reason.
    Failed(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Content {
    Text(String),
    /// Bytes that may not be text, in Base64.
    Base64(String),
}

impl ScriptSummary {
    /// Parses what a runner sent, and makes the paths and any error message safe to show. The files' contents stay
    /// unchanged, except that `stdout` and `stderr` may be shortened.
    pub fn read(json: &[u8]) -> Self {
        let files = match serde_json::from_slice(json) {
            Ok(Self::Files(files)) => files,
            Ok(Self::Failed(reason)) => return Self::Failed(clean_text(&reason)),
            Err(error) => return Self::Failed(clean_text(&error.to_string())),
        };
        let mut clean_files = BTreeMap::new();
        for (path, mut content) in files {
            let clean_path = clean_text(&path);
            if clean_path == "stdout" || clean_path == "stderr" {
                content.shorten();
            }
            clean_files.insert(clean_path, content);
        }
        Self::Files(clean_files)
    }
}

/// Reads the files, and fails as soon as there are too many. Each file takes far more memory than its JSON does, so a
/// document with countless tiny files could otherwise fill the memory.
fn read_files<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, Content>, D::Error> {
    struct FilesVisitor;

    impl<'de> Visitor<'de> for FilesVisitor {
        type Value = BTreeMap<String, Content>;

        fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
            f.write_str("files by their paths")
        }

        fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Self::Value, M::Error> {
            let mut files = BTreeMap::new();
            while let Some((path, content)) = map.next_entry()? {
                files.insert(path, content);
                if files.len() > MAX_FILES {
                    return Err(M::Error::custom(format!("there are more than {MAX_FILES} files")));
                }
            }
            Ok(files)
        }
    }

    deserializer.deserialize_map(FilesVisitor)
}

impl Content {
    pub fn new(bytes: Vec<u8>) -> Self {
        // Base64 compresses badly.
        match String::from_utf8(bytes) {
            Ok(text) => Self::Text(text),
            Err(binary) => Self::Base64(BASE64_STANDARD.encode(binary.as_bytes())),
        }
    }

    /// Changes only a JSON object. See [`without_setup_data`].
    pub fn remove_setup_data(&mut self) {
        if let Some(kept) = without_setup_data(&self.bytes().unwrap_or_default()) {
            *self = Self::new(kept);
        }
    }

    /// Cuts off what is too long to be shown.
    fn shorten(&mut self) {
        // Invalid Base64 counts as empty, and so stays unchanged.
        let bytes = self.bytes().unwrap_or_default();
        if bytes.len() > MAX_SHOWN {
            let text = String::from_utf8_lossy(&bytes[..MAX_SHOWN]);
            *self = Self::Text(format!("{text}\n… the rest is omitted\n"));
        }
    }

    /// The decoded content. Fails on invalid Base64.
    pub fn bytes(&self) -> Result<Cow<'_, [u8]>> {
        Ok(match self {
            Self::Text(text) => text.as_bytes().into(),
            Self::Base64(text) => BASE64_STANDARD.decode(text)?.into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn a_script_cannot_flood_the_directory_or_the_log() {
        let files = |count: usize| {
            let files = (0..count).map(|number| (number.to_string(), Content::Text(String::new())));
            serde_json::to_vec(&ScriptSummary::Files(files.collect())).unwrap()
        };
        assert_matches!(ScriptSummary::read(&files(MAX_FILES)), ScriptSummary::Files(_));
        let too_many = ScriptSummary::read(&files(MAX_FILES + 1));
        assert!(
            matches!(&too_many, ScriptSummary::Failed(why) if why.contains("more than 1000 files")),
            "{too_many:?}"
        );

        let long = Content::Text("a".repeat(2 * MAX_SHOWN));
        let written = ScriptSummary::Files(
            [("stdout".to_owned(), long.clone()), ("a.txt".to_owned(), long.clone())].into(),
        );
        let json = serde_json::to_vec(&written).unwrap();
        let ScriptSummary::Files(files) = ScriptSummary::read(&json) else {
            panic!("it was written");
        };
        assert_eq!(files["a.txt"], long);
        let shown = files["stdout"].bytes().unwrap().len();
        assert!(shown < MAX_SHOWN + 100, "{shown}");
    }

    #[test]
    fn a_path_is_one_line_and_a_file_stays_as_it_is() {
        let content = Content::Text("a\n\u{1b}[1mb".to_owned());
        let written = ScriptSummary::Files([("a\n✓ passed".to_owned(), content.clone())].into());
        let json = serde_json::to_vec(&written).unwrap();
        let read = ScriptSummary::read(&json);
        assert_eq!(read, ScriptSummary::Files([("a ✓ passed".to_owned(), content)].into()));
    }
}
