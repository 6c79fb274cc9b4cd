//! What a sentence calls the time of one scenario, request or group: `pay`, and not `http_req_duration{scenario:pay}`.

use std::collections::{BTreeMap, BTreeSet};

use program::url_text::name_without_secrets;
use protocol::{Protocol, tags_of_metric, without_tags};
use results::{StageNumbers, Summary};

use crate::wording::common::request_names::public_metric;

/// The names of the metrics in one result, or on one page. None of them has a secret.
#[derive(Default)]
pub struct TestNames {
    /// Names that several metrics would share.
    ambiguous: BTreeSet<String>,
    /// The metrics that may have a short name, as k6 writes them.
    tagged_times: BTreeSet<String>,
}

impl TestNames {
    /// `metrics`: all that the result or the page may name.
    pub fn new<'a>(metrics: impl IntoIterator<Item = &'a str>) -> Self {
        let mut names = Self::default();
        let mut meanings = BTreeMap::new();
        for metric in BTreeSet::from_iter(metrics) {
            let test = test_name(metric);
            if test.is_some() {
                names.tagged_times.insert(metric.to_owned());
            }
            // k6 allows several spellings of one tag.
            let meaning = (without_tags(metric), tags_of_metric(metric));
            let name = test.unwrap_or_else(|| metric.to_owned());
            if *meanings.entry(name.clone()).or_insert(meaning.clone()) != meaning {
                names.ambiguous.insert(name);
            }
        }
        names
    }

    pub fn for_stage(summary: &Summary) -> Self {
        let mut metrics: Vec<&str> = match &summary.numbers {
            StageNumbers::Measured(stage) => {
                stage.thresholds.iter().map(|row| &*row.metric).collect()
            }
            StageNumbers::Counted(stage) => {
                stage.thresholds.iter().map(|row| &*row.metric).collect()
            }
        };
        metrics.extend(summary.differences.iter().map(|row| &*row.metric));
        Self::new(metrics)
    }

    /// `pay` for `http_req_duration{scenario:pay}`. None if the metric keeps k6's name.
    pub fn test(&self, metric: &str) -> Option<String> {
        test_name(metric).filter(|name| !self.ambiguous.contains(name))
    }

    /// `pay`, or `checks{scenario:pay}`
    pub fn metric(&self, metric: &str) -> String {
        self.test(metric).unwrap_or_else(|| public_metric(metric))
    }

    /// `pay, search`
    pub fn list(&self, metrics: &[String]) -> String {
        let names: Vec<_> = metrics.iter().map(|metric| self.metric(metric)).collect();
        names.join(", ")
    }

    /// `pay's p(95)`, `pay's median`, or `p(95) of http_req_duration`
    pub fn value(&self, metric: &str, statistic: &str) -> String {
        match self.test(metric) {
            Some(test) if statistic == "med" => with_owner(&test, "median"),
            Some(test) => with_owner(&test, statistic),
            None => format!("{statistic} of {}", public_metric(metric)),
        }
    }

    /// `pay's p(95)<500` for `http_req_duration{scenario:pay} p(95)<500`. A script's name stays in front.
    pub fn threshold(&self, name: &str) -> String {
        self.threshold_of_test(name)
            .unwrap_or_else(|| public_metric(name))
    }

    fn threshold_of_test(&self, name: &str) -> Option<String> {
        let start_of_metric = name[..name.find('{')?]
            .rfind(' ')
            .map_or(0, |space| space + 1);
        let (script, rest) = name.split_at(start_of_metric);
        let (metric, expression) = rest.split_at(rest.rfind('}')? + 1);
        Some(format!("{script}{}", with_owner(&self.test(metric)?, expression.trim())))
    }

    /// For a text that quotes k6, such as `thresholds on metrics '…' have been crossed`.
    pub fn in_quote(&self, text: &str) -> String {
        let mut renamed = text.to_owned();
        // `browser_http_req_duration` ends like `http_req_duration`, and comes first in this order.
        for metric in &self.tagged_times {
            if let Some(test) = self.test(metric) {
                renamed = renamed.replace(metric, &test);
            }
        }
        renamed
    }
}

/// None unless it is a request's time whose only tag is `scenario`, `name` or `group`.
fn test_name(metric: &str) -> Option<String> {
    Protocol::from_duration_metric(without_tags(metric)).filter(|_| metric.ends_with('}'))?;
    let tags = tags_of_metric(metric);
    let name = match &tags[..] {
        [(tag, value)] if tag == "scenario" || tag == "name" => value,
        // k6 begins a group's path with `::`.
        [(tag, value)] if tag == "group" => value.strip_prefix("::")?,
        _ => return None,
    };
    (!name.is_empty()).then(|| name_without_secrets(name))
}

/// An `'s` would look like a part of a path, or of the last of several words.
fn with_owner(test: &str, what: &str) -> String {
    if test.contains(['/', ' ']) {
        format!("{what} of {test}")
    } else {
        format!("{test}'s {what}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAY: &str = "http_req_duration{scenario:pay}";

    #[test]
    fn a_requests_time_with_one_such_tag_has_the_tags_value() {
        for (metric, expected) in [
            (PAY, "pay's p(95)"),
            ("http_req_duration{ name: 'pay' }", "pay's p(95)"),
            ("grpc_req_duration{scenario:pay}", "pay's p(95)"),
            ("http_req_duration{group:::shop::pay}", "shop::pay's p(95)"),
            ("http_req_duration{group:::Add to cart}", "p(95) of Add to cart"),
            ("http_req_duration{name:/orders/${}}", "p(95) of /orders/${}"),
            ("http_req_duration{name:http://a/?key=b}", "p(95) of http://a/?key=…"),
        ] {
            assert_eq!(TestNames::new([metric]).value(metric, "p(95)"), expected);
        }
        assert_eq!(TestNames::default().value(PAY, "med"), "pay's median");
    }

    #[test]
    fn any_other_metric_keeps_its_name() {
        for metric in [
            "http_req_duration",
            "http_req_duration{status:200}",
            "http_req_duration{scenario:pay,status:200}",
            "http_req_duration{group:}",
            "http_req_duration{group:pay}",
            "http_req_duration{name}",
            "http_req_failed{scenario:pay}",
            "iteration_duration{scenario:pay}",
            "wait{scenario:pay}",
        ] {
            let names = TestNames::new([metric]);
            assert_eq!(names.value(metric, "med"), format!("med of {metric}"));
            let threshold = format!("{metric} med<5");
            assert_eq!(names.threshold(&threshold), threshold);
        }
    }

    #[test]
    fn metrics_that_would_look_alike_keep_their_names() {
        for (other, expected) in [
            ("http_req_duration{name:pay}", PAY),
            ("http_req_duration{group:::pay}", PAY),
            ("grpc_req_duration{scenario:pay}", PAY),
            ("pay", PAY),
            (PAY, "pay"),
            ("http_req_duration{scenario: pay}", "pay"),
            ("http_req_duration{scenario:pay} count>1", "pay"),
            ("http_req_failed{scenario:pay}", "pay"),
            ("http_req_duration{name:POST pay}", "pay"),
        ] {
            assert_eq!(TestNames::new([PAY, other]).metric(PAY), expected, "{other}");
        }
    }

    #[test]
    fn a_threshold_keeps_its_script_and_its_expression() {
        for (name, expected) in [
            (format!("{PAY} p(95)<500"), "pay's p(95)<500"),
            (format!("my shop: {PAY} med < 9"), "my shop: pay's med < 9"),
            ("http_req_duration{name:GET /a} max<9".to_owned(), "max<9 of GET /a"),
        ] {
            assert_eq!(TestNames::default().threshold(&name), expected);
        }
    }

    #[test]
    fn a_quote_of_k6_gets_the_same_names() {
        let metrics = ["browser_http_req_duration{name:cart}", "checks{scenario:pay}", PAY];
        let quote = format!("thresholds on metrics '{}' have been crossed", metrics.join(", "));
        assert_eq!(
            TestNames::new(metrics).in_quote(&quote),
            "thresholds on metrics 'cart, checks{scenario:pay}, pay' have been crossed"
        );
    }
}
