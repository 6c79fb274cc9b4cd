//! Warns before the start if all runners would pick the same accounts or rows, where one k6 would pick each once.

use model::StageOutcome;
use protocol::RepeatedNumber;

/// One line for each script that has several runners, and picks data by a number such as `__VU`.
pub fn warnings(outcome: &StageOutcome) -> Vec<String> {
    outcome
        .script_names()
        .into_iter()
        .filter(|script| outcome.wanted_for(*script) > 1)
        .filter_map(|script| {
            let number = repeated_number(outcome, script)?;
            Some(warning(script.unwrap_or("the script"), number))
        })
        .collect()
}

fn repeated_number(outcome: &StageOutcome, script: Option<&str>) -> Option<RepeatedNumber> {
    outcome
        .runners
        .iter()
        .filter(|runner| runner.script.as_deref() == script)
        .find_map(|runner| runner.report.as_ref()?.script.repeated_number)
}

fn warning(script: &str, number: RepeatedNumber) -> String {
    let name = number.name();
    let advice = match number {
        RepeatedNumber::Vu | RepeatedNumber::IdInInstance => {
            "write exec.vu.idInTest, which is unique with --split"
        }
        RepeatedNumber::IterationInInstance => {
            "write exec.scenario.iterationInTest, which is unique with --split"
        }
        RepeatedNumber::IdInTest | RepeatedNumber::IterationInTest => "use --split",
    };
    format!(
        "{script} reads {name}, which has the same values in each runner. If it picks accounts or rows, {advice}, or \
         combine it with __ENV.TMINUS_INDEX"
    )
}
