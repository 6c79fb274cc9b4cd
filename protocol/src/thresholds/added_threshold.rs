//! A threshold that the user adds to the script's own.

use std::fmt;
use std::str::FromStr;

use crate::Condition;

/// In `--threshold`, the iterations that threw an exception, unless the script has a metric of this name.
pub const SCRIPT_EXCEPTIONS: &str = "script_exceptions";

/// The value of `--threshold`, such as `http_req_duration{name:login}: p(95)<500`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddedThreshold {
    /// `http_req_duration{name:login}`
    pub metric: String,
    /// `p(95)<500`
    pub expression: String,
}

impl AddedThreshold {
    /// Why it cannot be evaluated over the exceptions that the runners count. None if it can, or has another metric.
    pub fn mistake_with_exceptions(&self) -> Option<&'static str> {
        let tags = self.metric.strip_prefix(SCRIPT_EXCEPTIONS)?;
        let statistic = Condition::parse(&self.expression)?.statistic;
        if tags.starts_with('{') {
            Some("exceptions are counted without tags: leave out the braces")
        } else if tags.is_empty() && statistic != "count" {
            Some("exceptions have only `count`, as in count==0")
        } else {
            None
        }
    }
}

impl FromStr for AddedThreshold {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let usage = "write it like 'http_req_duration: p(95)<500'";
        // Split at the last colon, because a metric's tags may contain colons, but the expression never does.
        let (metric, expression) = text.rsplit_once(':').ok_or(usage)?;
        let metric = metric.trim();
        let expression = expression.trim();
        // If the user forgot the expression, as in `http_reqs{name:a}`, the metric is now `http_reqs{name`.
        let opens_tags = metric.contains('{');
        let closes_tags = metric.ends_with('}');
        let has_unmatched_brace = opens_tags != closes_tags;
        if metric.is_empty() || expression.is_empty() || has_unmatched_brace {
            return Err(usage);
        }
        // Spell the name as k6 reports it: `http_reqs{ status:200 }` becomes `http_reqs{status:200}`.
        let metric = metric.replace("{ ", "{").replace(" }", "}");
        Ok(Self { metric, expression: expression.to_owned() })
    }
}

impl fmt::Display for AddedThreshold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.metric, self.expression)
    }
}

/// Removes the tags from a metric's name: `http_req_duration{status:200}` becomes `http_req_duration`.
pub fn without_tags(metric: &str) -> &str {
    metric.split('{').next().unwrap_or(metric)
}

/// `status:200` for `http_reqs{ status:200 }`.
pub fn tag_list(metric: &str) -> &str {
    let (_name, tags_and_brace) = metric.split_once('{').unwrap_or_default();
    // Strip only one brace, because the last tag may end in a brace of its own, as in `{name:/orders/${}}`.
    let between_braces = tags_and_brace.trim_suffix('}');
    between_braces.trim()
}

/// The names and values of the tags that a metric such as `http_reqs{status:200}` selects.
pub fn tags_of_metric(metric: &str) -> Vec<(String, String)> {
    tag_list(metric)
        .split(',')
        .filter(|tag| !tag.is_empty())
        // In k6, a tag without a value selects the samples that do not have this tag.
        .map(|tag| tag.split_once(':').unwrap_or((tag, "")))
        .map(|(name, value)| (without_quotes(name), without_quotes(value)))
        .collect()
}

/// k6 allows spaces and quotes around a tag's name and its value.
fn without_quotes(text: &str) -> String {
    text.trim().trim_matches(['"', '\'']).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceptions_have_only_a_count_without_tags() {
        for (text, is_wrong) in [
            ("script_exceptions: count==0", false),
            ("script_exceptions: rate==0", true),
            ("script_exceptions{scenario:a}: count==0", true),
            ("script_exceptions_seen: rate==0", false),
            ("checks{scenario:a}: rate==1", false),
        ] {
            let threshold: AddedThreshold = text.parse().unwrap();
            assert_eq!(threshold.mistake_with_exceptions().is_some(), is_wrong, "{text}");
        }
    }

    #[test]
    fn the_tags_of_a_metric_may_have_colons() {
        for (text, expected) in [
            ("http_req_duration: p(95)<500", Some(("http_req_duration", "p(95)<500"))),
            ("checks:rate>0.9", Some(("checks", "rate>0.9"))),
            (
                "http_reqs{name:http://a/,b:1}: count > 5",
                Some(("http_reqs{name:http://a/,b:1}", "count > 5")),
            ),
            ("http_reqs{name:a}", None),
            ("p(95)<500", None),
            ("http_reqs:", None),
        ] {
            let threshold = text.parse::<AddedThreshold>().ok();
            let parts = threshold
                .as_ref()
                .map(|it| (it.metric.as_str(), it.expression.as_str()));
            assert_eq!(parts, expected);
        }
    }
}
