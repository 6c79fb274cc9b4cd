//! Compares error messages without their numbers and IDs, and shortens them.

use std::iter;

use program::secret_names::is_name_of_secret;
use program::url_text::without_url_secrets;

use crate::clean::clean_text;

/// Replaces what is left out of a message.
const GAP: &str = "…";
/// Only this many characters of a message decide which error it is. The rest is often a response's body.
const MAX_PATTERN_LEN: usize = 160;
/// A shorter ID is not taken for a token.
const MIN_TOKEN_LEN: usize = 16;
/// How the body of a response begins: as JSON, as an object that k6 has formatted, as HTML, or as XML.
const BEGINNINGS_OF_BODIES: [&str; 6] = ["{\"", "{ ", "<!DOCTYPE", "<!doctype", "<html", "<?xml"];
/// A number after one of these words is a status if HTTP has such a one, as in `login failed: 502`.
const WORDS_BEFORE_HTTP_STATUS: &str =
    "answered error failed got http received responded response returned with";
/// These may stand between such a word and the status.
const LINKING_WORDS: [&str; 4] = ["a", "is", "of", "was"];
/// The errors of JavaScript, and the one of k6. Any other name is the script's own word.
const EXCEPTIONS: [&str; 9] = [
    "AggregateError",
    "Error",
    "EvalError",
    "GoError",
    "RangeError",
    "ReferenceError",
    "SyntaxError",
    "TypeError",
    "URIError",
];

/// `TypeError` for `TypeError: Cannot read property 'id' of undefined`.
pub fn exception_name(message: &str) -> Option<&'static str> {
    let (name, _text) = message
        .trim_start_matches("Uncaught (in promise) ")
        .split_once(':')?;
    EXCEPTIONS.into_iter().find(|known| *known == name)
}

/// What is the same in all messages of one error: `order …: status 500` for `order 12: status 500`.
pub fn pattern(message: &str) -> String {
    let mut pattern = String::new();
    let mut word_before = "";
    for word in words(message).take(MAX_PATTERN_LEN) {
        let may_differ = is_id(word) && !is_status(word_before, word);
        pattern += if may_differ { GAP } else { word };
        if (is_id(word) || word.contains(char::is_alphabetic)) && !LINKING_WORDS.contains(&word) {
            word_before = word;
        }
    }
    pattern.chars().take(MAX_PATTERN_LEN).collect()
}

/// `word_before`: empty at the beginning of a message.
fn is_status(word_before: &str, word: &str) -> bool {
    let Ok(number) = word.parse::<u16>() else {
        return false;
    };
    let before = word_before.to_ascii_lowercase();
    if before.ends_with("status") || before.ends_with("code") {
        // This includes the codes of gRPC, of WebSockets, and of k6's own errors.
        return number < 2000;
    }
    let announces_status = before.is_empty()
        || WORDS_BEFORE_HTTP_STATUS
            .split(' ')
            .any(|known| known == before);
    announces_status && matches!(number, 400..=431 | 500..=511)
}

/// What two messages with the same [`pattern`] have in common. It keeps the numbers that are the same in both.
pub fn common_text(one: &str, other: &str) -> String {
    let mut common = String::new();
    let mut words_of_one = words(one);
    let mut words_of_other = words(other);
    loop {
        match (words_of_one.next(), words_of_other.next()) {
            (None, None) => return common,
            (Some(word), Some(other_word)) if word == other_word => common += word,
            (Some(word), Some(other_word)) if is_id(word) && is_id(other_word) => common += GAP,
            // The messages differ after the end of their pattern.
            _ => return common + GAP,
        }
    }
}

/// The text with at most `most_chars` characters. If it had more, the last one is `…`.
pub fn shortened(text: &str, most_chars: usize) -> String {
    if text.chars().count() <= most_chars {
        return text.to_owned();
    }
    text.chars().take(most_chars - 1).collect::<String>() + GAP
}

/// The text up to where it seems to quote the body of a response.
pub fn without_body(text: &str) -> String {
    let positions = BEGINNINGS_OF_BODIES
        .iter()
        .filter_map(|beginning| text.find(beginning));
    match positions.min() {
        Some(position) => format!("{}{GAP}", &text[..position]),
        None => text.to_owned(),
    }
}

/// The message without the IDs that are long enough to be tokens.
fn without_tokens(message: &str) -> String {
    let may_be_token = |word: &str| is_id(word) && word.len() >= MIN_TOKEN_LEN;
    words(message)
        .map(|word| if may_be_token(word) { GAP } else { word })
        .collect()
}

/// A line of a script's log, for a pipeline's log that others will read. Under `set -x`, it is a command with all its secrets.
pub fn quotable_log_line(line: &str) -> String {
    let mut kept = Vec::new();
    let mut is_secret_next = false;
    for word in without_url_secrets(line).split_whitespace() {
        let bare = word.trim_matches(['"', '\'']);
        let is_label = bare.starts_with("--") || bare.ends_with(':');
        kept.push(match word.split_once('=') {
            _ if is_secret_next => GAP.to_owned(),
            Some((name, _value)) if is_name_of_secret(name) => format!("{name}={GAP}"),
            _ => without_tokens(word),
        });
        is_secret_next = matches!(&*bare.to_lowercase(), "bearer" | "basic" | "-u" | "--user")
            || (is_label && is_name_of_secret(bare.trim_end_matches([':', '"'])));
    }
    kept.join(" ")
}

/// What a failed command has logged last, which is usually its error. It may still have a password, so no result may
/// have it.
pub fn last_log_line(log: &str) -> Option<String> {
    let line = log
        .rsplit(['\n', '\r'])
        .find(|line| !line.trim().is_empty())?;
    Some(clean_text(&quotable_log_line(line)))
}

/// A name without the words that look random. Unlike `without_tokens`, this keeps `TC_001_login_works`.
pub fn without_random_words(name: &str) -> String {
    let is_random = |word: &str| {
        let numbers = word.split(|char: char| !char.is_ascii_digit());
        let has_many_numbers = numbers.filter(|number| !number.is_empty()).count() >= 3;
        let has_long_part = word
            .split(['-', '_'])
            .any(|part| part.len() >= 12 && is_id(part));
        word.len() >= MIN_TOKEN_LEN && has_many_numbers && has_long_part
    };
    words(name)
        .map(|word| if is_random(word) { GAP } else { word })
        .collect()
}

/// Splits a text into words such as `12.5ms` or `4f-a1`, and the single characters between them.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    iter::from_fn(move || {
        let first = rest.chars().next()?;
        let length = length_of_first_word(rest).max(first.len_utf8());
        let (word, after_word) = rest.split_at(length);
        rest = after_word;
        Some(word)
    })
}

/// 0 if the text begins with something else. Words are ASCII, because some languages have no spaces around numbers.
fn length_of_first_word(text: &str) -> usize {
    let bytes = text.as_bytes();
    for (position, byte) in bytes.iter().enumerate() {
        let precedes_digit = bytes.get(position + 1).is_some_and(u8::is_ascii_digit);
        let is_decimal_point = *byte == b'.' && precedes_digit;
        if !(byte.is_ascii_alphanumeric() || b"-_".contains(byte) || is_decimal_point) {
            return position;
        }
    }
    bytes.len()
}

/// Whether a word is a number or an ID, or already replaces one.
fn is_id(word: &str) -> bool {
    word == GAP || word.contains(|char: char| char.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_the_same_if_only_their_numbers_and_ids_differ() {
        let long = "a ".repeat(MAX_PATTERN_LEN);
        for (one, other, common) in [
            ("order 7: status 500", "order 1234: status 500", Some("order …: status 500")),
            ("took 12ms, user_3", "took 0.5ms, user_14", Some("took …, …")),
            ("no cart 9b1deb4d-bbad-4bad", "no cart …", Some("no cart …")),
            ("注文12は失敗", "注文345は失敗", Some("注文…は失敗")),
            (&format!("{long}b"), &format!("{long}c d"), Some(&*format!("{long}…"))),
            ("注文12は失敗", "注文12は成功", None),
            ("status 502: ", "status 503: ", None),
            (r#"{"statusCode":0}"#, r#"{"statusCode":14}"#, None),
            ("the status was 200", "the status was 302", None),
            ("login failed: 401", "login failed: 429", None),
            ("502 from /cart", "503 from /cart", None),
            ("order 502 took 404 ms", "order 503 took 500 ms", Some("order … took … ms")),
            ("got 12 items", "got 13 items", Some("got … items")),
            ("zip code 10115", "zip code 80331", Some("zip code …")),
            ("order 7 refused", "order 7 lost", None),
        ] {
            assert_eq!(pattern(one) == pattern(other), common.is_some(), "{one}");
            if let Some(common) = common {
                assert_eq!(common_text(one, other), common);
            }
        }
    }

    #[test]
    fn bodies_and_tokens_are_left_out() {
        for (message, expected) in [
            (r#"status 401: {"token":"abc"}"#, "status 401: …"),
            ("no cart { token: \"abc\" }", "no cart …"),
            ("502 <html><body>", "502 …"),
            ("order 12: Bearer eyJhbGciOiJIUzI1NiJ9 expired", "order 12: Bearer … expired"),
            ("orders{page:cart} ${}", "orders{page:cart} ${}"),
        ] {
            assert_eq!(without_tokens(&without_body(message)), expected);
        }
    }
}
