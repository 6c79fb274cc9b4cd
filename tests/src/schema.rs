//! Holds `summary.json` against `docs/summary.schema.json`.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use boon::{Compiler, SchemaIndex, Schemas};
use serde_json::Value;

static SCHEMA: LazyLock<(Schemas, SchemaIndex)> = LazyLock::new(|| {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/summary.schema.json");
    let mut schema: Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
    close_enums(&mut schema);
    let mut compiler = Compiler::new();
    compiler.add_resource(path, schema).unwrap();
    let mut schemas = Schemas::new();
    let index = compiler.compile(path, &mut schemas).unwrap();
    (schemas, index)
});

/// The schema allows the values of later releases, but no release so far may write one that it does not list.
fn close_enums(schema: &mut Value) {
    let definitions = schema["$defs"].as_object_mut().unwrap();
    for definition in definitions.values_mut() {
        if let Some(known_values) = definition.get("examples") {
            definition["enum"] = known_values.clone();
        }
    }
}

/// None if the summary is valid.
pub fn schema_violation(summary: &Value) -> Option<String> {
    let (schemas, index) = &*SCHEMA;
    schemas
        .validate(summary, *index)
        .err()
        .map(|error| format!("{error:#}"))
}

/// Validates each `summary.json` that today's tminus has written in or below `directory`.
pub fn assert_valid_summaries(directory: &Path) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let Ok(kind) = entry.file_type() else { continue };
        if kind.is_dir() {
            assert_valid_summaries(&entry.path());
        } else if kind.is_file() && entry.file_name() == "summary.json" {
            // Tests and their scripts write files of that name too.
            let summary: Value =
                serde_json::from_slice(&fs::read(entry.path()).unwrap_or_default())
                    .unwrap_or_default();
            assert_valid(&summary);
        }
    }
}

/// Validates a summary if today's tminus has written it.
#[track_caller]
pub fn assert_valid(summary: &Value) {
    if summary["tminus"]["version"] == protocol::VERSION {
        assert_eq!(schema_violation(summary), None, "{}", summary["tminus"]["subject"]);
    }
}
