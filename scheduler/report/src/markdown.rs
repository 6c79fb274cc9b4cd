//! A result as Markdown, for a job summary, a merge request comment or a chat. It is at most one screen long.

use protocol::error_message::without_body;

use crate::document::facts::Fact;
use crate::document::key_metrics::KeyMetric;
use crate::document::{Document, EVENTS_TITLE, MarkedLine, Part, Row, TARGET_TITLE, Table};
use crate::wording::common::phrases::shown_count;

/// The maximum number of table rows.
const MAX_ROWS: usize = 12;
/// The summary shows at most this many problems, and at most this many notes.
const MAX_LINES: usize = 3;

pub fn render(document: &Document) -> String {
    let Document { name, verdict, verdict_kind, events, lines, target, facts, parts } = document;
    // The verdict and the problems may quote an exception, and with it a response that contains a token.
    let verdict = escape(&without_body(verdict));
    let mut text = format!("### {} {}: {verdict}\n", verdict_kind.symbol(), escape(name));
    let marked = |line: &MarkedLine| {
        format!("{} {}", line.mark, line.text)
            .trim_start()
            .to_owned()
    };
    let event_lines: Vec<_> = events.iter().map(marked).collect();
    text += &list(EVENTS_TITLE, &event_lines);
    for part in parts {
        match part {
            Part::Metrics(key_metrics) => text += &metrics_table(key_metrics),
            Part::Table(table) => text += &short_table(table),
            Part::WideTable { short, .. } => text += &short_table(short),
            Part::Charts(_) | Part::Lead(_) => {}
        }
    }
    if let Some(target) = target {
        text += &list(TARGET_TITLE, &target.lines);
        text += &short_table(&target.workloads);
    }
    text += &short_lines(lines);
    text += &facts_line(facts);
    text
}

/// The key numbers, such as the request rate, as a table with one row.
fn metrics_table(key_metrics: &[KeyMetric]) -> String {
    if key_metrics.is_empty() {
        return String::new();
    }
    let mut names = String::from("|");
    let mut alignment = String::from("|");
    let mut values = String::from("|");
    for KeyMetric { name, text, .. } in key_metrics {
        names += &format!(" {name} |");
        alignment += "---:|";
        values += &format!(" {} |", escape(text));
    }
    format!("\n{names}\n{alignment}\n{values}\n")
}

/// The most important rows of a table. Empty if the table is only for the HTML report.
fn short_table(table: &Table) -> String {
    // The Markdown is as short as the log, so it shows the same rows.
    let (rows, rest) = table.shortened(table.rows_in_log.min(MAX_ROWS));
    if rows.is_empty() {
        return String::new();
    }
    // The first column is for each row's mark, such as ✗. The title is the heading of the second, with the names.
    let mut text = format!("\n| | {} |", table.title);
    let mut alignment = String::from("|---|---|");
    for column in &table.columns {
        text += &format!(" {} |", column.heading);
        alignment += "---:|";
    }
    text += &format!("\n{alignment}\n");
    for row in &rows {
        text += &row_text(row);
    }
    if let Some(rest) = rest {
        text += &format!("| | {rest} |\n");
    }
    text.extend(table.total.as_deref().map(row_text));
    for sentence in table.sentences() {
        text += &format!("\n{}\n", escape_line(sentence));
    }
    text
}

fn row_text(row: &Row) -> String {
    let mut text = format!("| {} |", row.mark);
    let name = row.public_name.as_ref().or(row.cells.first());
    for (position, cell) in name.into_iter().chain(row.cells.iter().skip(1)).enumerate() {
        let bold = if row.is_highlighted(position) { "**" } else { "" };
        text += &format!(" {bold}{}{bold} |", escape(cell));
    }
    text + "\n"
}

/// Empty without lines.
fn list(title: &str, lines: &[String]) -> String {
    if lines.is_empty() {
        return String::new();
    }
    let mut text = format!("\n{title}:\n");
    for line in lines {
        text += &format!("- {}\n", escape_line(line));
    }
    text
}

fn escape_line(line: &str) -> String {
    let mut escaped = escape(line);
    // A line can begin with a name or a `--query`, whose first character could start a list, a heading or a quote,
    // as `-` or `1.` do. `escape` keeps these, so replace that character with its HTML entity.
    if let Some(first) = escaped.chars().next()
        && (starts_numbered_list(line) || "-+#> ".contains(first))
    {
        escaped.replace_range(..1, &format!("&#{};", u32::from(first)));
    }
    escaped
}

/// Whether a line begins like `1.` or `12)`.
fn starts_numbered_list(line: &str) -> bool {
    let after_digits = line.trim_start_matches(|char: char| char.is_ascii_digit());
    after_digits.len() < line.len() && after_digits.starts_with(['.', ')'])
}

/// The first few problems and notes. Lines of the same kind are adjacent, and have the same mark, such as ✗.
fn short_lines(lines: &[MarkedLine]) -> String {
    let mut text = String::new();
    for same_mark in lines.chunk_by(|one, other| one.mark == other.mark && !one.mark.is_empty()) {
        text += "\n";
        let shown = shown_count(same_mark.len(), MAX_LINES);
        for MarkedLine { mark, text: line } in &same_mark[..shown] {
            // A line without a mark is a paragraph instead of a list item.
            let bullet = if mark.is_empty() { String::new() } else { format!("- {mark} ") };
            text += &format!("{bullet}{}\n", escape(&without_body(line)));
        }
        if same_mark.len() > shown {
            let more = same_mark.len() - shown;
            text += &format!("- {} and {more} more\n", same_mark[0].mark);
        }
    }
    text
}

fn facts_line(facts: &[Fact]) -> String {
    let texts: Vec<_> = facts.iter().map(fact_text).collect();
    if texts.is_empty() {
        String::new()
    } else {
        format!("\n{}\n", texts.join("; "))
    }
}

fn fact_text(Fact { name, text, is_link }: &Fact) -> String {
    let text = if *is_link {
        // Markdown makes a link of `<URL>`, unless the URL contains one of these characters.
        format!("<{}>", text.replace(['<', '>', ' '], ""))
    } else {
        escape(text)
    };
    format!("{name}: {text}")
}

/// Escapes a text so that it appears unchanged. Scripts can put anything into a name, and a name must not become a
/// table, a link or HTML, or notify anyone.
///
/// Escapes no more than necessary, because some chats do not show `&#95;` as `_`.
fn escape(text: &str) -> String {
    let chars: Vec<char> = text.chars().collect();
    let mut escaped = String::new();
    for (position, char) in chars.iter().enumerate() {
        let before = chars[..position].last().copied();
        let after = chars.get(position + 1).copied();
        if char.is_control() || char.is_whitespace() {
            escaped.push(' ');
        } else if *char == '<' {
            escaped += "&lt;";
        } else if may_be_markup(before, *char, after) {
            escaped += &format!("&#{};", u32::from(*char));
        } else {
            escaped.push(*char);
        }
    }
    // GitHub turns a word that starts with `www.` into a link.
    escaped.replace("www.", "www&#46;")
}

/// Whether Markdown may treat a character between these two as markup. This does not cover the characters that
/// are markup only at the start of a line.
fn may_be_markup(before: Option<char>, char: char, after: Option<char>) -> bool {
    let follows_word = before.is_some_and(char::is_alphanumeric);
    let precedes_word = after.is_some_and(char::is_alphanumeric);
    match char {
        '|' | '`' | '*' | '[' | ']' | '\\' | '~' | '$' | '@' => true,
        // Within a word, as in `http_reqs`, an underscore does not start italics.
        '_' => !(follows_word && precedes_word),
        // A colon can be part of a link such as `https://a.example`, or start an emoji such as `:tada:`.
        ':' => after == Some('/') || !follows_word,
        // GitHub or GitLab turn `#12`, `!12` and `%12` into links. `&` starts an entity such as `&amp;` or `&#95;`.
        '#' | '!' | '%' | '&' => precedes_word || after == Some('#'),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use comrak::{Options, markdown_to_html};
    use results::{Finding, fixtures};
    use serde_json::json;

    use super::*;
    use crate::document::run_document::document;

    /// As GitHub does it.
    fn html(markdown: &str) -> String {
        let mut options = Options::default();
        options.extension.autolink = true;
        options.extension.strikethrough = true;
        options.extension.table = true;
        options.extension.tasklist = true;
        options.render.r#unsafe = true;
        markdown_to_html(markdown, &options)
    }

    #[test]
    fn any_name_stays_text() {
        for name in [
            "a | b",
            "`code` and ~~struck~~ and **bold** _it_",
            "<script>alert(1)</script> <!-- ",
            "line\nbreak\r\n\n# heading",
            "[link](http://a.example) https://a.example www.a.example WWW.a.example a@a.example",
            "@everyone #1 !2 :tada: $x$ &amp; \\| ![](a)",
            "1. one - two + three",
        ] {
            let metric = format!("orders{{page:{name}}}");
            let metrics =
                json!({metric.clone(): {"count": 9, "rate": 3, "thresholds": {"count>10": true}}});
            let outcome = fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]);
            let mut summary = fixtures::summary(&outcome);
            name.clone_into(&mut summary.test_name);
            summary.findings.push(Finding::Progress(name.to_owned()));
            let html = html(&render(&document(&summary, &crate::TargetParts::default())));

            let as_text = name
                .replace('&', "&amp;")
                .replace('<', "&lt;")
                .replace('>', "&gt;");
            let words: Vec<&str> = as_text.split_whitespace().collect();
            let html_words: Vec<&str> = html.split_whitespace().collect();
            let expected = words.join(" ");
            let html = html_words.join(" ");
            // In the heading, in the list, and twice as the metric: in the verdict and in the table.
            assert_eq!(html.matches(&expected).count(), 4, "{expected}: {html}");
            for element in ["<a ", "<code", "<em", "<strong", "<del", "<script", "<img", "<h1"] {
                assert!(!html.contains(element), "{html}");
            }
        }
    }

    #[test]
    fn it_is_at_most_a_screen_long() {
        let mut thresholds = serde_json::Map::new();
        for limit in 0..100 {
            thresholds.insert(format!("count>{limit}"), json!(true));
        }
        let metrics = json!({"orders": {"count": 9, "rate": 3, "thresholds": thresholds}});
        let outcome = fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]);
        let mut summary = fixtures::summary(&outcome);
        for number in 0..100 {
            summary
                .findings
                .push(Finding::MixedTypes(format!("metric {number}")));
            summary
                .findings
                .push(Finding::NeverAppeared { runners: number });
        }
        let text = render(&document(&summary, &crate::TargetParts::default()));
        assert!(text.lines().count() < 40, "{text}");
    }
}
