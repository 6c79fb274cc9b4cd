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
}

fn for_readers_of_json(doc_comment: &str) -> String {
    let mut text = Vec::from_iter(doc_comment.split_whitespace()).join(" ");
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
        fs::write(&path, current).expect("it can be written");
        panic!("docs/summary.schema.json was outdated: review and commit the new one");
    }
}
