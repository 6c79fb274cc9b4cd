//! Puts each finding into words.

use program::units::counted;
use protocol::{RunnerName, Stop};
use results::{DroppedIterations, Finding, RunnerFinding, Summary, Unexcused};

use crate::wording::common::phrases::{options_not_applied_text, with_name};
use crate::wording::common::request_names::public_name;
use crate::wording::common::test_names::TestNames;
use crate::wording::comparing::comparison_line;
use crate::wording::judging::obstacle_text::{not_evaluated_text, target_note_text};
use crate::wording::judging::warnings::exceptions_text;
use crate::wording::load::totals_text::{ADVICE_ON_DROPS, no_totals_text};
use crate::wording::runners::clock_text::{
    advice_on_clocks, corrected_clocks_text, uncompared_clocks_text,
};
use crate::wording::runners::runner_text::line_of_finding;

pub(crate) const ALREADY_DELIVERED: &str = "an earlier command has already delivered this old result, so no test ran. \
    Delete the Job and create it again, or with --store use a new --run";

/// The line of one finding, with all runners of which the same can be said. None if it has no line.
///
/// `known_code`: an exit code that the line need not repeat.
pub fn line_of(summary: &Summary, finding: &Finding, known_code: Option<u8>) -> Option<String> {
    let names = TestNames::for_stage(summary);
    match finding {
        Finding::Runner(_, of_runner) => {
            let all = about_runners(summary.findings.iter());
            let line = line_of_finding(of_runner, all, &summary.runners, known_code)?;
            Some(names.in_quote(&line))
        }
        _ => line(summary, finding, summary.shows_stage, &names),
    }
}

/// The same for a finding about runners, without their nodes. None for any other.
pub(super) fn line_without_nodes(
    summary: &Summary,
    finding: &Finding,
    known_code: Option<u8>,
) -> Option<String> {
    let Finding::Runner(_, of_runner) = finding else {
        return None;
    };
    let line = line_of_finding(of_runner, about_runners(summary.findings.iter()), &[], known_code)?;
    Some(TestNames::for_stage(summary).in_quote(&line))
}

pub(super) fn about_runners<'a>(
    findings: impl Iterator<Item = &'a Finding>,
) -> impl Iterator<Item = (&'a RunnerName, &'a RunnerFinding)> {
    findings.filter_map(|finding| match finding {
        Finding::Runner(runner, finding) => Some((runner, finding)),
        _ => None,
    })
}

/// `names_stage`: false for `tminus local`, which does not name its main test.
pub(super) fn line(
    summary: &Summary,
    finding: &Finding,
    names_stage: bool,
    names: &TestNames,
) -> Option<String> {
    let stage = if names_stage { &summary.stage_label } else { "the test" };
    Some(match finding {
        Finding::NotStarted { failed_stage } => {
            format!("{stage} did not start: stage {failed_stage} failed")
        }
        // Once there is a start time, the test may have started.
        Finding::StageFailed(problem) if problem.had_start_time => {
            with_name(names_stage.then_some(stage), problem.error.clone())
        }
        Finding::StageFailed(problem) => format!("{stage} did not start: {}", problem.error),
        Finding::Progress(text) | Finding::NotSaved(text) => text.clone(),
        Finding::LostFiles(_) => "a runner sends back at most 20 files, of 4 MiB in all, if they compress to 180 kB, and needs one Lease \
             for that. Write others to a persistent volume (--pod): see docs/kubernetes.md".to_owned(),
        Finding::AlreadyDelivered => ALREADY_DELIVERED.to_owned(),
        Finding::TargetNotObserved(note) => target_note_text(note),
        Finding::NeverAppeared { runners } => {
            format!("{} never appeared", counted(*runners, "runner"))
        }
        Finding::TooManyRunners(_) => {
            "the target got more load than planned. If a Job replaced a pod that was still \
             running, give it `podReplacementPolicy: Failed`"
                .to_owned()
        }
        Finding::SetupFailedInSome { runners } => format!(
            "each runner runs setup(), and it failed in only {runners} of them. If it must not be repeated: --setup once"
        ),
        Finding::SetupAfterStart => "k6 runs setup() after the start time, so each runner's load begins only after its setup()".to_owned(),
        Finding::AbortedBeforeLoad => "abortOnFail ended the test before its load, because a paused k6 has only the samples of setup(), \
             and no active VUs: give the threshold a delayAbortEval".to_owned(),
        Finding::AbortedFor(cause) => format!("aborted: {cause}"),
        Finding::ClocksCorrected(clocks) => corrected_clocks_text(clocks),
        Finding::ClocksUncompared { runners, why } => uncompared_clocks_text(*runners, *why),
        Finding::ClocksApart(_) => advice_on_clocks(summary),
        Finding::AtLimit(excused) => line(summary, excused, names_stage, names)?,
        Finding::NotAtLimit { threshold, why } => format!("--pass-at-limit does not excuse {}, because {}", names.threshold(threshold), unexcused_text(why)),
        Finding::Stopped(stop) => {
            Stop { threshold: names.threshold(&stop.threshold), ..*stop }.to_string()
        }
        Finding::AbortedByOneRunner(threshold) => format!(
            "{} holds over all runners, but abortOnFail judges each runner alone. --stop-if-missed judges the requests \
             of all runners together",
            names.threshold(&threshold.name())
        ),
        Finding::DecidedBySum(threshold) => format!(
            "{} {} only because tminus adds up a Counter over all runners. Move it from the script to --threshold, \
             with a limit for all runners together",
            names.threshold(&threshold.name()),
            if threshold.has_failed() { "fails" } else { "holds" }
        ),
        Finding::MissedBySum { threshold, .. } => {
            format!("{} is missed by the sum of the runners, which share one load", names.threshold(threshold))
        }
        Finding::ScriptWithoutPlan(script) => {
            format!("--min-load does not apply to {script}, which plans no number of iterations")
        }
        Finding::NotEvaluated(demand, obstacle) => not_evaluated_text(demand, obstacle, names),
        Finding::NeedsWait(option) => {
            format!("{option} was not evaluated, because it needs --wait")
        }
        Finding::OptionsNotApplied { options, .. } => {
            format!("{stage}: {}", options_not_applied_text(options))
        }
        Finding::Comparison(finding) => comparison_line(finding, names)?,
        Finding::LoadIncomplete(part) => {
            let load = part.iterations;
            let text = format!("ran {} of {} planned iterations", load.made, load.planned);
            with_name(part.name.as_deref(), text + &dropped_text(part.dropped))
        }
        Finding::Stuck(count) => format!(
            "k6 interrupted {} that had waited far longer than usual, for a response or in sleep(): unanswered \
             requests are in no metric",
            counted(*count as usize, "iteration")
        ),
        Finding::UnlistedStatus(status) => format!(
            "status {status} counts as a failure: if the script expects it, add it to http.expectedStatuses()"
        ),
        Finding::PartialRows(count) => format!(
            "{} of requests and groups may be incomplete: a runner keeps 100 names, and adds up the rest as \"others\"",
            counted(*count, "row")
        ),
        Finding::UnreadableLogs { runners } => format!(
            "{} could not count exceptions and errors: that needs k6's --log-output stderr or stdout, and a \
             --log-format other than raw",
            counted(*runners, "runner")
        ),
        Finding::UnreachableLocalhost(address) => format!(
            "all requests to {address} failed: in a cluster, that is the runner's own pod. Set the target's address in \
             the script, or with -e if the script reads it from a variable"
        ),
        Finding::IdleScenarios(scenarios) => {
            format!("the warm-up was too light or too short to run {}", scenarios.join(", "))
        }
        Finding::SkippedScenarios(scenarios) => format!(
            "no iteration of {} was judged: start such a scenario after --skip-first, or put `warm` in its name",
            scenarios.join(", ")
        ),
        Finding::MixedTypes(metric) => {
            format!("{metric} is not added up, because its type differs between the scripts")
        }
        Finding::ManyDropped { .. } if !summary.verdict().has_failed() => ADVICE_ON_DROPS.to_owned(),
        Finding::FewExceptions { count, are_all_counted } => exceptions_text(summary, *count, *are_all_counted),
        Finding::NoTotals(runners, cause) => no_totals_text(runners, *cause),
        // `runner_lines` groups these.
        Finding::Runner(..) => return None,
        // The verdict and the tables show these.
        Finding::EarlierStage(_)
        | Finding::OldResult(_)
        | Finding::IgnoredThreshold(_)
        | Finding::ThresholdFailed(_)
        | Finding::MissedAfterPeak(_)
        | Finding::NoSamples(_)
        | Finding::LoadTooSmall(_)
        | Finding::ManyDropped { .. }
        | Finding::ManyFailed(_)
        | Finding::NothingFinished
        | Finding::Stalled(_)
        | Finding::Exceptions { .. }
        | Finding::Event(_)
        | Finding::TargetDisrupted => return None,
    })
}

fn unexcused_text(why: &Unexcused) -> String {
    let text = match why {
        Unexcused::NeverWorked(request) => {
            return format!("{} missed it at every load at which it ran", public_name(request));
        }
        Unexcused::Counter => "a Counter does not show at what load it failed: use a Rate",
        Unexcused::UnknownLoad => "it is unknown at what load it failed",
        Unexcused::NoLimit => {
            "the test has found no limit: a load must hold, and a higher one fail"
        }
        Unexcused::NoSamplesInOverload => {
            "it has no samples above the load that held, up to the peak"
        }
        Unexcused::MissedElsewhere => "it held from the overload to the end of the load",
        Unexcused::StoppedElsewhere => "no step missed it above the load that held",
    };
    text.to_owned()
}

/// A clause for each reason.
fn dropped_text(dropped: DroppedIterations) -> String {
    let mut text = String::new();
    for (count, reason) in [
        (
            dropped.without_free_vu,
            "because no VU was free: unless the target is slow, raise maxVUs in the script",
        ),
        (
            dropped.while_adding_vus,
            "while it added VUs: raise preAllocatedVUs in the script",
        ),
        (dropped.out_of_time, "when maxDuration or an abort ended their scenario"),
    ] {
        if count > 0 {
            text += &format!("; k6 dropped {count} {reason}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use chrono::TimeDelta;
    use model::{Error, Status};
    use protocol::exit;
    use results::{Verdict, fixtures};
    use serde_json::json;

    use crate::wording::judging::finding_lists::{notes, problems};

    #[test]
    fn a_runner_that_did_not_start_is_shown_with_the_reason() {
        let too_late = "too late for the start time, so it did not run the test (--late skip)";
        let ready = fixtures::with_status("a", Status::Ready);
        let why_ready = "it was ready, but never received the start time";
        let succeeded = 0;
        for (runner, why) in [
            (fixtures::not_started("a", succeeded, too_late), too_late),
            (fixtures::not_started("a", exit::LATE, "too late"), "exit code 74: too late"),
            (ready, why_ready),
        ] {
            let mut outcome = fixtures::outcome(vec![runner]);
            let summary = fixtures::summary(&outcome);
            assert_eq!(problems(&summary), [format!("a: did not start: {why}")]);
            assert!(summary.runners[0].has_problem);

            // If enough others started, Kubernetes replaced this one.
            outcome.wanted = 0;
            assert!(fixtures::summary(&outcome).findings.is_empty());
        }
    }

    #[test]
    fn a_ready_runner_is_no_problem_if_the_others_have_prevented_the_start() {
        let ready = fixtures::with_status("a", Status::Ready);
        let failed = fixtures::not_started("b", 107, "no such file");
        let mut outcome = fixtures::outcome(vec![ready, failed]);
        outcome.plan = None;
        outcome.error = Some(Error::Impossible);
        let summary = fixtures::summary(&outcome);
        assert_eq!(problems(&summary), ["b: did not start: exit code 107: no such file"]);
        assert!(!summary.runners[0].has_problem && summary.runners[1].has_problem);
    }

    #[test]
    fn a_runner_that_came_back_is_named_with_its_node_and_the_time() {
        let at = |second| fixtures::start_at() + TimeDelta::seconds(second);
        let mut runner = fixtures::finished("a", 0, json!({}));
        runner.node = Some("n2".to_owned());
        runner.absences = vec![at(-90)..at(-50), at(-3)..at(40), at(70)..at(115)];
        let summary = fixtures::summary(&fixtures::outcome(vec![runner]));
        let [note] = &notes(&summary)[..] else {
            panic!("{:?}", summary.findings);
        };
        let expected = "a on n2: did not report from 0:00 to 0:40 and from 1:10 to 1:55,";
        assert!(note.starts_with(expected), "{note}");
        assert_eq!(summary.verdict(), Verdict::Doubtful);
    }
}
