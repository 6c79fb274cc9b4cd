//! Shortens the names of a table so that they can still be told apart.

use crate::fit::{LongPaths, shorten_end, shorten_middle, width, wrap};

/// A word of a name begins after one of these.
const SEPARATORS: [char; 4] = [' ', '/', '?', '&'];

/// The lines of each name. A long one loses its query and then its middle. If it would look like another, it loses the
/// beginning that they share instead, and if even that does not help, it is wrapped.
pub fn fit_names(names: &[&str], columns: usize) -> Vec<Vec<String>> {
    let plain: Vec<_> = names.iter().map(|name| shorten(name, columns)).collect();
    let mut short = plain.clone();
    for (index, name) in names.iter().enumerate() {
        let shared_lengths =
            lookalikes(index, names, &plain).map(|other| shared_words(name, other).len());
        if let Some(shared_length) = shared_lengths.min()
            && width(name) > columns
        {
            let (shared, own) = name.split_at(shared_length);
            short[index] = shorten_beginning(shared, own, columns);
        }
    }
    names
        .iter()
        .enumerate()
        .map(|(index, name)| {
            if lookalikes(index, names, &short).next().is_some() {
                wrap(name, columns, LongPaths::Break)
            } else {
                vec![short[index].clone()]
            }
        })
        .collect()
}

fn shorten(name: &str, columns: usize) -> String {
    match name.split_once('?') {
        Some((address, query)) if width(name) > columns && query.contains('=') => {
            shorten_middle(&format!("{address}?…"), columns)
        }
        _ => shorten_middle(name, columns),
    }
}

/// The other names that have the same short form as this one.
fn lookalikes<'a>(
    index: usize,
    names: &[&'a str],
    short: &[String],
) -> impl Iterator<Item = &'a str> {
    let is_lookalike =
        move |other: &usize| short[*other] == short[index] && names[*other] != names[index];
    (0..names.len())
        .filter(is_lookalike)
        .map(|other| names[other])
}

/// The whole words with which both names begin.
fn shared_words<'a>(name: &'a str, other: &str) -> &'a str {
    let pairs = name
        .split_inclusive(SEPARATORS)
        .zip(other.split_inclusive(SEPARATORS));
    let shared = pairs.take_while(|(word, other_word)| word == other_word);
    &name[..shared.map(|(word, _)| word.len()).sum()]
}

/// The shared beginning keeps at least a quarter of the room, for a method such as `GET`.
fn shorten_beginning(shared: &str, own: &str, columns: usize) -> String {
    let room_for_shared = columns.saturating_sub(width(own)).max(columns / 4);
    shorten_end(&(shorten_end(shared, room_for_shared) + own), columns)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CASES: [([&str; 2], &str); 5] = [
        (
            ["GET /api/invoices?limit=…&offset=…", "GET /api/payments?limit=…&offset=…"],
            "GET /api/invoices?…",
        ),
        (
            [
                "returning_customer › Load the settings",
                "returning_customer › Save the settings",
            ],
            "return…Load the settings",
        ),
        (
            ["GET /shop/ajax.php?id=…&do=pay", "GET /shop/ajax.php?id=…&do=add"],
            "GET /shop/ajax.ph…do=pay",
        ),
        (
            ["GET https://eu.shop/api/orders", "GET https://us.shop/api/orders"],
            "GET h…eu.shop/api/orders",
        ),
        (
            [
                "one_very_long_word_with_a_1_in_its_very_middle",
                "one_very_long_word_with_a_2_in_its_very_middle",
            ],
            "one_very_long_word_with_",
        ),
    ];

    #[test]
    fn a_name_keeps_what_tells_it_from_the_others() {
        for (names, first_line) in CASES {
            assert_eq!(fit_names(&names, 24)[0][0], first_line);
        }
    }

    #[test]
    fn names_are_distinct_at_any_width() {
        let names = CASES.map(|(names, _first_line)| names).concat();
        for columns in 4..50 {
            let mut fitted = fit_names(&names, columns);
            assert!(fitted.concat().iter().all(|line| width(line) <= columns), "{fitted:?}");
            fitted.sort();
            fitted.dedup();
            assert_eq!(fitted.len(), names.len(), "{fitted:?}");
        }
    }
}
