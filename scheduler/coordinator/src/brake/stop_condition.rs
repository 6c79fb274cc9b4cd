//! A value of `--stop-if-missed`, and whether it holds in a few seconds of a running test.

use std::str::FromStr;

use protocol::{AddedThreshold, Condition, Interval, TallyRule, built_in_kind};

const DEFAULT_SECONDS: u32 = 30;
const USAGE: &str = "write it like 'http_req_failed: rate<0.1 for 30s'";

/// Such as `http_req_failed: rate<0.1 for 30s`.
#[derive(Debug, Clone)]
pub struct StopCondition {
    threshold: AddedThreshold,
    judged: Judged,
    /// For how long it must be missed.
    pub seconds: u32,
}

/// What the runners report of each second.
#[derive(Debug, Clone, Copy)]
enum Judged {
    Failures(TallyRule),
    Latencies(TallyRule),
    RequestCount,
}

impl FromStr for StopCondition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut threshold: AddedThreshold = text.parse().map_err(|_| USAGE)?;
        let mut seconds = DEFAULT_SECONDS;
        if let Some((expression, time)) = threshold.expression.split_once("for") {
            let duration = humantime::parse_duration(time.trim())
                .map_err(|_| format!("`for` needs a time with a unit: {USAGE}"))?;
            seconds = duration.as_secs_f64().ceil() as u32;
            threshold.expression = expression.trim().to_owned();
        }
        Ok(Self { judged: Judged::from_threshold(&threshold)?, threshold, seconds })
    }
}

impl Judged {
    fn from_threshold(
        AddedThreshold { metric, expression }: &AddedThreshold,
    ) -> Result<Self, String> {
        if !matches!(metric.as_str(), "http_req_failed" | "http_req_duration" | "http_reqs") {
            return Err(
                "while a test runs, tminus knows only http_req_failed, http_req_duration and http_reqs, without \
                 tags: use one of them, or abortOnFail in the script"
                    .to_owned(),
            );
        }
        let Some(condition) = Condition::parse(expression) else {
            return Err(format!("`{expression}` is not a condition: {USAGE}"));
        };
        if let Some(mistake) = condition.mistake(built_in_kind(metric)) {
            // The rest is advice for `--threshold`.
            return Err(mistake.split(". ").next().unwrap_or_default().to_owned());
        }
        if metric == "http_reqs" {
            return Ok(Self::RequestCount);
        }
        let Some(rule) = TallyRule::for_condition(&condition) else {
            return Err(format!(
                "`{expression}` is not a limit on latencies: write it like p(95)<1000"
            ));
        };
        if metric == "http_req_duration" {
            Ok(Self::Latencies(rule))
        } else if rule.allows(1.0) || !rule.allows(0.0) {
            Err(format!(
                "`{expression}` is not a limit on failures: write what must hold, with a share from 0 to 1, such as \
                 rate<0.1"
            ))
        } else {
            Ok(Self::Failures(rule))
        }
    }
}

impl StopCondition {
    /// `http_req_failed rate<0.1`
    pub fn name(&self) -> String {
        format!("{} {}", self.threshold.metric, self.threshold.expression)
    }

    /// For a condition that says when to stop, such as `p(95)>1000`.
    pub(crate) fn warning_if_reversed(&self) -> Option<String> {
        let opposites: &[(&str, &str)] = match self.judged {
            Judged::Latencies(_) => &[(">=", "<"), (">", "<")],
            Judged::RequestCount => &[("<=", ">"), ("<", ">="), ("===", ">"), ("==", ">")],
            Judged::Failures(_) => &[],
        };
        let AddedThreshold { metric, expression } = &self.threshold;
        let (operator, opposite) = opposites
            .iter()
            .find(|(operator, _)| expression.contains(operator))?;
        Some(format!(
            "--stop-if-missed stops the test unless {}, even if it is healthy. Write what must hold: '{metric}: {} for {}s'",
            self.name(),
            expression.replace(operator, opposite),
            self.seconds
        ))
    }

    /// Whether it holds in a window of this `length`. None if the window's reported `seconds` cannot decide that.
    pub(super) fn holds_in(&self, seconds: &[&Interval], length: u32) -> Option<bool> {
        let mut total = Interval::default();
        for second in seconds {
            total.add_same_runner(second);
        }
        match self.judged {
            Judged::Failures(rule) => rule.holds(rule.tally_of_failures(&total)),
            Judged::Latencies(rule) => {
                rule.holds(rule.tally_of_latencies(&total.latency, total.latency_range))
            }
            Judged::RequestCount => {
                let condition = Condition::parse(&self.threshold.expression)?;
                let count = total.requests.saturating_sub(total.unanswered) as f64;
                let is_rate = condition.statistic == "rate";
                let holds =
                    condition.holds(if is_rate { count / f64::from(length) } else { count });
                // An unknown second, or one in which the script plans no load, says nothing against the target.
                let active = seconds.iter().filter(|it| it.vus > 0 || it.requests > 0);
                (holds || active.count() == length as usize).then_some(holds)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_is_read_or_its_mistake_is_named() {
        for (text, expected) in [
            ("http_req_failed: rate<0.1 for 1m", Ok(("http_req_failed rate<0.1", 60))),
            (" http_req_failed:rate == 0\tfor 1m 5s\r", Ok(("http_req_failed rate == 0", 65))),
            ("http_req_duration: p(95)<1000", Ok(("http_req_duration p(95)<1000", 30))),
            ("http_req_duration: avg<200 for 0s", Ok(("http_req_duration avg<200", 0))),
            ("http_reqs: count>0 for 500ms", Ok(("http_reqs count>0", 1))),
            ("rate<0.1", Err("write it like")),
            ("checks: rate>0.9", Err("knows only")),
            ("http_req_failed{name:a}: rate<0.1", Err("without tags")),
            ("http_req_failed: rate<0.1 for 30", Err("with a unit")),
            ("http_req_failed: rate<0.1 for", Err("with a unit")),
            ("http_req_failed: rate<10%", Err("not a condition")),
            ("http_req_failed: rate<10", Err("what must hold")),
            ("http_req_failed: rate>0.1", Err("what must hold")),
            ("http_req_failed: count<5", Err("no `count`")),
            ("http_req_duration: p(999)<5", Err("not a percentile")),
            ("http_req_duration: count>5", Err("not a limit")),
            ("http_reqs: avg>5", Err("no `avg`")),
        ] {
            match (text.parse::<StopCondition>(), expected) {
                (Ok(read), Ok(parts)) => assert_eq!((read.name().as_str(), read.seconds), parts),
                (Err(mistake), Err(words)) => assert!(mistake.contains(words), "{text}: {mistake}"),
                (read, _) => panic!("{text}: {read:?}"),
            }
        }
    }

    #[test]
    fn a_reversed_condition_gets_its_right_form() {
        for (text, expected) in [
            ("http_req_duration: p(95)>1000", Some("http_req_duration: p(95)<1000 for 30s")),
            (
                "http_req_duration: avg >= 200 for 1m",
                Some("http_req_duration: avg < 200 for 60s"),
            ),
            ("http_reqs: count==0 for 5s", Some("http_reqs: count>0 for 5s")),
            ("http_reqs: rate<10", Some("http_reqs: rate>=10 for 30s")),
            ("http_req_duration: p(95)<=1000", None),
            ("http_req_failed: rate==0", None),
            ("http_reqs: count!=0", None),
            ("http_reqs: rate>=10", None),
        ] {
            let condition: StopCondition = text.parse().unwrap();
            let warning = condition.warning_if_reversed().unwrap_or_default();
            assert_eq!(warning.split('\'').nth(1), expected, "{text}");
        }
    }
}
