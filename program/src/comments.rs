//! Removes the comments from code, for guesses that must depend only on what the code does.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comments {
    /// As in a shell script, a Makefile or Python.
    Hash,
    /// As in JavaScript.
    Slashes,
}

/// This is no parser. It assumes that a quote ends with its line, so that a stray one cannot affect the next lines.
pub fn without_comments(code: &str, comments: Comments) -> String {
    let mut kept = String::new();
    let mut open_quote = None;
    let mut rest = code;
    while let Some(char) = rest.chars().next() {
        if open_quote.is_none()
            && let Some(after) = after_comment(rest, kept.chars().next_back(), comments)
        {
            rest = after;
            continue;
        }
        let is_escaped = kept.ends_with('\\');
        if char == '\n' || (open_quote == Some(char) && !is_escaped) {
            open_quote = None;
        } else if open_quote.is_none() && !is_escaped && "'\"`".contains(char) {
            open_quote = Some(char);
        }
        kept.push(char);
        rest = &rest[char.len_utf8()..];
    }
    kept
}

/// What follows the comment at the beginning of `code`. None if there is no comment.
///
/// `previous`: the character before `code`.
fn after_comment(code: &str, previous: Option<char>, comments: Comments) -> Option<&str> {
    let is_line_comment = match comments {
        // `$#` and `page#top` are not comments, but `@#` in a Makefile is.
        Comments::Hash => {
            code.starts_with('#')
                && previous.is_none_or(|char| char.is_whitespace() || ";@".contains(char))
        }
        Comments::Slashes => code.starts_with("//") && previous != Some(':'),
    };
    if is_line_comment {
        return Some(&code[code.find('\n').unwrap_or(code.len())..]);
    }
    if comments == Comments::Slashes {
        let (_comment, after) = code.strip_prefix("/*")?.split_once("*/")?;
        return Some(after);
    }
    None
}

/// Whether code has this name as a whole word.
pub fn has_name(code: &str, name: &str) -> bool {
    let mut words = code.split(|char: char| !char.is_ascii_alphanumeric() && char != '_');
    words.any(|word| word == name)
}

#[cfg(test)]
mod tests {
    use super::Comments::{Hash, Slashes};
    use super::*;

    #[test]
    fn only_comments_are_removed() {
        for (comments, code, has_x) in [
            (Hash, "# X\nrun", false),
            (Hash, "run 'a' \"b\" # it's X", false),
            (Hash, "load:\n\t@# X", false),
            (Hash, "echo it's\n# X", false),
            (Hash, "# it's\nrun $X", true),
            (Hash, "echo \"a \\\" #$X\"", true),
            (Hash, "echo $# ${#a} a#$X", true),
            (Hash, "rm /* $X */", true),
            (Slashes, "run(); // X", false),
            (Slashes, "/**\n * X\n */ run()", false),
            (Slashes, "/* a */ X /* b */", true),
            (Slashes, "get(`//a/${X}`)", true),
            (Slashes, "get(`\nhttp://a/${X}`)", true),
            (Slashes, "glob('a/*', X, '*/')", true),
            (Slashes, "this.#a = X", true),
        ] {
            assert_eq!(has_name(&without_comments(code, comments), "X"), has_x, "{code}");
        }
    }
}
