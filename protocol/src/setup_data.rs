//! Keeps what setup() returned out of Leases and results. It often has tokens, and k6 puts it into each summary, under
//! the key `setup_data`.

use serde::de::IgnoredAny;

const KEY: &[u8] = br#""setup_data""#;

/// Removes that key at any depth, because a script may wrap k6's data, as in `{build, data}`. All else keeps its order
/// and its layout. None if the file is not a JSON object.
pub fn without_setup_data(file: &[u8]) -> Option<Vec<u8>> {
    if !file.trim_ascii_start().starts_with(b"{") {
        return None;
    }
    serde_json::from_slice::<IgnoredAny>(file).ok()?;

    let mut kept = Vec::new();
    let mut rest = file;
    while let Some(quote) = rest.iter().position(|byte| *byte == b'"') {
        kept.extend_from_slice(&rest[..quote]);
        let (string, after_string) = split_after_value(&rest[quote..])?;
        rest = after_string;
        if string == KEY
            && let Some(from_value) = after_string.trim_ascii_start().strip_prefix(b":")
        {
            let (_data, after_data) = split_after_value(from_value)?;
            rest = remove_comma(&mut kept, after_data);
        } else {
            kept.extend_from_slice(string);
        }
    }
    kept.extend_from_slice(rest);
    Some(kept)
}

/// Splits JSON after its first value.
fn split_after_value(json: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut values = serde_json::Deserializer::from_slice(json).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    Some(json.split_at(values.byte_offset()))
}

/// Removes the comma after a removed field, or else the one before it. Returns what is left of `after`.
fn remove_comma<'a>(before: &mut Vec<u8>, after: &'a [u8]) -> &'a [u8] {
    if let Some(next_field) = after.trim_ascii_start().strip_prefix(b",") {
        return next_field.trim_ascii_start();
    }
    before.truncate(before.trim_ascii_end().len());
    before.pop_if(|byte| *byte == b',');
    after
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_field_is_removed_wherever_it_is() {
        for (file, expected) in [
            (r#"{"setup_data":{"token":"},"},"z":1.50,"a":2}"#, r#"{"z":1.50,"a":2}"#),
            (r#"{"z":1,"setup_data":"token","a":2}"#, r#"{"z":1,"a":2}"#),
            (r#"{"z":"a,","setup_data":7}"#, r#"{"z":"a,"}"#),
            (r#"{"setup_data":null}"#, "{}"),
            (r#"{"setup_data":1,"setup_data":2}"#, "{}"),
            ("{\n  \"setup_data\": [\n    1\n  ],\n  \"a\": 2\n}\n", "{\n  \"a\": 2\n}\n"),
            (" {\n  \"a\": 2,\n  \"setup_data\" : true\n}", " {\n  \"a\": 2\n}"),
            (
                r#"{"k6":{"setup_data":1,"a":2},"runs":[{"a":3,"setup_data":4}]}"#,
                r#"{"k6":{"a":2},"runs":[{"a":3}]}"#,
            ),
        ] {
            let kept = without_setup_data(file.as_bytes()).unwrap();
            assert_eq!(String::from_utf8(kept).unwrap(), expected, "{file}");
        }
    }

    #[test]
    fn an_object_without_the_field_keeps_its_bytes() {
        for file in [
            r#"{ "name": "setup_data", "z": 1e3, "a": ["setup_data", "\u00e4"] }"#,
            r#"{"a\"setup_data": 1, "text": "\"setup_data\": 1", "setup_data_size": 1}"#,
        ] {
            assert_eq!(without_setup_data(file.as_bytes()).unwrap(), file.as_bytes());
        }
    }

    #[test]
    fn other_files_are_not_objects() {
        for file in [
            "",
            "<p>{}</p>",
            r#"[{"setup_data": 1}]"#,
            r#"{"setup_data": "cut o"#,
            "{\"setup_data\": 1}\n{\"a\": 1}\n",
        ] {
            assert_eq!(without_setup_data(file.as_bytes()), None, "{file}");
        }
    }
}
