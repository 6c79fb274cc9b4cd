//! For commands that users copy into a shell.

/// The text as one word of a shell, with quotes only if it needs them.
pub fn shell_quoted(text: &str) -> String {
    let is_plain = |char: char| char.is_alphanumeric() || "-_./:,=+%".contains(char);
    if !text.is_empty() && text.chars().all(is_plain) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}
