//! Finds what has gone wrong for the first time: a kind of failure or error, a runner, or its supply of CPU.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use model::{GroupedRunners, StageOutcome, Status};
use program::units::clock_text;
use protocol::error_message::{exception_name, pattern};
use protocol::{ExitMeaning, Problem, ProblemSource, RunnerName};
use screen::fit::shorten_end;
use screen::{Line, Tone, Window, sentence};

use super::{LiveView, cpu_warnings_so_far};
use crate::wording::common::marks::{FAILED, NOTE, mark_prefix};
use crate::wording::common::request_names::{shared_origin, without_origin};
use crate::wording::runners::cpu_warnings::SharedCause;

/// After this many kinds, more would only push the first ones out of view.
const MAX_KINDS: usize = 30;
/// The most rows that a terminal spends on one piece of news.
const MAX_ROWS: usize = 3;
/// If another request begins to fail for the same reason within this time, that is the same trouble spreading.
const SAME_TROUBLE_SECONDS: f64 = 30.0;
/// By then, most runners have reported some seconds of their load, so that one line can name them all.
const CPU_NEWS_FROM: Duration = Duration::from_secs(10);

/// A line that stays, such as `0:12 ✗ POST /checkout: status 500`.
#[derive(Debug, Clone)]
pub struct News {
    second: i64,
    mark: &'static str,
    text: String,
    /// Replaces a text from k6's log in files, because it may contain a secret.
    kind: Option<&'static str>,
}

impl News {
    fn new(second: i64, mark: &'static str, text: String) -> Self {
        Self { second, mark, text, kind: None }
    }

    pub fn lines(&self, window: Window) -> Vec<Line> {
        let time = Line::new(Tone::Faint, format!("{} ", clock_text(self.second)));
        let prefix = time.and_line(&mark_prefix(self.mark));
        if !window.is_terminal {
            return vec![prefix.and(Tone::Plain, &self.text)];
        }
        let room = window.columns.saturating_sub(prefix.width());
        // Wrapping leaves some room unused.
        let text = shorten_end(&self.text, (MAX_ROWS - 1) * room + room / 2);
        sentence(&prefix, Tone::Plain, &text, window.columns)
    }

    /// For the HTML report.
    pub fn text(&self) -> String {
        format!("{} {}", clock_text(self.second), self.kind.unwrap_or(&self.text))
    }
}

/// Remembers what has been told.
#[derive(Default)]
pub struct ToldNews {
    kinds: HashSet<(ProblemSource, String)>,
    /// For each reason, when a request was last told to have failed for it.
    reasons: HashMap<String, f64>,
    runners: HashSet<RunnerName>,
    /// How often each runner has come back.
    returns: HashMap<RunnerName, usize>,
    cpu_causes: HashSet<SharedCause>,
}

impl ToldNews {
    /// The kinds of failures and errors that are new since the last call, in the order of time.
    pub fn new_problems(&mut self, outcome: &StageOutcome) -> Vec<News> {
        let highlights = || {
            outcome
                .reported
                .all_runners()
                .map(|(_runner, metrics)| &metrics.highlights)
        };
        let mut problems: Vec<_> = highlights()
            .flat_map(|of_runner| &of_runner.problems)
            .collect();
        // What went wrong in setup() is no news of the running test.
        problems.retain(|problem| problem.first_at >= 0.0);
        problems.sort_by(|one, other| one.first_at.total_cmp(&other.first_at));
        let names = highlights().flat_map(|of_runner| of_runner.requests.keys());
        self.tell(&problems, &names.map(String::as_str).collect())
    }

    /// `names`: the known names of requests.
    fn tell(&mut self, problems: &[&Problem], names: &HashSet<&str>) -> Vec<News> {
        let origin = shared_origin(names.iter().copied());
        let mut news = Vec::new();
        for problem in problems {
            let request = failed_request(problem);
            let told_at = request.and_then(|(_name, reason)| self.reasons.get(reason));
            if told_at.is_some_and(|told_at| problem.first_at < told_at + SAME_TROUBLE_SECONDS) {
                continue;
            }
            if self.kinds.len() > MAX_KINDS || !self.kinds.insert(kind(problem)) {
                continue;
            }
            let second = problem.first_at as i64;
            if self.kinds.len() > MAX_KINDS {
                let text = "there are more kinds of errors, which the result will count".to_owned();
                news.push(News::new(second, NOTE, text));
            } else if let Some((name, reason)) = request {
                self.reasons.insert(reason.to_owned(), problem.first_at);
                let later = problems
                    .iter()
                    .filter(|other| other.first_at >= problem.first_at);
                let mut failed = later.filter_map(|other| failed_request(other));
                let is_shared =
                    failed.any(|(other, its_reason)| other != name && its_reason == reason);
                let others = if is_shared { " and others" } else { "" };
                let text = format!("{}{others}: {reason}", without_origin(name, origin.as_deref()));
                news.push(News::new(second, FAILED, text));
            } else {
                news.push(problem_news(second, problem));
            }
        }
        news
    }

    /// The causes for a shortage of CPU that are new since the last call.
    pub fn new_shortages(&mut self, view: &LiveView) -> Vec<News> {
        if view.elapsed < CPU_NEWS_FROM {
            return Vec::new();
        }
        let second = view.elapsed.as_secs() as i64;
        let mut news = Vec::new();
        for warning in cpu_warnings_so_far(&view.outcome.runners, view.outcome.share_a_clock) {
            if self.cpu_causes.len() < MAX_KINDS && self.cpu_causes.insert(warning.cause) {
                news.push(News::new(second, NOTE, warning.so_far));
            }
        }
        news
    }

    /// The lost runners that have come back since the last call.
    pub fn new_returns(&mut self, view: &LiveView) -> Vec<News> {
        let mut runners = GroupedRunners::default();
        for runner in &view.outcome.runners {
            let told = self.returns.get(&runner.name).copied().unwrap_or(0);
            if runner.absences.len() > told {
                self.returns
                    .insert(runner.name.clone(), runner.absences.len());
                // If it is lost again, that is news.
                self.runners.remove(&runner.name);
                runners.add(runner, "reporting again");
            }
        }
        let second = view.elapsed.as_secs() as i64;
        let lines = runners.lines().into_iter();
        lines.map(|text| News::new(second, NOTE, text)).collect()
    }

    /// The runners that were lost or have failed since the last call.
    pub fn new_losses(&mut self, view: &LiveView) -> Vec<News> {
        // After an abort, all runners end with an error.
        if view.outcome.aborted_for.is_some() {
            return Vec::new();
        }
        let lacks_runners = lacks_runners(view);
        let mut runners = GroupedRunners::default();
        for runner in &view.outcome.runners {
            // As in the result, a runner that was replaced before the start is no loss.
            if !lacks_runners && !runner.has_started(view.outcome.plan.as_ref()) {
                continue;
            }
            let was_aborted = matches!(&runner.status, Status::Ended(end) if end.meaning() == ExitMeaning::Aborted);
            let is_gone = runner.status.is_lost() || (runner.has_failed() && !was_aborted);
            // If no runner is left, the result follows at once.
            if is_gone && view.count_running() > 0 && self.runners.insert(runner.name.clone()) {
                let what = if runner.status.is_lost() { "lost" } else { "failed" };
                runners.add(runner, format!("{what} ({})", runner.status));
            }
        }
        let second = view.elapsed.as_secs() as i64;
        let lines = runners.lines().into_iter();
        lines.map(|text| News::new(second, FAILED, text)).collect()
    }
}

/// Whether too few runners have started or are about to. Old reports cannot tell.
fn lacks_runners(view: &LiveView) -> bool {
    let outcome = view.outcome;
    let mut taking_part = 0;
    for runner in &outcome.runners {
        if runner.status.is_ready_or_running() || runner.has_started(outcome.plan.as_ref()) {
            taking_part += 1;
        }
    }
    view.are_reports_current && taking_part < outcome.wanted
}

/// Errors that differ only in numbers and IDs are of one kind. A request's status is no such number.
fn kind(problem: &Problem) -> (ProblemSource, String) {
    let text = match problem.source {
        ProblemSource::Request | ProblemSource::Check => problem.text.clone(),
        ProblemSource::Exception | ProblemSource::Log => pattern(&problem.text),
    };
    (problem.source, text)
}

/// The request's name, and why it failed. None for any other problem.
fn failed_request(problem: &Problem) -> Option<(&str, &str)> {
    let failure = problem.failure.as_ref()?;
    Some((failure.name()?, failure.reason()))
}

fn problem_news(second: i64, problem: &Problem) -> News {
    let text = problem.text.clone();
    match problem.source {
        ProblemSource::Check => News::new(second, FAILED, format!("check \"{text}\" failed")),
        ProblemSource::Request => News::new(second, FAILED, text),
        ProblemSource::Exception => {
            let kind = exception_name(&text).or(Some("an exception"));
            News { second, mark: FAILED, text, kind }
        }
        ProblemSource::Log => News { second, mark: NOTE, text, kind: Some("a logged error") },
    }
}

#[cfg(test)]
mod tests {
    use chrono::TimeDelta;
    use model::fixtures;
    use protocol::exit;
    use serde_json::json;

    use super::*;
    use crate::live::LiveTest;

    #[test]
    fn a_runner_is_a_loss_only_if_it_has_started_or_the_test_lacks_it() {
        let evicted = fixtures::not_started("a", exit::SIGKILLED, "evicted");
        let killed = fixtures::finished("a", exit::SIGKILLED, json!({}));
        // One other runner is running.
        for (case, gone, wanted, are_reports_current, losses) in [
            ("replaced", &evicted, 1, true, 0),
            ("not replaced", &evicted, 2, true, 1),
            ("its start may be unreported", &evicted, 2, false, 0),
            ("started", &killed, 2, true, 1),
            ("started before an outage", &killed, 2, false, 1),
        ] {
            let runners = vec![gone.clone(), fixtures::with_status("b", Status::Running)];
            let outcome = StageOutcome { wanted, ..fixtures::outcome(runners) };
            let mut test = LiveTest::default();
            let view = test.update(&outcome, None, TimeDelta::zero(), are_reports_current);
            assert_eq!(ToldNews::default().new_losses(&view).len(), losses, "{case}");
        }
    }

    #[test]
    fn each_cause_for_a_shortage_of_cpu_is_told_once_and_not_at_the_start() {
        let runner = |name, cause: &str, seconds| {
            let shortage = json!({"kind": "noCpuLeft", "percentOfTime": 80, "cause": {"kind": cause, "millicores": 50}, "sentence": ""});
            let mut report =
                json!(protocol::Report::new(&protocol::StageName::main(), &RunnerName::new(name)));
            report["phase"] = json!("running");
            report["start"] = json!({"at": fixtures::start_at()});
            report["writtenAt"] = json!(fixtures::start_at() + TimeDelta::seconds(seconds));
            report["health"] = json!({"shortages": [shortage]});
            fixtures::from_report(serde_json::from_value(report).unwrap())
        };
        let mut told = ToldNews::default();
        for (elapsed, runners, expected) in [
            (9, vec![runner("a", "limit", 9)], None),
            (10, vec![runner("a", "limit", 4)], None),
            (
                11,
                vec![runner("a", "limit", 9), runner("b", "limit", 8)],
                Some("0:11 so far, a and b had"),
            ),
            (20, vec![runner("a", "limit", 20), runner("c", "limit", 20)], None),
            (
                30,
                vec![runner("a", "limit", 30), runner("d", "machine", 30)],
                Some("which may have slowed d."),
            ),
        ] {
            let outcome = fixtures::outcome(runners);
            let mut test = LiveTest::default();
            let view = test.update(&outcome, None, TimeDelta::seconds(elapsed), true);
            let texts: Vec<_> = told.new_shortages(&view).iter().map(News::text).collect();
            assert_eq!(texts.len(), usize::from(expected.is_some()), "{elapsed}: {texts:?}");
            assert!(texts.concat().contains(expected.unwrap_or_default()), "{texts:?}");
        }
    }

    #[test]
    fn a_reason_that_many_requests_share_is_told_once() {
        let mut told = ToldNews::default();
        for (first_at, texts, expected) in [
            (1.0, "a: 503, b: 503, b: 429", "0:01 a and others: 503, 0:01 b: 429"),
            (5.0, "c: 503", ""),
            (90.0, "d: 503", "1:30 d: 503"),
        ] {
            let problem = |text: &str| Problem {
                source: ProblemSource::Request,
                text: text.to_owned(),
                first_at,
                failure: Some(text.to_owned().into()),
            };
            let problems: Vec<_> = texts.split(", ").map(problem).collect();
            let borrowed: Vec<_> = problems.iter().collect();
            let news = told.tell(&borrowed, &HashSet::new());
            let texts: Vec<_> = news.iter().map(News::text).collect();
            assert_eq!(texts.join(", "), expected);
        }
    }
}
