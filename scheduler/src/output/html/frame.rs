//! What all pages share: the styles, and that a page reloads itself until it is complete.

use std::time::Duration;

use maud::{DOCTYPE, Markup, PreEscaped, html};

/// How often the HTML report is rewritten during the test.
pub const PAGE_RENEWED_EVERY: Duration = Duration::from_secs(5);

/// The styles of the page.
pub const STYLES_FILE: &str = "report.css";

/// The styles are in the page, so that it can be sent as one file. They are also in a separate file, because some build
/// servers forbid styles in a page.
pub const STYLES: &str = include_str!("report.css");

/// Returns a page with this title. `is_unfinished`: whether a newer version will follow.
pub fn page(title: &str, is_unfinished: bool, body: &Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width";
                @if is_unfinished {
                    meta http-equiv="refresh" content=(PAGE_RENEWED_EVERY.as_secs());
                }
                title { (title) }
                link rel="stylesheet" href=(STYLES_FILE);
                style { (PreEscaped(STYLES)) }
            }
            body { (body) }
        }
    };
    page.into_string()
}
