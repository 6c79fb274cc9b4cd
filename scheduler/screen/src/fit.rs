//! Makes a text fit into a number of columns. A character can take up none, one or two of them.

use unicode_segmentation::UnicodeSegmentation;
use unicode_width::UnicodeWidthStr;

/// These stay on the line of the number before them.
const UNITS: [&str; 9] = ["s", "ms", "min", "B", "kB", "MB", "GB", "point", "points"];
/// After a colon, these words begin a command that takes up the rest of the text.
const PROGRAMS: [&str; 2] = ["tminus", "kubectl"];

pub fn width(text: &str) -> usize {
    text.width()
}

/// Keeps both ends of a name, which tell it from the others: `GET /api/v2/…by-customer`.
pub fn shorten_middle(text: &str, columns: usize) -> String {
    if width(text) <= columns {
        return text.to_owned();
    }
    let room = columns.saturating_sub(1);
    let beginning = take_columns(text.graphemes(true), room.div_ceil(2)).concat();
    let mut end = take_columns(text.graphemes(true).rev(), room - width(&beginning));
    end.reverse();
    format!("{beginning}…{}", end.concat())
}

/// Keeps the beginning of a text. A number that does not fit is left out whole.
pub fn shorten_end(text: &str, columns: usize) -> String {
    if width(text) <= columns {
        return text.to_owned();
    }
    let (beginning, _rest) = split_outside_number(text, columns.saturating_sub(1));
    format!("{beginning}…")
}

fn take_columns<'a>(graphemes: impl Iterator<Item = &'a str>, columns: usize) -> Vec<&'a str> {
    let mut taken = Vec::new();
    let mut used = 0;
    for grapheme in graphemes {
        used += width(grapheme);
        if used > columns {
            break;
        }
        taken.push(grapheme);
    }
    taken
}

/// Splits off at most this many columns, and fewer if that keeps a number in one piece.
fn split_outside_number(text: &str, columns: usize) -> (&str, &str) {
    let fitting = take_columns(text.graphemes(true), columns);
    let (beginning, rest) = text.split_at(fitting.iter().map(|part| part.len()).sum());
    let continues_word = rest.starts_with(|char: char| char.is_alphanumeric() || char == '.');
    let before_number =
        beginning.trim_end_matches(|char: char| char.is_ascii_digit() || char == '.');
    if continues_word && !before_number.is_empty() {
        text.split_at(before_number.len())
    } else {
        (beginning, rest)
    }
}

/// What to do with a path or a command that is wider than a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LongPaths {
    /// The terminal wraps it, so people can still copy it in one piece.
    Keep,
    Break,
}

/// Wraps a text between its words. Returns at least one line.
pub fn wrap(text: &str, columns: usize, long_paths: LongPaths) -> Vec<String> {
    // Every character has to fit.
    let columns = columns.max(2);
    let mut lines = Vec::new();
    let mut line = String::new();
    for word in unbreakable_parts(text, long_paths) {
        let space = if line.is_empty() { "" } else { " " };
        let is_wider_than_line = width(&word) > columns;
        if width(&line) + space.len() + width(&word) > columns && !is_wider_than_line {
            lines.push(line);
            line = word;
            continue;
        }
        line = format!("{line}{space}{word}");
        let is_kept = long_paths == LongPaths::Keep && word.contains(['/', ' ']);
        while width(&line) > columns && !is_kept {
            let (beginning, rest) = split_outside_number(&line, columns);
            if beginning.is_empty() {
                break;
            }
            lines.push(beginning.trim_end().to_owned());
            line = rest.trim_start().to_owned();
        }
    }
    lines.push(line);
    lines
}

/// The words of a text. A number with its unit counts as one, and so does a command if paths are kept.
fn unbreakable_parts(text: &str, long_paths: LongPaths) -> Vec<String> {
    let mut parts: Vec<String> = Vec::new();
    let mut is_in_final_command = false;
    for word in text.split(' ').filter(|word| !word.is_empty()) {
        let Some(previous) = parts.last_mut() else {
            parts.push(word.to_owned());
            continue;
        };
        let is_unit = previous.ends_with(|char: char| char.is_ascii_digit())
            && UNITS.contains(&word.trim_end_matches([',', '.', ':', ';', ')']));
        let is_quoted = previous.matches('`').count() % 2 == 1;
        let is_in_command = is_quoted || is_in_final_command;
        is_in_final_command |= previous.ends_with(':') && PROGRAMS.contains(&word);
        if is_unit || (is_in_command && long_paths == LongPaths::Keep) {
            previous.push(' ');
            previous.push_str(word);
        } else {
            parts.push(word.to_owned());
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shortened_texts_keep_what_tells_them_apart() {
        assert_eq!(shorten_middle("GET /api/v2/by-customer", 12), "GET /a…tomer");
        assert_eq!(shorten_middle("GET /商品/一覧/検索", 12), "GET /…/検索");
        assert_eq!(shorten_middle("short", 5), "short");
        assert_eq!(shorten_end("it took 74ms in all", 10), "it took …");
        assert_eq!(shorten_end("it took long", 10), "it took l…");
    }

    #[test]
    fn numbers_paths_and_commands_stay_in_one_piece() {
        for (text, expected) in [
            ("no answer for 12 s, twice", &["no answer for", "12 s, twice"][..]),
            ("see /a/very/long/path/to/it now", &["see /a/very/long/path/to/it", "now"]),
            ("pack it with `k6 archive a`", &["pack it with", "`k6 archive a`"]),
            ("to stop it: tminus abort -n a", &["to stop it: tminus abort -n a"]),
            ("{\"a\":1,\"order\":123456789}", &["{\"a\":1,\"order\":", "123456789}"]),
            ("", &[""]),
        ] {
            assert_eq!(wrap(text, 16, LongPaths::Keep), expected);
        }
    }

    #[test]
    fn broken_text_fits_any_width_and_loses_nothing() {
        let text = "GET http://shop/商品/12345678901234567890?a=`b c: tminus x é́ 5 s";
        for columns in 2..70 {
            let lines = wrap(text, columns, LongPaths::Break);
            assert!(lines.iter().all(|line| width(line) <= columns), "{columns}: {lines:?}");
            assert_eq!(lines.concat().replace(' ', ""), text.replace(' ', ""));
        }
    }
}
