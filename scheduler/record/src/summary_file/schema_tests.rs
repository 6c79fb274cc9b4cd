//! Writes `docs/summary.schema.json` from the types. Their doc comments become the descriptions of the keys.

use std::fs;
use std::path::Path;

use schemars::Schema;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use serde_json::{Value, json};

use super::SummaryFile;

const DESCRIPTION: &str = "The result of any release of tminus. Unless noted, latencies are in ms, and times in seconds \
    after the start. A missing key means the same as null, and so does a number that is not finite.";

fn schema() -> Value {
    let settings = SchemaSettings::draft2020_12()
        .for_serialize()
        .with_transform(RecursiveTransform(adapt));
    let mut schema = settings
        .into_generator()
        .into_root_schema_for::<SummaryFile>()
        .to_value();
    schema["title"] = "summary.json".into();
    schema["description"] = DESCRIPTION.into();
    schema["required"] = json!(["metrics", "tminus"]);
    schema["$defs"]["TminusFields"]["required"] = json!(["exitCode"]);
    schema.sort_all_objects();
    schema
}

fn adapt(schema: &mut Schema) {
    // Older releases, and other kinds of results, lack most keys.
    schema.remove("required");
    schema.remove("default");
    // Strict validators reject Rust's formats, such as `uint64`.
    if schema.get("format") != Some(&json!("date-time")) {
        schema.remove("format");
    }
    if schema.get("type") == Some(&json!("number")) {
        schema.insert("type".to_owned(), json!(["number", "null"]));
    }
    if let Some(Value::String(description)) = schema.get_mut("description") {
        *description = for_readers_of_json(description);
    }
    open_enum(schema);
}

/// A later release may add values, which a reader that was generated from an `enum` would reject. So this makes it a
/// string, whose `examples` are all known values, and whose description explains them.
fn open_enum(schema: &mut Schema) {
    let mut values = Vec::new();
    let mut lines = Vec::new();
    if let Some(Value::Array(undocumented)) = schema.remove("enum") {
        values.extend(undocumented);
    }
    if let Some(Value::Array(variants)) = schema.remove("oneOf") {
        for variant in variants {
            if let Some(undocumented) = variant["enum"].as_array() {
                values.extend_from_slice(undocumented);
            } else {
                let value = variant["const"].as_str().unwrap();
                let meaning = for_readers_of_json(variant["description"].as_str().unwrap());
                lines.push(format!("- `{value}`: {meaning}"));
                values.push(value.into());
            }
        }
    }
    if values.is_empty() {
        return;
    }
    lines.insert(0, "One of `examples`, or a value that a later release adds.".to_owned());
    if let Some(Value::String(description)) = schema.remove("description") {
        lines.insert(0, description);
    }
    schema.insert("description".to_owned(), lines.join("\n").into());
    schema.insert("examples".to_owned(), values.into());
    schema.insert("type".to_owned(), "string".into());
}

fn for_readers_of_json(doc_comment: &str) -> String {
    let words: Vec<_> = doc_comment.split_whitespace().collect();
    let mut text = words.join(" ");
    while let Some((before, link)) = text.split_once('[')
        && let Some((label, target)) = link.split_once("](")
        && let Some((_path, after)) = target.split_once(')')
    {
        text = format!("{before}{label}{after}");
    }
    text.replace("None", "`null`")
}

#[test]
fn the_published_schema_is_that_of_the_types() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/summary.schema.json");
    let current = format!("{:#}\n", schema());
    if fs::read_to_string(&path).unwrap_or_default() != current {
        fs::write(&path, current).unwrap();
        panic!("docs/summary.schema.json was outdated: review and commit the new one");
    }
}

#[test]
fn no_list_of_values_is_closed() {
    let text = schema().to_string();
    assert!(!text.contains(r#""enum":"#) && !text.contains(r#""const":"#));
}
