//! Text that comes from users' files, and text that users copy into a shell.

use std::path::Path;
use std::{fs, io};

use encoding_rs::UTF_8;

/// The content of a file or of standard input, as text.
pub struct Decoded {
    pub text: String,
    /// Whether some bytes were no text, and were replaced. A search can ignore that, but a parser must not.
    pub has_errors: bool,
}

/// Reads UTF-8, or the encoding that a byte order mark names: Windows PowerShell writes UTF-16.
pub fn decode(content: &[u8]) -> Decoded {
    let (text, _encoding, has_errors) = UTF_8.decode(content);
    Decoded { text: text.into_owned(), has_errors }
}

/// Reads a file in order to search it, whatever its encoding.
pub fn read_text(file: impl AsRef<Path>) -> io::Result<String> {
    Ok(decode(&fs::read(file)?).text)
}

/// The text as one word of a shell. Empty if it has a NUL, which no argument can have.
pub fn shell_quoted(text: &str) -> String {
    shlex::try_quote(text).unwrap_or_default().into_owned()
}
