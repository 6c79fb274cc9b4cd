//! Recognises passwords, keys and tokens in files. `project.rs` decides which files are searched. Test data may contain
//! the passwords of virtual users, which should not count as secrets.

use std::fs::File;
use std::io::{self, Read};
use std::ops::RangeInclusive;
use std::path::Path;

use program::read_text;
use program::secret_names::is_name_of_secret;
use serde_json::Value;

use crate::parsed_code::module::has_code;

/// The end of the first line of any private key in PEM format.
const PRIVATE_KEY: &str = "PRIVATE KEY-----";
/// A file that contains one of these texts holds credentials.
const SIGNS_OF_CREDENTIALS: [&str; 5] = [
    PRIVATE_KEY,
    // In a kubeconfig
    "client-key-data",
    "current-context",
    // In a git configuration, with a token in an HTTP header
    "extraheader",
    "aws_secret_access_key",
];
/// A file that contains only one word counts as a token if the word has such a length. A longer one is a generated
/// payload.
const TOKEN_LENGTHS: RangeInclusive<usize> = 20..=50_000;

/// Searches a file for a secret. Returns what gave it away, such as `DB_PASSWORD` or `PRIVATE KEY-----`.
/// `None` if the file contains no secret.
pub fn secret_in_file(file: &Path) -> Option<String> {
    // Code is not searched, because `password = input.value` would look like a password.
    if has_code(file) {
        return None;
    }
    // If the file cannot be read, it cannot be copied either, and the user gets an error then.
    let text = read_text(file).unwrap_or_default();
    for sign in SIGNS_OF_CREDENTIALS {
        if text.contains(sign) {
            return Some(sign.to_owned());
        }
    }
    if is_token(text.trim()) {
        return Some("a token".to_owned());
    }
    match serde_json::from_str(&text) {
        Ok(json) => secret_in_json(&json),
        // This is not JSON, but may be YAML, or lines such as `DB_PASSWORD=…`. They may end in CR alone.
        Err(_) => text.split(['\n', '\r']).find_map(secret_in_line),
    }
}

/// Code is not searched, because each library that parses keys contains their first line.
pub fn has_private_key(file: &Path) -> bool {
    !has_code(file) && read_text(file).is_ok_and(|text| text.contains(PRIVATE_KEY))
}

/// The same for the data files and the options in an archive from `k6 archive`.
pub fn has_private_key_in_archive(archive: &Path) -> io::Result<bool> {
    for entry in tar::Archive::new(File::open(archive)?).entries()? {
        let mut entry = entry?;
        let path = entry.path()?;
        // `data` is a copy of the script, and `https` has the modules from URLs.
        if has_code(&path) || path.starts_with("data") || path.starts_with("https") {
            continue;
        }
        let mut content = Vec::new();
        entry.read_to_end(&mut content)?;
        if String::from_utf8_lossy(&content).contains(PRIVATE_KEY) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a text looks like a bearer token (RFC 6750). A URL does not, because of its `:`, nor does JSON, because of
/// its quotes.
fn is_token(text: &str) -> bool {
    let without_padding = text.trim_end_matches('=');
    TOKEN_LENGTHS.contains(&text.len()) && without_padding.chars().all(is_token_character)
}

fn is_token_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || "-._~+/".contains(character)
}

/// Searches an object and its nested objects for a secret, and returns its name. Lists are skipped, because they
/// usually contain the accounts of virtual users, not a program's settings.
fn secret_in_json(json: &Value) -> Option<String> {
    let Value::Object(fields) = json else {
        return None;
    };
    for (name, value) in fields {
        let is_set = value.as_str().is_some_and(|text| !text.is_empty());
        if is_set && is_name_of_secret(name) {
            return Some(name.clone());
        }
        if let Some(secret) = secret_in_json(value) {
            return Some(secret);
        }
    }
    None
}

/// The name of the secret that a line sets, as in `export DB_PASSWORD=…` and `password: …`.
fn secret_in_line(line: &str) -> Option<String> {
    for separator in ['=', ':'] {
        let Some((before, value)) = line.split_once(separator) else {
            continue;
        };
        // In `export DB_PASSWORD=…`, the name is the last word before the `=`.
        let name = before.split_whitespace().last().unwrap_or_default();
        // A value such as `""` or `***` is not a secret.
        let is_set = value.contains(char::is_alphanumeric);
        // A line such as `/cart?token=…` is test data: a URL that the test requests.
        let is_url = name.contains('?');
        // Megabytes of random bytes, such as a file to upload, contain `key=` by chance.
        let is_binary = name.contains(char::REPLACEMENT_CHARACTER);
        if is_set && !is_url && !is_binary && is_name_of_secret(without_quotes(name)) {
            return Some(without_quotes(name).to_owned());
        }
    }
    None
}

fn without_quotes(name: &str) -> &str {
    name.trim_matches(['"', '\''])
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_secret_is_found_in_any_encoding() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let units = || "\u{feff}DB_PASSWORD=a".encode_utf16();
        for content in [
            units().flat_map(u16::to_le_bytes).collect(),
            units().flat_map(u16::to_be_bytes).collect(),
            b"\xef\xbb\xbf{\"DB_PASSWORD\": \"a\"}".to_vec(),
            b"# f\xfcr Tests\nDB_PASSWORD=a".to_vec(),
        ] {
            fs::write(&file, &content).unwrap();
            assert_eq!(secret_in_file(file.path()).as_deref(), Some("DB_PASSWORD"), "{content:?}");
        }
    }

    #[test]
    fn secrets_are_found_in_settings_and_not_in_data_for_a_test() {
        let directory = tempfile::tempdir().unwrap();
        for (name, content, secret) in [
            ("client.key", "-----BEGIN PRIVATE KEY-----", Some("PRIVATE KEY-----")),
            ("token", "eyJhbGciOiJSUzI1NiJ9.e30.c2lnbmF0dXJl==\n", Some("a token")),
            ("settings.ini", "[db]\nuser = ann\npassword = a", Some("password")),
            (".env", "URL=http://a\nexport DB_PASSWORD='a'", Some("DB_PASSWORD")),
            (".env", "URL=http://a\rPASSWORD=a\r", Some("PASSWORD")),
            (".env", "URL=http://a\r\nPASSWORD=a\r\n", Some("PASSWORD")),
            (".npmrc", "//example.com/:_authToken=a", Some("//example.com/:_authToken")),
            ("values.yaml", "db:\n  apiKey: a", Some("apiKey")),
            ("a.json", r#"{"db": {"user": "ann", "token": "a"}}"#, Some("token")),
            ("a.json5", "{\n  \"token\": \"a\", // for tests\n}", Some("token")),
            // Test data
            (".env", "BASE_URL=http://shop.example.com", None),
            (".env", "URL=http://a\nPASSWORD=\n", None),
            (".env", "PASSWORD=\rURL=http://a\r", None),
            ("payload.txt", "a".repeat(100_000).as_str(), None),
            ("upload.bin", "\u{fffd}\u{3}Key=a", None),
            ("address", "https://shop.example.com/", None),
            ("addresses", "/cart?token=a\n/cart?id=1&key=b", None),
            ("users.csv", "user,password\nann,a\nben,b", None),
            ("users.json", r#"[{"user": "ann", "password": "a"}]"#, None),
            ("users.json", r#"{"users": [{"user": "ann", "password": "a"}]}"#, None),
            ("products.json", r#"{"1":{"name":"tea","price":2}}"#, None),
            ("login.js", "let token;\ntoken = 'a';", None),
            ("sign.js", "'-----BEGIN PRIVATE KEY-----'", None),
            ("login.proto", "message Login {\n  string password = 2;\n}", None),
        ] {
            let file = directory.path().join(name);
            fs::write(&file, content).unwrap();
            assert_eq!(secret_in_file(&file).as_deref(), secret, "{name}: {content}");
        }
    }
}
