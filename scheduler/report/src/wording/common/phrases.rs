//! Parts of sentences that findings, warnings and the verdict share.

use program::units::{counted, number_text};
use results::PartOfLoad;

/// The first text, and how many follow it: `… (2 more events)`. None if there are none.
pub fn first_and_count(texts: &[String], noun: &str) -> Option<String> {
    let (first, others) = texts.split_first()?;
    if others.is_empty() {
        return Some(first.clone());
    }
    Some(format!("{first} ({})", counted(others.len(), noun)))
}

/// A share of the load: `47%`, `6.3%`, `0.39%`
pub fn share_text(share: f64) -> String {
    let percent = 100.0 * share;
    let decimals = if percent < 1.0 {
        2
    } else if percent < 99.95 {
        1
    } else {
        // One decimal would show as `100.0`.
        0
    };
    format!("{percent:.decimals$}%")
}

pub fn with_name(name: Option<&str>, text: String) -> String {
    match name {
        Some(name) => format!("{name}: {text}"),
        None => text,
    }
}

/// `ran 29.7% of the planned iterations`, after the name of the script or scenario if it is about one.
pub fn load_text(part: &PartOfLoad) -> String {
    // Round down to one decimal, because 94.99% must not look like 95%.
    let percent = (1000.0 * part.iterations.made_share()).floor() / 10.0;
    let text = format!("ran {}% of the planned iterations", number_text(percent));
    with_name(part.name.as_deref(), text)
}

/// `--threshold was not applied, because it is only for the last stage`
pub(crate) fn options_not_applied_text(options: &[&str]) -> String {
    let (was, it_is) = if options.len() == 1 {
        ("was", "it is")
    } else {
        ("were", "they are")
    };
    format!(
        "{} {was} not applied, because {it_is} only for the last stage",
        options.join(", ")
    )
}

/// How many of `all` rows or lines to show if there is room for `most`. "And 1 more" would take as much room as that one.
pub fn shown_count(all: usize, most: usize) -> usize {
    if most > 0 && all.saturating_sub(most) == 1 {
        all
    } else {
        all.min(most)
    }
}

/// An agent words its shortages for one runner.
pub fn in_plural(predicate: &str) -> String {
    let mut text = predicate.to_owned();
    for (singular, plural) in [
        ("was ", "were "),
        ("so it may", "so they may"),
        ("its machine", "their machines"),
        ("its CPU", "their CPU"),
        ("its limit", "their limit"),
        ("its samples", "their samples"),
    ] {
        text = text.replace(singular, plural);
    }
    text
}
