//! The user's own words about what a build has tested: `--note`.

use protocol::clean::clean_text;

const MAX_CHARS: usize = 200;

/// Makes one short line of any text, such as a commit's message. None if nothing is left.
pub fn clean_note(text: &str) -> Option<String> {
    let clean = clean_text(text.trim());
    let words: Vec<_> = clean.split_whitespace().collect();
    let mut line = words.join(" ");
    if line.chars().count() > MAX_CHARS {
        line = line.chars().take(MAX_CHARS - 1).chain(['…']).collect();
    }
    (!line.is_empty()).then_some(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_is_one_line_of_at_most_200_characters() {
        let longest = "ä".repeat(200);
        let cut = format!("{}…", "ä".repeat(199));
        for (text, note) in [
            ("pay 1.42, pool 50 → 100", Some("pay 1.42, pool 50 → 100")),
            (" Raise the pool\r\n\r\nIt was\tfull.\n", Some("Raise the pool It was full.")),
            ("\u{1b}[2Ja\u{202e}", Some("[2Ja")),
            (&longest, Some(&longest)),
            (&"ä".repeat(201), Some(&cut)),
            ("", None),
            (" \n\u{7} ", None),
        ] {
            assert_eq!(clean_note(text).as_deref(), note, "{text:?}");
        }
    }
}
