//! Warns before the start if `--split` gives the runners unequal parts, and that does harm.

use model::StageOutcome;
use program::units::counted;
use protocol::RepeatedNumber;
use protocol::measurements::{ScenarioVus, UnevenSplit, VuShare};

/// The lines for all scripts.
pub fn warnings(outcome: &StageOutcome) -> Vec<String> {
    let mut warnings = Vec::new();
    for script in outcome.script_names() {
        let mut of_script = outcome
            .runners
            .iter()
            .filter(|runner| runner.script.as_deref() == script);
        if let Some(split) =
            of_script.find_map(|runner| runner.report.as_ref()?.script.uneven_split.as_ref())
        {
            let script = script.unwrap_or("the script");
            warnings.extend(warning_of_shares(script, split));
            warnings.extend(warning_of_dropped_iterations(script, split));
        }
    }
    warnings
}

fn warning_of_shares(script: &str, split: &UnevenSplit) -> Option<String> {
    let ScenarioVus { name, vus } = split.undivided.as_ref()?;
    let runners = split.runners;
    let texts: Vec<_> = split.shares.iter().map(share_text).collect();
    let shares = texts.join(", ");
    let gaps = split.number_with_gaps.map_or_default(gaps_text);
    let dividing_vus = vus.next_multiple_of(runners);
    Some(format!(
        "--split divides each scenario of {script} by itself: {shares}.{gaps} Give each scenario a multiple of \
         {runners} VUs, such as {dividing_vus} instead of {vus} in \"{name}\""
    ))
}

/// `1 runner gets 8 VUs`, or `3 runners get no VUs`.
fn share_text(share: &VuShare) -> String {
    let runners = counted(share.runners as usize, "runner");
    let get = if share.runners == 1 { "gets" } else { "get" };
    match share.vus {
        0 => format!("{runners} {get} no VUs"),
        vus => format!("{runners} {get} {}", counted(vus as usize, "VU")),
    }
}

fn gaps_text(number: RepeatedNumber) -> String {
    let with_index = if number.is_unique_with_split() { "" } else { " with TMINUS_INDEX" };
    format!(
        " So {}{with_index} skips numbers, and the rows that they would pick.",
        number.name()
    )
}

fn warning_of_dropped_iterations(script: &str, split: &UnevenSplit) -> Option<String> {
    let ScenarioVus { name, vus } = split.too_few_pre_allocated.as_ref()?;
    let runners = split.runners;
    Some(format!(
        "with --split, only {vus} of {runners} runners start the scenario \"{name}\" of {script} with a VU, and the \
         others drop iterations: raise preAllocatedVUs to {runners}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_says_who_gets_what_and_what_would_divide() {
        let split = UnevenSplit {
            runners: 3,
            shares: vec![VuShare { runners: 2, vus: 2 }, VuShare { runners: 1, vus: 1 }],
            undivided: Some(ScenarioVus { name: "all".to_owned(), vus: 5 }),
            number_with_gaps: Some(RepeatedNumber::IterationInTest),
            too_few_pre_allocated: None,
        };
        let expected = "--split divides each scenario of shop by itself: 2 runners get 2 VUs, 1 runner gets 1 VU. So \
            iterationInTest skips numbers, and the rows that they would pick. Give each scenario a multiple of 3 VUs, \
            such as 6 instead of 5 in \"all\"";
        assert_eq!(warning_of_shares("shop", &split).as_deref(), Some(expected));
        assert_eq!(warning_of_dropped_iterations("shop", &split), None);
    }
}
