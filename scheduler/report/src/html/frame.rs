//! The HTML around the body of each page. It includes the styles, and reloads the page until it is complete.

use std::time::Duration;

use maud::{DOCTYPE, Html, html};

/// How often a browser reloads the HTML report during the test.
pub const PAGE_RELOAD_INTERVAL: Duration = Duration::from_secs(2);

/// The name of the file next to a page that contains a copy of [`STYLES`].
pub const STYLES_FILE: &str = "report.css";

/// Each page contains these styles inline, so that it can be shared as a single file. It also links to a copy of them,
/// because some build servers block inline styles.
pub const STYLES: &str = include_str!("report.css");

/// Returns a page with this title. `is_unfinished`: whether a newer version will follow.
pub fn page(title: &str, is_unfinished: bool, body: &Html) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width";
                @if is_unfinished {
                    meta http-equiv="refresh" content=(PAGE_RELOAD_INTERVAL.as_secs());
                }
                title { (title) }
                link rel="stylesheet" href=(STYLES_FILE);
                style { (Html::from_already_escaped_const(STYLES)) }
            }
            body { (body) }
        }
    };
    page.into_string()
}
