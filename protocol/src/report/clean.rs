//! Cleans texts and numbers that a runner reported. Anyone who can write Leases can report anything, so nothing in a
//! report may control a terminal, forge a log line, or be too large to calculate with.
//!
//! [`Report::read`](crate::Report::read) and [`RunnerResult::unpack`](crate::RunnerResult::unpack) are the only ways to
//! read a report, and clean it here. Whatever they return can be shown and added up as it is.

use std::collections::BTreeMap;

/// How many characters of a text are kept. Request names may be long, because they are often URLs.
const MAX_TEXT_LEN: usize = 2000;
/// Larger counts are replaced by this one, so that the sum over 10,000 runners still fits into a `u64`.
const MAX_COUNT: u64 = 1 << 50;
/// Larger numbers are replaced by this one, so that multiplying two and summing over all runners cannot overflow.
const MAX_NUMBER: f64 = 1e100;

/// Makes a text safe to show: it has a single line, no control characters, and at most `MAX_TEXT_LEN` characters. All
/// other characters are kept, in any language.
pub fn clean_text(text: &str) -> String {
    let mut clean = String::new();
    let mut kept_chars = 0;
    for original in text.chars() {
        let char = if is_line_break_or_tab(original) { ' ' } else { original };
        if is_harmful(char) {
            continue;
        }
        if kept_chars == MAX_TEXT_LEN {
            clean.push('…');
            break;
        }
        clean.push(char);
        kept_chars += 1;
    }
    clean
}

/// The cleaned first line of an error message. That line says what is wrong, and the rest is often a stack trace.
pub fn first_clean_line(text: &str) -> String {
    clean_text(text.trim().lines().next().unwrap_or_default())
}

fn is_line_break_or_tab(char: char) -> bool {
    // The five codes are: vertical tab, form feed, next line, line separator and paragraph separator.
    matches!(
        char,
        '\n' | '\r' | '\t' | '\u{b}' | '\u{c}' | '\u{85}' | '\u{2028}' | '\u{2029}'
    )
}

/// Whether a character must be removed. This also disables a terminal's escape sequences, because they begin with a
/// control character.
fn is_harmful(char: char) -> bool {
    let is_forbidden_in_xml = matches!(char, '\u{fffe}' | '\u{ffff}');
    let overrides_text_direction = matches!(char, '\u{202d}' | '\u{202e}');
    char.is_control() || is_forbidden_in_xml || overrides_text_direction
}

/// Whether [`clean_text`] would change nothing. Checking this first saves copying millions of texts that are clean.
fn is_clean(text: &str) -> bool {
    // `len` counts bytes, and a text never has more characters than bytes.
    let is_short = text.len() <= MAX_TEXT_LEN;
    let needs_cleaning = |char| is_line_break_or_tab(char) || is_harmful(char);
    is_short && !text.chars().any(needs_cleaning)
}

pub fn clean_texts<'a>(texts: impl IntoIterator<Item = &'a mut String>) {
    for text in texts {
        if !is_clean(text) {
            *text = clean_text(text);
        }
    }
}

/// Makes a number small enough to calculate with. Infinity, NaN and tiny numbers become 0.
pub fn clean_number(number: f64) -> f64 {
    // Dividing by a tiny number could overflow.
    let is_tiny = number.abs() < 1.0 / MAX_NUMBER;
    if number.is_finite() && !is_tiny {
        number.clamp(-MAX_NUMBER, MAX_NUMBER)
    } else {
        0.0
    }
}

/// Makes a count small enough to be added up over all runners.
pub fn clean_count(count: u64) -> u64 {
    count.min(MAX_COUNT)
}

/// Cleans a metric's name, such as `orders{name:GET /}`. Before the `{`, each character that k6 does not allow becomes
/// `_`. The name is printed at the beginning of a line, so it could otherwise imitate a verdict such as `✓ passed`.
pub fn clean_metric_name(name: &str) -> String {
    let mut is_in_tags = false;
    let mut clean = String::new();
    for char in clean_text(name).chars() {
        if char == '{' {
            is_in_tags = true;
        }
        // Older k6 versions allow all of these, and current ones only letters, digits and `_`.
        let is_allowed = char.is_alphanumeric() || "._ !?/&#()<>%-".contains(char);
        clean.push(if is_in_tags || is_allowed { char } else { '_' });
    }
    clean
}

/// Whether k6 has this statistic for Trends, such as `med` or `p(99.9)`.
pub fn is_statistic_of_trend(name: &str) -> bool {
    matches!(name, "avg" | "min" | "med" | "max" | "count") || is_percentile(name)
}

/// Whether this is a name such as `p(99.9)`, with a number from 0 to 100.
fn is_percentile(name: &str) -> bool {
    let Some(after_prefix) = name.strip_prefix("p(") else {
        return false;
    };
    let Some(number) = after_prefix.strip_suffix(')') else {
        return false;
    };
    let Ok(percent) = number.parse::<f64>() else {
        return false;
    };
    let fits_in_column_heading = number.len() <= 20;
    fits_in_column_heading && (0.0..=100.0).contains(&percent)
}

/// Cleans a map's keys with [`clean_text`], and its values with `clean_value`.
pub fn clean_map<V>(map: &mut BTreeMap<String, V>, clean_value: impl Fn(&mut V)) {
    // `clean_names` rebuilds the whole map, so call it only if needed.
    let are_keys_clean = map.keys().all(|name| is_clean(name));
    if !are_keys_clean {
        clean_names(map, clean_text);
    }
    map.values_mut().for_each(clean_value);
}

/// Cleans a map's keys. If two of them become the same, the first entry is kept.
pub fn clean_names<V>(map: &mut BTreeMap<String, V>, clean_name: impl Fn(&str) -> String) {
    for (name, value) in std::mem::take(map) {
        map.entry(clean_name(&name)).or_insert(value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn honest_names_stay_as_they_are_and_others_become_one_line_of_text() {
        for honest in [
            "GET https://shop.example/søk?q=a%20b&x=[1]#::",
            "注文 › is paid ✓",
            "طلب ١٢ · הזמנה",
            "👩‍🔧 {{ }} <b>'\"\\",
            "",
        ] {
            assert_eq!(clean_text(honest), honest);
        }
        for (harmful, clean) in [
            ("a\n✓ passed", "a ✓ passed"),
            ("a\u{2028}b\u{85}c", "a b c"),
            ("\u{1b}[31mred\u{7}\u{9b}0m", "[31mred0m"),
            ("\u{ffff}\u{fffe}\u{202e}a", "a"),
        ] {
            assert_eq!(clean_text(harmful), clean);
        }
        let long = clean_text(&"ä".repeat(100_000));
        assert_eq!(long.chars().count(), MAX_TEXT_LEN + 1);
    }

    #[test]
    fn a_metric_looks_like_one() {
        for (name, clean) in [
            ("http_req_duration{name:GET /✓}", "http_req_duration{name:GET /✓}"),
            ("größe (kB)", "größe (kB)"),
            ("✓ passed: all hold{a:b}", "_ passed_ all hold{a:b}"),
            ("::error::a", "__error__a"),
        ] {
            assert_eq!(clean_metric_name(name), clean);
        }
    }

    #[test]
    fn numbers_can_be_multiplied_and_added_up() {
        let largest = clean_number(f64::MAX);
        assert!((1000.0 * largest * largest).is_finite());
        assert!((largest / clean_number(1e-99)).is_finite());
        assert_eq!(clean_number(f64::MIN_POSITIVE), 0.0);
        assert_eq!(clean_number(-12.5), -12.5);
        assert_eq!(clean_count(u64::MAX).checked_mul(1000), Some(MAX_COUNT * 1000));
    }
}
