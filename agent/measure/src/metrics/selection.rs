//! Selects the samples that a threshold applies to: all samples of a metric, or those of a submetric such as
//! `http_req_duration{name:login}`.

use std::collections::BTreeMap;

use protocol::{tag_list, tags_of_metric};

/// The tags of a sample.
pub trait Tags {
    /// The value of one of k6's system tags, such as `status`. Empty if the sample does not have it.
    fn get(&self, name: &str) -> &str;

    /// Whether k6 records this system tag at all. The script's option `systemTags` can turn it off.
    fn is_enabled(&self, name: &str) -> bool;

    /// Whether the sample has this tag with this value. Unlike `get`, this also finds the script's custom tags.
    fn has(&self, name: &str, value: &str) -> bool;
}

/// A whole metric, or a submetric.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selection {
    /// The full name as in k6's summary, without spaces next to the braces: `http_reqs{status:200}`.
    pub name: String,
    /// The metric's name without the tags: `http_reqs`.
    pub metric: String,
    /// The tags that a sample must have, with their values. Empty for a whole metric.
    tags: Vec<(String, String)>,
}

impl Selection {
    /// Parses the name that a script uses for a metric in its option `thresholds`.
    pub fn parse(text: &str) -> Self {
        let Some((metric, _tags)) = text.split_once('{') else {
            return Self { name: text.to_owned(), metric: text.to_owned(), tags: Vec::new() };
        };
        Self {
            name: format!("{metric}{{{}}}", tag_list(text)),
            metric: metric.to_owned(),
            tags: tags_of_metric(text),
        }
    }

    pub fn is_whole_metric(&self) -> bool {
        self.tags.is_empty()
    }

    pub fn has_tag(&self, name: &str) -> bool {
        self.tags.iter().any(|(tag, _value)| tag == name)
    }

    /// Whether a sample with this metric and these tags is selected.
    pub fn includes(&self, metric: &str, tags: &impl Tags) -> bool {
        if self.metric != metric {
            return false;
        }
        self.tags.iter().all(|(name, value)| tags.has(name, value))
    }
}

/// The tags in a script's options.
impl Tags for BTreeMap<String, String> {
    fn is_enabled(&self, _name: &str) -> bool {
        true
    }

    fn get(&self, name: &str) -> &str {
        match self.get(name) {
            Some(value) => value,
            None => "",
        }
    }

    fn has(&self, name: &str, value: &str) -> bool {
        Tags::get(self, name) == value
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_sample_is_selected_by_its_tags() {
        let tags: BTreeMap<String, String> =
            [("name", "http://a/?b=1"), ("status", "200"), ("group", ""), ("url", "/${}")]
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .into();
        for (text, name, is_included) in [
            ("http_reqs", "http_reqs", true),
            ("http_reqs{status:200}", "http_reqs{status:200}", true),
            ("http_reqs{ status:200 }", "http_reqs{status:200}", true),
            (
                "http_reqs{status: '200', name:http://a/?b=1}",
                "http_reqs{status: '200', name:http://a/?b=1}",
                true,
            ),
            ("http_reqs{group:}", "http_reqs{group:}", true),
            ("http_reqs{url:/${}}", "http_reqs{url:/${}}", true),
            ("http_reqs{status:200,page:a}", "http_reqs{status:200,page:a}", false),
            ("checks{status:200}", "checks{status:200}", false),
        ] {
            let selection = Selection::parse(text);
            assert_eq!(selection.name, name);
            assert_eq!(selection.includes("http_reqs", &tags), is_included, "{text}");
        }
    }
}
