//! Warns before the start if all runners would pick the same accounts or rows, where one k6 would pick each once.

use model::Outcome;
use protocol::RepeatedNumber;

/// One line for each script that has several runners, and picks data by a number such as `__VU`.
pub fn warnings(outcome: &Outcome) -> Vec<String> {
    let mut warnings = Vec::new();
    for script in outcome.script_names() {
        let of_script = outcome
            .runners
            .iter()
            .filter(|runner| runner.script.as_deref() == script);
        let mut numbers =
            of_script.filter_map(|runner| runner.report.as_ref()?.script.repeated_number);
        if outcome.wanted_for(script) > 1
            && let Some(number) = numbers.next()
        {
            warnings.push(warning(script.unwrap_or("the script"), number));
        }
    }
    warnings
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
