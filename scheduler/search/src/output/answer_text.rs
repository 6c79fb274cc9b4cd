//! Puts the answer of a `--find-limit` search and the results of its trials into words, for all output formats.
//!
//! A trial runs the test with part of the script's load. A load *holds* if the target sustains it.

use model::name_with_node;
use program::units::{duration_text, number_text};
use report::document::MarkedLine;
use report::marks::NOTE;
use report::wording::common::last_line::{Clause, LastLine, Rank};
use report::wording::comparing::short_history_text;
use report::{line_of_finding, ruled_out_text};

use crate::{
    Answer, Bound, Failing, LoadUnit, MissingRunner, Search, SearchEnding, TargetShortage, Trial,
    TrialFailure, TrialVerdict, Weakness, lightest_that_holds,
};

/// How many of the target's shortages a sentence names.
const MAX_TARGET_SHORTAGES: usize = 3;

/// Whether the answer is good, bad or incomplete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    Good,
    Bad,
    Unsure,
}

impl Mark {
    pub fn symbol(self) -> &'static str {
        match self {
            Self::Good => "✓",
            Self::Bad => "✗",
            Self::Unsure => "?",
        }
    }
}

/// Returns a sentence such as `holds 2,390 requests/s, fails at 2,460: pay's p(95)<500`.
pub fn answer_text(search: &Search) -> String {
    whole_answer(search).fitted().text
}

/// What has no room in the answer, and any caveat.
pub fn lines_above_answer(search: &Search) -> Vec<MarkedLine> {
    let mut lines = whole_answer(search).fitted().above;
    lines.extend(note(search).map(|caveat| MarkedLine { mark: NOTE, text: caveat.to_owned() }));
    lines
}

pub fn whole_answer(search: &Search) -> LastLine {
    let mut line = match &search.ending {
        // The first trial could not run, so there is only its error to report.
        Some(SearchEnding::TrialFailed(_, why)) if search.trials.is_empty() => LastLine::new(why),
        _ => {
            let mut line = LastLine::new(limit_text(search));
            line.add(
                caveats(search)
                    .into_iter()
                    .map(|text| Clause::remark(Rank::Low, text)),
            );
            line.add(comparison(search));
            line.add_reasons(
                early_ending_text(search).map(|text| Clause::remark(Rank::High, text)),
            );
            line
        }
    };
    line.add_reasons(
        search
            .not_saved
            .iter()
            .map(|why| Clause::remark(Rank::High, why)),
    );
    line
}

fn limit_text(search: &Search) -> String {
    let answer = search.answer();
    // `holds` is the highest load that holds, and `fails` is the lowest load above it that does not.
    match (&answer.holds, &answer.fails) {
        (Some(holds), Some(fails)) => text_of_bounds(search, &answer, holds, fails),
        (Some(holds), None) => {
            let load = load_text(search.unit, holds.load);
            // A complete search without a failing load has reached the script's full load.
            if search.ending == Some(SearchEnding::Complete) {
                format!("holds {load}, the script's full load: raise it to find the limit")
            } else {
                format!("holds at least {load}")
            }
        }
        (None, Some(fails)) => {
            let load = load_text(search.unit, fails.load);
            let target = target_at_failing_load(search);
            let mut reason = reason_text(&fails.verdict);
            if matches!(fails.verdict, TrialVerdict::Fails(TrialFailure::LeftOut(_))) {
                // Without a lighter load to compare with, a slow target and too few VUs look the same.
                reason += "; unless the target is slow, raise maxVUs in the script";
            }
            format!("does not hold even {load}{target}: {reason}")
        }
        (None, None) => "nothing is known yet".to_owned(),
    }
}

/// What the load that holds does not prove.
fn caveats(search: &Search) -> Vec<String> {
    let mut texts = Vec::new();
    if !search.missing_scenarios().is_empty() {
        let scenarios = search.missing_scenarios().join(", ");
        texts.push(format!(
            "the load that holds lacks {scenarios}, which has too few VUs to divide"
        ));
    }
    if search.holds_unchecked() {
        texts.push("thresholds without samples were not checked at the load that holds".to_owned());
    }
    if let Some(before) = &search.answer().held_before {
        let load = load_text(search.unit, before.load);
        texts.push(format!("{load} held at first, but not later"));
    }
    texts
}

/// How the answer compares with those of earlier searches.
fn comparison(search: &Search) -> Vec<Clause> {
    let mut clauses = Vec::new();
    if let Some(difference) = &search.difference {
        let percent = 100.0 * difference.change;
        let direction = if percent < 0.0 { "less" } else { "more" };
        let mut text = format!("{:.0}% {direction} than before", percent.abs());
        if difference.is_within_noise {
            text += ", which the earlier searches cannot tell from chance";
        }
        if search.accepted_change.is_some() {
            text += ", which --accept makes the new normal";
        }
        clauses.push(Clause::remark(Rank::Essential, text));
        if let Some(history) = &search.short_history {
            let searches = match history.runs {
                1 => "1 earlier search".to_owned(),
                count => format!("{count} earlier searches"),
            };
            clauses.push(Clause::remark(Rank::Low, short_history_text(history, &searches)));
            if difference.fails {
                clauses.push(Clause::remark(Rank::High, "use --accept if this is chance"));
            }
        }
    }
    if search.lacks_baseline {
        let unit = search.unit.name();
        let text = format!(
            "--baseline-fail was not evaluated: --baseline has no comparable limit in {unit}"
        );
        clauses.push(Clause::remark(Rank::Essential, text));
    }
    if !search.history_ruled_out.is_empty() {
        clauses.push(Clause::remark(Rank::Essential, ruled_out_text(&search.history_ruled_out)));
    }
    clauses
}

/// The answer if one load holds and a higher one does not.
fn text_of_bounds(search: &Search, answer: &Answer, holds: &Bound, fails: &Bound) -> String {
    let load = load_text(search.unit, holds.load);
    if let TrialVerdict::Fails(failure) = &fails.verdict {
        let why = failure_text(failure);
        let target = target_at_failing_load(search);
        // If all VUs wait for responses, k6 sends less than before, although it is told to send more.
        let failing_load = if fails.load > holds.load {
            format!("at {}", amount_text(fails.load))
        } else {
            "above that".to_owned()
        };
        return format!("holds {load}, fails {failing_load}{target}: {why}");
    }
    // The runners could not generate the higher load, so the target may sustain more.
    let mut text = format!("holds at least {load}: {}", reason_text(&fails.verdict));
    // `whole_load` is the script's full load, extrapolated from the load that holds.
    if let (Some(runners), Some(whole_load)) = (answer.runners_needed, answer.whole_load) {
        text += &format!("; {} would need about {runners} such runners", amount_text(whole_load));
    }
    text
}

/// What the target lacked at the lowest load that failed, as in [`target_text`].
fn target_at_failing_load(search: &Search) -> String {
    let Some(failed) = search.failed_trial() else {
        return String::new();
    };
    // A load that fails is tried twice. Look at both trials, because one may lack the target's CPU and memory metrics.
    for trial in &search.trials {
        let failed_at_same_load =
            trial.part == failed.part && matches!(trial.verdict, TrialVerdict::Fails(_));
        let text = target_text(search, trial);
        if failed_at_same_load && !text.is_empty() {
            return text;
        }
    }
    String::new()
}

/// What the target lacked during a trial, such as `, when cart had no CPU left`. Empty if nothing is known.
pub fn target_text(search: &Search, trial: &Trial) -> String {
    // Leave out what the target lacks even under the lightest load, such as CPU for a worker that is always busy.
    let lightest = lightest_that_holds(&search.trials);
    let always_lacking = lightest.map_or(&[][..], |lightest| &lightest.measured.target_shortages);
    let mut texts: Vec<_> = trial
        .measured
        .target_shortages
        .iter()
        .filter(|shortage| !always_lacking.contains(shortage))
        .map(|shortage| match shortage {
            TargetShortage::AtCpuLimit(name) => format!("{name} had no CPU left"),
            TargetShortage::KilledForMemory(name) => format!("{name} was killed for memory"),
            TargetShortage::NotReady(name) => format!("{name} was not ready"),
        })
        .collect();
    if texts.is_empty() {
        return String::new();
    }
    // The trial's own report lists all of them.
    texts.truncate(MAX_TARGET_SHORTAGES);
    format!(", when {}", texts.join(" and "))
}

/// Why the search ended before it found the maximum load. None if it found it, or is still running.
fn early_ending_text(search: &Search) -> Option<String> {
    let text = match search.ending.as_ref()? {
        SearchEnding::Complete => return None,
        SearchEnding::NoTrialsLeft(trials) => format!("ended after {trials} trials (--trials)"),
        SearchEnding::NoTimeLeft => "ended because time ran out (--for)".to_owned(),
        SearchEnding::NotRecovered => {
            "ended because the target is still slow or rejects requests, even under a light load: restart it"
                .to_owned()
        }
        SearchEnding::Interrupted => "ended early because it was stopped".to_owned(),
        SearchEnding::TrialFailed(_, why) => format!("ended because a trial failed: {why}"),
    };
    Some(text)
}

/// A caveat about the answer, if there is one.
pub fn note(search: &Search) -> Option<&'static str> {
    let trial = search.failed_trial()?;
    let is_blamed_on_target = matches!(trial.verdict, TrialVerdict::Fails(_));
    if is_blamed_on_target && trial.measured.had_busy_neighbours {
        Some("other programs kept the runners' CPUs busy, so the limit may be higher")
    } else {
        None
    }
}

pub fn answer_mark(search: &Search) -> Mark {
    let answer = search.answer();
    let no_load_holds = search.ending == Some(SearchEnding::Complete) && answer.holds.is_none();
    if search.misses_baseline() || no_load_holds {
        Mark::Bad
    } else if search.limit().is_some() {
        Mark::Good
    } else {
        Mark::Unsure
    }
}

/// A trial's result, such as `holds` or `fails: http_req_duration p(95)<500`.
pub fn trial_text(trial: &Trial) -> String {
    match &trial.verdict {
        TrialVerdict::Holds => "holds".to_owned(),
        TrialVerdict::Fails(failure) => format!("fails: {}", failure_text(failure)),
        TrialVerdict::RunnersTooWeak(_) => format!("inconclusive: {}", reason_text(&trial.verdict)),
        TrialVerdict::NoLoad => {
            "generated no load: this part is too small for the script's VUs".to_owned()
        }
    }
}

pub fn trial_mark(trial: &Trial) -> Mark {
    match trial.verdict {
        TrialVerdict::Holds => Mark::Good,
        TrialVerdict::Fails(_) => Mark::Bad,
        TrialVerdict::RunnersTooWeak(_) | TrialVerdict::NoLoad => Mark::Unsure,
    }
}

/// Why a load is too high.
fn reason_text(verdict: &TrialVerdict) -> String {
    match verdict {
        // With these two, the load is not too high.
        TrialVerdict::Holds | TrialVerdict::NoLoad => String::new(),
        TrialVerdict::Fails(failure) => failure_text(failure),
        TrialVerdict::RunnersTooWeak(Weakness::Shortage(shortage)) => {
            format!("a runner {shortage}")
        }
        TrialVerdict::RunnersTooWeak(Weakness::Loss(MissingRunner::Lost {
            runner,
            node,
            status,
        })) => {
            format!("a runner was lost ({}: {status})", name_with_node(runner, node.as_deref()))
        }
        TrialVerdict::RunnersTooWeak(Weakness::Loss(MissingRunner::NotStarted {
            started,
            wanted,
        })) => {
            format!("a runner was lost (only {started} of {wanted} runners started)")
        }
        TrialVerdict::RunnersTooWeak(Weakness::Loss(MissingRunner::Overloaded)) => {
            "a runner was overloaded".to_owned()
        }
        TrialVerdict::RunnersTooWeak(Weakness::PreAllocatedVus) => {
            "k6 could not add VUs fast enough: raise preAllocatedVUs in the script".to_owned()
        }
        TrialVerdict::RunnersTooWeak(Weakness::Vus) => {
            "all VUs were busy, although responses were fast: raise maxVUs in the script".to_owned()
        }
    }
}

/// `http_req_duration p(95)<500`, or `31.2% of the requests failed, compared with 4.0% under a light load`
pub fn failure_text(failure: &TrialFailure) -> String {
    match failure {
        TrialFailure::Thresholds(thresholds) => thresholds.join(", "),
        // A runner failed on its own, for example because of abortOnFail. The line names the runner and the reason.
        TrialFailure::Runners(failed) => {
            let all = failed.iter().map(|(runner, finding)| (runner, finding));
            let first = failed.first();
            first
                .and_then(|(_runner, finding)| line_of_finding(finding, all, &[], None))
                .unwrap_or_default()
        }
        TrialFailure::Share { of, share, usual } => {
            let what_failed = match of {
                Failing::Requests => "requests failed",
                Failing::Checks => "checks failed",
                Failing::Iterations => "iterations threw an exception",
            };
            let mut text = format!("{:.1}% of the {what_failed}", 100.0 * share);
            if let Some(usual) = usual {
                text += &format!(", compared with {:.1}% under a light load", 100.0 * usual);
            }
            text
        }
        TrialFailure::LeftOut(share) => {
            format!("{:.1}% of the iterations were dropped because no VU was free", 100.0 * share)
        }
        TrialFailure::Interrupted(share) => {
            format!("{:.1}% of the iterations did not finish, and were interrupted", 100.0 * share)
        }
        TrialFailure::Backlog(seconds) => {
            format!("the trial took {} longer than planned", duration_text(1e3 * seconds))
        }
        TrialFailure::SlowConnections(milliseconds) => {
            format!("p(95) of the wait for a connection was {}", duration_text(*milliseconds))
        }
        TrialFailure::Hangs => "no iteration finished".to_owned(),
    }
}

/// `2,390 requests/s`, `40 users`
pub fn load_text(unit: LoadUnit, load: f64) -> String {
    format!("{} {}", amount_text(load), unit.name())
}

/// Rounds to one decimal below 100, and otherwise to a whole number with commas: `23.7`, `191`, `72,000`.
pub fn amount_text(amount: f64) -> String {
    if amount < 100.0 {
        let with_one_decimal = (10.0 * amount).round() / 10.0;
        return number_text(with_one_decimal);
    }
    let digits = format!("{amount:.0}");
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        let digits_left = digits.len() - index;
        if index > 0 && digits_left.is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use protocol::{LoadPart, Shortage};
    use results::ExitReason;
    use screen::{Window, plain_text};

    use super::*;
    use crate::calculated_targets::{answers, trial};
    use crate::output::{search_junit, search_table};

    /// A search whose whole load is 72,000 requests per second. Each trial has a percentage of that.
    fn search(trials: &[(f64, &TrialVerdict)], ending: Option<SearchEnding>) -> Search {
        let mut search = Search {
            test_name: "a test".to_owned(),
            runners: 6,
            ending,
            ..Search::new(chrono::DateTime::UNIX_EPOCH, std::time::Duration::ZERO)
        };
        for (percent, verdict) in trials {
            let part = LoadPart::near(percent / 100.0, 1e-4);
            let measured = answers(720.0 * percent, 20.0);
            search
                .trials
                .push(trial(part, measured, (*verdict).clone()));
        }
        search
    }

    #[test]
    fn the_answer_says_only_what_is_known() {
        let holds = &TrialVerdict::Holds;
        let fails = &TrialVerdict::Fails(TrialFailure::Thresholds(vec![
            "http_req_failed rate<0.01".to_owned(),
        ]));
        let weakness = |weakness| TrialVerdict::RunnersTooWeak(weakness);
        let no_cpu = &weakness(Weakness::Shortage(Shortage::NoCpuLeft));
        let no_vus = &weakness(Weakness::Vus);
        let drops = &TrialVerdict::Fails(TrialFailure::LeftOut(0.5));
        let complete = || Some(SearchEnding::Complete);
        let ended =
            |why: &str| Some(SearchEnding::TrialFailed(ExitReason::Runner(107), why.to_owned()));
        for (trials, ending, mark, code, expected) in [
            (
                &[(50.0, fails), (50.0, fails), (48.0, holds)][..],
                complete(),
                Mark::Good,
                0,
                "holds 34,560 requests/s, fails at 36,000: http_req_failed rate<0.01",
            ),
            (
                &[(7.5, no_cpu), (7.5, no_cpu), (7.2, holds)],
                complete(),
                Mark::Unsure,
                78,
                "holds at least 5,184 requests/s: a runner had no CPU left; 72,000 would need about 84 such \
                 runners",
            ),
            (
                &[(7.5, no_vus), (7.5, no_vus), (7.2, holds)],
                complete(),
                Mark::Unsure,
                78,
                "holds at least 5,184 requests/s: all VUs were busy, although responses were fast: raise \
                 maxVUs in the script",
            ),
            (
                &[(100.0, holds)],
                complete(),
                Mark::Good,
                0,
                "holds 72,000 requests/s, the script's full load: raise it to find the limit",
            ),
            (
                &[(0.1, fails), (0.1, fails)],
                complete(),
                Mark::Bad,
                99,
                "does not hold even 72 requests/s: http_req_failed rate<0.01",
            ),
            (
                &[(0.1, drops), (0.1, drops)],
                complete(),
                Mark::Bad,
                99,
                "does not hold even 72 requests/s: 50.0% of the iterations were dropped because no VU was \
                 free; unless the target is slow, raise maxVUs in the script",
            ),
            (
                &[(50.0, holds), (25.0, fails), (25.0, fails), (24.0, holds)],
                complete(),
                Mark::Good,
                0,
                "holds 17,280 requests/s, fails at 18,000: http_req_failed rate<0.01; 36,000 requests/s held \
                 at first, but not later",
            ),
            (
                &[(25.0, holds)],
                Some(SearchEnding::Interrupted),
                Mark::Unsure,
                76,
                "holds at least 18,000 requests/s; ended early because it was stopped",
            ),
            (
                &[(25.0, holds)],
                ended("a: no such file"),
                Mark::Unsure,
                107,
                "holds at least 18,000 requests/s; ended because a trial failed: a: no such file",
            ),
            (&[], ended("a: no such file"), Mark::Unsure, 107, "a: no such file"),
        ] {
            let search = search(trials, ending);
            assert_eq!(answer_text(&search), expected);
            assert_eq!(answer_mark(&search), mark, "{expected}");
            assert_eq!(search.exit_reason().exit_code(), code, "{expected}");
        }
    }

    #[test]
    fn the_answer_says_what_the_target_lacked_at_the_load_that_failed() {
        let fails = &TrialVerdict::Fails(TrialFailure::Hangs);
        let trials = [(100.0, fails), (50.0, fails), (50.0, fails), (48.0, &TrialVerdict::Holds)];
        let cpu = TargetShortage::AtCpuLimit("cart".to_owned());
        let memory = TargetShortage::KilledForMemory("db".to_owned());
        for (trial, shortages, expected) in [
            (0, vec![cpu.clone()], "36,000: no"),
            (1, vec![cpu.clone()], "36,000, when cart had no CPU left: no"),
            (
                2,
                vec![cpu.clone(), memory],
                "36,000, when cart had no CPU left and db was killed for memory: no",
            ),
            (3, vec![cpu], "36,000: no"),
        ] {
            let mut search = search(&trials, Some(SearchEnding::Complete));
            search.trials[trial].measured.target_shortages = shortages;
            for trial in &mut search.trials {
                let always_busy = TargetShortage::AtCpuLimit("worker".to_owned());
                trial.measured.target_shortages.push(always_busy);
            }
            let answer = answer_text(&search);
            assert!(answer.contains(&format!("fails at {expected}")), "{answer}");
        }
    }

    #[test]
    fn a_long_answer_keeps_its_limit_and_its_ending_and_is_whole_above() {
        let thresholds = (1..20).map(|number| format!("step_{number} p(95)<500"));
        let fails = &TrialVerdict::Fails(TrialFailure::Thresholds(thresholds.collect()));
        let trials = [(50.0, fails), (50.0, fails), (25.0, &TrialVerdict::Holds)];
        let search = search(&trials, Some(SearchEnding::NoTimeLeft));
        let text = plain_text(&search_table::last_lines(&search, Window::LOG));
        let (above, last) = text.trim_end().split_once('\n').unwrap();
        assert!(above.ends_with("step_19 p(95)<500"), "{text}");
        assert!(
            last.chars().count() <= 200 && last.contains("holds 18,000 requests/s"),
            "{text}"
        );
        assert!(last.ends_with("…; ended because time ran out (--for)"), "{text}");
    }

    #[test]
    fn the_table_and_junit_have_both_bounds() {
        let fails = &TrialVerdict::Fails(TrialFailure::Thresholds(vec![
            "http_req_failed rate<0.01".to_owned(),
        ]));
        let mut search = search(&[(6.25, &TrialVerdict::Holds)], None);
        let mut table = search_table::trial_lines(&search, Window::terminal(60, 24));
        let failed = trial(LoadPart::near(0.065, 1e-4), answers(4680.0, 20.0), fails.clone());
        search.trials.extend([failed.clone(), failed]);
        table.extend(search_table::trial_lines(&search, Window::terminal(60, 24)));
        insta::assert_snapshot!("trials", plain_text(&table));

        search.ending = Some(SearchEnding::Complete);
        let junit =
            report::junit::junit_file::render(&search.test_name, &[search_junit::suite(&search)])
                .unwrap();
        insta::assert_snapshot!(junit);
    }
}
