//! Reads Kubernetes objects from a file, a directory or standard input, like `kubectl apply -f`.

use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use model::{Error, check, on_file};
use program::decode;
use serde_json::{Deserializer, Value};
use serde_saphyr::DuplicateKeyPolicy;

use super::mistaken_file::refuse_script;
use super::placeholder;
use crate::manifest::lists::items;
use crate::parse_errors::describe_yaml_error;

/// The names that a kustomization can have.
const KUSTOMIZATIONS: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];

/// Whether an object must name its `kind`. A manifest must, but a patch has only the fields to change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KindField {
    Required,
    Optional,
}

impl KindField {
    /// `path`: where the object was read.
    fn check(self, object: Value, path: &Path) -> Result<Value, Error> {
        let mistake =
            format!("{} has an object without a `kind`: give -f only manifests", path.display());
        check(self == Self::Optional || object["kind"].is_string(), mistake)?;
        Ok(object)
    }
}

/// Reads all objects in a file, in a directory's files, or, for the path `-`, on standard input.
pub fn read_objects(path: &Path, kind: KindField) -> Result<Vec<Value>, Error> {
    refuse_kustomization(path)?;
    // The user may have passed a k6 script to `-f` by mistake.
    refuse_script(path)?;
    if path.is_dir() {
        let mut objects = Vec::new();
        for file in find_manifests(path)? {
            objects.extend(read_objects(&file, kind)?);
        }
        return Ok(objects);
    }
    let decoded = decode(&read_file_or_input(path).map_err(on_file(path))?);
    check(!decoded.has_errors, format!("{}: save it as UTF-8", path.display()))?;

    // As for kubectl, each of several joined files may begin with a byte order mark.
    let text = decoded
        .text
        .replace("\n\u{feff}", "\n")
        .replace("}\u{feff}{", "}{");
    let documents = parse_documents(path, &text, kind)?;
    let mut objects = Vec::new();
    for document in documents {
        if document["kind"] == "List" {
            for item in items(&document["items"]) {
                objects.push(kind.check(item.clone(), path)?);
            }
        } else if !document.is_null() {
            objects.push(kind.check(document, path)?);
        }
    }
    Ok(objects)
}

fn read_file_or_input(path: &Path) -> io::Result<Vec<u8>> {
    if path != Path::new("-") {
        return fs::read(path);
    }
    let mut content = Vec::new();
    io::stdin().read_to_end(&mut content)?;
    Ok(content)
}

/// Reads YAML documents, or JSON objects in a row, as `jq` prints them.
fn parse_documents(path: &Path, text: &str, kind: KindField) -> Result<Vec<Value>, Error> {
    if !has_json_objects_in_row(text) {
        return parse_yaml(text).map_err(|error| syntax_error(path, text, &error));
    }
    let mut objects = Vec::new();
    for parsed in Deserializer::from_str(text).into_iter() {
        let object =
            parsed.map_err(|error| Error::Usage(format!("{}: {error}", path.display())))?;
        objects.push(kind.check(object, path)?);
    }
    Ok(objects)
}

fn has_json_objects_in_row(text: &str) -> bool {
    let mut values = Deserializer::from_str(text).into_iter();
    let begins_with_object = matches!(values.next(), Some(Ok(Value::Object(_))));
    begins_with_object && text[values.byte_offset()..].trim_start().starts_with('{')
}

/// Reads YAML as kubectl does. The text may contain several documents.
pub fn parse_yaml(text: &str) -> Result<Vec<Value>, serde_saphyr::Error> {
    let options = serde_saphyr::options! {
        // In `defaultMode: 0444`, the number is octal.
        legacy_octal_numbers: true,
        // Helm charts may set the same label twice. The last one wins.
        duplicate_keys: DuplicateKeyPolicy::LastWins,
    };
    serde_saphyr::from_multiple_with_options(text, options)
}

/// Rejects a kustomization, or a directory with one, because it only describes how to build the objects.
fn refuse_kustomization(path: &Path) -> Result<(), Error> {
    let mut names = KUSTOMIZATIONS.iter();
    let is_kustomization = if path.is_dir() {
        names.any(|name| path.join(name).is_file())
    } else {
        names.any(|name| path.ends_with(name))
    };
    if !is_kustomization {
        return Ok(());
    }
    let mut directory = if path.is_dir() { path } else { path.parent().unwrap_or(path) };
    // The parent of a bare file name is the empty path.
    if directory == Path::new("") {
        directory = Path::new(".");
    }
    Err(Error::Usage(format!(
        "{} is a kustomization: `kubectl kustomize {} | tminus run -f -`",
        path.display(),
        directory.display()
    )))
}

/// The manifests in a directory, sorted by name. Subdirectories are skipped.
fn find_manifests(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let entries = fs::read_dir(directory).map_err(on_file(directory))?;
    let mut files: Vec<_> = entries
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| {
            let extension = path.extension().unwrap_or_default();
            extension == "yaml" || extension == "yml" || extension == "json"
        })
        .collect();
    files.sort();
    Ok(files)
}

/// The error for invalid YAML, with a hint if the line contains a placeholder. `text`: the content of the file.
fn syntax_error(path: &Path, text: &str, error: &serde_saphyr::Error) -> Error {
    let mut message = format!("{}: {}", path.display(), describe_yaml_error(error));
    let line_number = error.location().map_or(1, |location| location.line());
    let line_index = line_number as usize - 1;
    let wrong_line = text.lines().nth(line_index);
    // A placeholder such as `{{NAME}}` is often the cause, because a brace starts a map in YAML.
    if let Some(placeholder) = placeholder::find_in_text(wrong_line.unwrap_or_default()) {
        message += &format!("\nFill in the placeholder {placeholder} first");
    }
    Error::Usage(message)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Reads a file with this content.
    fn read(content: &str) -> Result<Vec<Value>, Error> {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("job.yaml");
        fs::write(&file, content).unwrap();
        read_objects(&file, KindField::Required)
    }

    #[test]
    fn a_manifest_is_read_as_kubectl_reads_it() {
        let objects = read(
            "kind: A\nlabels: {a: 1, a: 2}\nmode: 0444\n---\n\n---\nkind: List\nitems: [{kind: B}]\n",
        );
        let expected =
            [json!({"kind": "A", "labels": {"a": 2}, "mode": 0o444}), json!({"kind": "B"})];
        assert_eq!(objects.unwrap(), expected);
    }

    #[test]
    fn joined_files_are_read() {
        for content in [
            "\u{feff}kind: A\r\n---\r\n\u{feff}kind: B\r\n",
            "kind: A\n\u{feff}---\nkind: B\n",
            "{\"kind\": \"A\"}\n{\n  \"kind\": \"B\"\n}\n",
            "\u{feff}{\"kind\": \"A\"}\u{feff}{\"kind\": \"List\", \"items\": [{\"kind\": \"B\"}]}",
            "{\"kind\": \"A\"}\n---\n{kind: B}\n",
        ] {
            let objects = read(content).unwrap();
            assert_eq!(objects, [json!({"kind": "A"}), json!({"kind": "B"})], "{content}");
        }
    }

    #[test]
    fn an_error_names_the_line_and_no_secret() {
        for (content, expected) in [
            ("user: hunter1\npassword: @hunter2\nkey: hunter3\n", "line 2"),
            ("{\"kind\": \"A\"}\n{\"password\": hunter2}", "line 2"),
            ("{\"metric\": 1}\n{ is never read", "job.yaml has an object without a `kind`"),
            ("{\"kind\": \"A\"}{}{ is never read", "without a `kind`"),
            ("kind: A\n---\npassword: hunter2\n", "without a `kind`"),
            ("name: a\nimage: {{IMAGE}}:1\n", "Fill in the placeholder {{IMAGE}} first"),
        ] {
            let error = read(content).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains("hunter"), "{error}");
        }
    }
}
