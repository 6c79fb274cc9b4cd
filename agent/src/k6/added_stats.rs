//! With `--start-only`, a Trend has only the statistics in k6's option `summaryTrendStats`. A comparison needs more
//! than k6's defaults, above all the number of samples.

use std::ffi::OsString;

use program::K6Command;
use protocol::clean::is_statistic_of_trend;
use protocol::{COMPARED_STATS, Condition, MAX_STATISTICS, is_same_statistic};
use serde_json::Value;

use super::script::script_thresholds::thresholds;

/// The flag that appends the missing statistics to the user's. None if none is missing, or if the user's are unknown.
///
/// `options`: the test's options, as k6 combined them.
pub fn trend_stats_flag(k6: &K6Command, options: &Value) -> Option<OsString> {
    let chosen: Vec<String> = serde_json::from_value(options["summaryTrendStats"].clone()).ok()?;
    let thresholds = thresholds(options);
    let judged = thresholds
        .iter()
        .filter_map(|threshold| Condition::parse(&threshold.expression))
        .map(|condition| condition.statistic)
        .filter(|statistic| is_statistic_of_trend(statistic));
    let mut all: Vec<_> = chosen.iter().map(String::as_str).collect();
    for statistic in COMPARED_STATS.into_iter().chain(judged) {
        let is_missing = !all.iter().any(|name| is_same_statistic(name, statistic));
        if is_missing && all.len() < MAX_STATISTICS {
            all.push(statistic);
        }
    }
    let added = &all[chosen.len()..];
    if added.is_empty() {
        return None;
    }
    // k6 adds up the values of this flag, but they replace those from anywhere else.
    let has_users_flag = !k6.values("summary-trend-stats").is_empty();
    let stats = if has_users_flag { added } else { &all };
    Some(format!("--summary-trend-stats={}", stats.join(",")).into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn stats(command: &str, options: &Value) -> Option<String> {
        let words = command.split(' ').map(OsString::from).collect();
        let flag = trend_stats_flag(&K6Command::with_program(words, 0), options)?;
        Some(flag.to_str().unwrap().replace("--summary-trend-stats=", ""))
    }

    #[test]
    fn the_missing_statistics_follow_those_of_the_user() {
        let options = json!({
            "summaryTrendStats": ["max", "p(50)", "count"],
            "thresholds": {"a": ["p(99.9) < 1", "p(99.90)<2", "p(101)<1"], "b": ["rate<1"]},
        });
        let added = "p(99),avg,min,p(90),p(95),p(99.9)";
        assert_eq!(stats("k6 run a.js", &options).unwrap(), format!("max,p(50),count,{added}"));
        let with_flag = "k6 run --summary-trend-stats max,p(50),count a.js";
        assert_eq!(stats(with_flag, &options).unwrap(), added);
    }

    #[test]
    fn complete_or_unknown_statistics_stay_as_they_are() {
        assert_eq!(stats("k6 run a.js", &json!({"summaryTrendStats": COMPARED_STATS})), None);
        assert_eq!(stats("k6 run a.js", &Value::Null), None);
    }

    #[test]
    fn no_more_statistics_are_added_than_a_report_has_room_for() {
        let limits: Vec<_> = (1..40).map(|percent| format!("p({percent})<1")).collect();
        let options = json!({"summaryTrendStats": [], "thresholds": {"a": limits}});
        let all = stats("k6 run a.js", &options).unwrap();
        assert_eq!(all.split(',').count(), MAX_STATISTICS);
    }
}
