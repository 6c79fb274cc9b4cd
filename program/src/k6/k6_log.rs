//! Tells the script's lines in k6's log from k6's own.

/// The agent's modules log this right before they call the script's handleSummary(), followed by whose metrics it gets.
pub const BEFORE_HANDLE_SUMMARY: &str = "handleSummary() gets the metrics of";

/// Whether the script wrote this entry with `console.log()` or the like.
pub fn is_from_console(line: &str) -> bool {
    has_source(line, "console")
}

/// Whether k6 wrote this line about its own process, and not for the script or its exceptions. Always false with
/// `--log-format=raw`, where all lines look alike.
pub fn is_about_k6(line: &str) -> bool {
    let is_text_entry = line.starts_with("time=\"") && line.contains(" level=");
    let is_json_entry =
        line.starts_with('{') && line.contains(r#""level":"#) && line.contains(r#""msg":"#);
    (is_text_entry || is_json_entry) && !is_from_console(line) && !has_source(line, "stacktrace")
}

/// Removes the error that k6 logs when its agent ends it, which a user would take for the cause.
pub fn without_stop_by_agent(log: &[u8]) -> Vec<u8> {
    without_lines(log, |line| is_about_k6(line) && line.contains("test run stopped from REST API"))
}

/// Removes the errors that keep k6 from starting, such as a syntax error or an exception, which the result tells. That
/// of setup() stays, because the result lacks its stack trace.
pub fn without_errors_of_k6(log: &[u8]) -> Vec<u8> {
    let is_error =
        |line: &str| line.contains("\" level=error ") || line.contains(r#""level":"error""#);
    let is_of_setup = |line: &str| line.contains("Error executing setup");
    without_lines(log, |line| is_error(line) && !is_from_console(line) && !is_of_setup(line))
}

fn without_lines(log: &[u8], is_unwanted: impl Fn(&str) -> bool) -> Vec<u8> {
    log.split_inclusive(|byte| *byte == b'\n')
        .filter(|line| !is_unwanted(&String::from_utf8_lossy(line)))
        .flatten()
        .copied()
        .collect()
}

fn has_source(line: &str, source: &str) -> bool {
    // In a message, JSON escapes the quotes.
    let is_in_json = line.contains(&format!(r#""source":"{source}""#));
    is_in_json || line.trim_end().ends_with(&format!(" source={source}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_that_the_result_tells_is_left_out_as_each_version_of_k6_writes_it() {
        for (entry, is_kept) in [
            (r#"level=error msg="GoError: stat a.csv" hint="script exception""#, false),
            (r#"level=error msg="GoError: stat a.csv" source=stacktrace"#, false),
            (r#"level=error msg="Error executing setup" error="Error: refused""#, true),
            (r#"level=error msg="no token" source=console"#, true),
            (r#"level=warning msg="Request Failed""#, true),
        ] {
            let line = format!("time=\"2026-01-01T00:00:00Z\" {entry}\n");
            assert_eq!(!without_errors_of_k6(line.as_bytes()).is_empty(), is_kept, "{line}");
        }
    }
}
