//! Chosen histories with their endings, and random ones. TMINUS_ROUNDS=5000 plays more of those, and TMINUS_SEED
//! chooses the first.

use std::assert_matches;
use std::collections::BTreeSet;
use std::env;
use std::time::Duration;

use chrono::TimeDelta;
use model::Status;
use protocol::{LatePolicy, RunnerName, exit};

use super::history::{EntrypointScript, Fault, History, Life, Scheduler};
use super::invariants::MAX_TAKE_OVER_DELAY;
use super::{Simulation, simulate};

const HEALTHY: Life = Life::HEALTHY;
const USUAL_ROUNDS: u64 = 300;

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn ready_at(second: u64) -> Life {
    Life { ready_at: seconds(second), ..HEALTHY }
}

fn with_fault(fault: Fault, second: u64) -> Life {
    Life { fault: Some((fault, seconds(second))), ..HEALTHY }
}

fn count_loads(simulation: &Simulation) -> usize {
    let agents = simulation.first_test().agents.iter();
    agents.filter(|agent| agent.load_began_at.is_some()).count()
}

#[test]
fn random_histories_keep_the_invariants() {
    play_random(
        History::random,
        &[0, exit::NO_PLAN, exit::ABORTED, exit::INCOMPLETE, exit::SIGKILLED],
    );
}

#[test]
fn random_histories_with_scripts_keep_the_invariants() {
    let codes = [
        0,
        1,
        exit::NO_PLAN,
        exit::ABORTED,
        exit::INCOMPLETE,
        exit::THRESHOLDS,
        exit::SIGKILLED,
    ];
    play_random(History::random_with_script, &codes);
}

/// `endings`: the exit codes that the histories must reach.
fn play_random(history: fn(u64) -> History, endings: &[u8]) {
    let number = |name| Some(env::var(name).ok()?.parse().unwrap());
    let first = number("TMINUS_SEED").unwrap_or(0);
    let rounds = number("TMINUS_ROUNDS").unwrap_or(USUAL_ROUNDS);
    let mut codes = BTreeSet::new();
    for seed in first..first + rounds {
        let simulation = simulate(&history(seed));
        codes.extend(simulation.endings.iter().map(|ending| ending.exit_code));
    }
    if rounds >= USUAL_ROUNDS {
        assert!(endings.iter().all(|code| codes.contains(code)), "only {codes:?}");
    }
}

/// What each `k6` has returned, as in `0 0, 99 99` for two tests in two pods.
fn returned_codes(simulation: &Simulation) -> String {
    let mut tests = Vec::new();
    for test in &simulation.cluster.tests {
        let returned = test.agents.iter().filter_map(|agent| agent.returned);
        tests.push(
            returned
                .map(|returned| returned.code.to_string())
                .collect::<Vec<_>>()
                .join(" "),
        );
    }
    tests.join(", ")
}

#[test]
fn a_script_learns_what_became_of_its_tests() {
    let long = Life { load_takes: seconds(100), ..HEALTHY };
    let one = |agents: [Life; 2]| History {
        script: Some(EntrypointScript::ONE_TEST),
        ..History::with_options("", &agents)
    };
    let three = EntrypointScript { tests: 3, pause: seconds(10), ..EntrypointScript::ONE_TEST };
    let suite = |script, other| History { script: Some(script), ..one([HEALTHY, other]) };
    let killed = || vec![Scheduler { begins_at: Duration::ZERO, killed_at: Some(seconds(20)) }];
    let evicted = with_fault(Fault::Evicted(6), 12);
    let cool_down = || suite(EntrypointScript { pause: seconds(130), ..three }, HEALTHY);
    let with = |options: &str, history| History { options: options.to_owned(), ..history };
    for (history, returned, exit_code) in [
        (one([HEALTHY, long]), "0 0", Some(0)),
        (one([evicted, long]), "0", Some(0)),
        (one([with_fault(Fault::Killed, 12), long]), "0", Some(exit::SIGKILLED)),
        (History { schedulers: killed(), ..one([HEALTHY, long]) }, "78 78", None),
        (
            History {
                schedulers: killed(),
                aborted_at: Some(seconds(21)),
                ..one([HEALTHY, long])
            },
            "76 76",
            None,
        ),
        (
            suite(EntrypointScript { failing_test: Some(2), ..three }, HEALTHY),
            "0 0, 99 99, 0 0",
            Some(99),
        ),
        (with("--tests 3", cool_down()), "0 0, 0 0, 0 0", Some(0)),
        (
            with("--tests 3 --max-wait 1m", cool_down()),
            "0 0, 77 77, 77 77",
            Some(exit::INCOMPLETE),
        ),
        (
            with("--tests 4", suite(three, HEALTHY)),
            "0 0, 0 0, 0 0",
            Some(exit::INCOMPLETE),
        ),
        (with("--tests 2", suite(three, HEALTHY)), "0 0, 0 0, 0 0", Some(0)),
        (
            History { aborted_at: Some(seconds(30)), ..with("--tests 3", cool_down()) },
            "0 0, 76 76, 76 76",
            Some(76),
        ),
        (suite(three, with_fault(Fault::Fails, 0)), "76 107, 0 0, 0 0", Some(107)),
        (suite(three, evicted), "0 0, 76, 76", Some(exit::NO_PLAN)),
        (
            History { replaces_pods: true, ..suite(three, evicted) },
            "0 0 74, 0 0, 0 0",
            Some(0),
        ),
        (
            History {
                replaces_pods: true,
                ..suite(three, with_fault(Fault::Evicted(30), 12))
            },
            "0 0 74, 0 74 0, 0 0",
            Some(0),
        ),
        (
            History { aborted_at: Some(seconds(15)), ..suite(three, HEALTHY) },
            "0 0, 76 76, 76 76",
            Some(76),
        ),
        (
            History { store_is_away: seconds(12)..seconds(200), ..suite(three, HEALTHY) },
            "0 0, 0 0, 0 0",
            Some(0),
        ),
    ] {
        let simulation = simulate(&history);
        let ending = simulation.endings.first().map(|ending| ending.exit_code);
        assert_eq!((&*returned_codes(&simulation), ending), (returned, exit_code), "{history:?}");
    }
}

/// The first runner's samples miss a threshold. If the second is evicted, it starts beside its replacement.
#[test]
fn only_a_test_with_a_runner_to_spare_passes_without_a_report() {
    use Fault::{CutOff, Evicted, Fails, LosesResult};
    let evicted = with_fault(Evicted(30), 12);
    for (first, second, returned, exit_code, has_warning) in [
        (HEALTHY, evicted, "99 99 99 99", exit::THRESHOLDS, false),
        (with_fault(LosesResult, 12), evicted, "99 99 99 99", exit::THRESHOLDS, false),
        (with_fault(Fails, 12), evicted, "107 0 0 0", 0, false),
        (with_fault(Fails, 12), HEALTHY, "107 78 78", exit::INCOMPLETE, false),
        (with_fault(CutOff, 12), evicted, "78 0 0", 0, true),
        (with_fault(CutOff, 12), HEALTHY, "78 78 78", exit::INCOMPLETE, false),
    ] {
        let history = History {
            script: Some(EntrypointScript { failing_test: Some(1), ..EntrypointScript::ONE_TEST }),
            replaces_pods: true,
            ..History::with_options("--lead 25s --on-lost continue", &[first, second, HEALTHY])
        };
        let simulation = simulate(&history);
        let ending = &simulation.endings[0];
        let seen = (&*returned_codes(&simulation), ending.exit_code, ending.has_warning);
        assert_eq!(seen, (returned, exit_code, has_warning), "{history:?}");
    }
}

/// The runners have answered the first scheduler, so the second learns their clocks one by one, from their renewals.
#[test]
fn the_first_clock_that_a_scheduler_hears_does_not_outvote_the_others() {
    for seconds_ahead in [-3600, -8, 8] {
        let wrong = Life { clock_ahead: TimeDelta::seconds(seconds_ahead), ..ready_at(1) };
        let agents = [wrong, ready_at(4), ready_at(5), ready_at(6)];
        let history = History {
            schedulers: vec![
                Scheduler { begins_at: Duration::ZERO, killed_at: Some(seconds(2)) },
                Scheduler { begins_at: seconds(7), killed_at: None },
            ],
            ..History::with_options("--min-runners 3 --wait-for-others 3s", &agents)
        };
        let simulation = simulate(&history);
        let plan = simulation.first_test().published.plan.as_ref().unwrap();
        assert_eq!(plan.wrong_clocks, [RunnerName::from("runner-0")], "{seconds_ahead}");
        assert_eq!(count_loads(&simulation), 3, "{seconds_ahead}");
    }
}

#[test]
fn each_wait_ends_when_it_should() {
    use Fault::{Killed, LosesResult, Restarted, Silent};
    let long = Life { load_takes: seconds(100), ..HEALTHY };
    // What happens beside a healthy runner, the exit code, how many make load, and in which second tminus ends. Without
    // a delay, the load lasts from the 6th second to the 10th.
    for (options, other, code, loads, ends_in) in [
        ("", HEALTHY, 0, 2, 10..=11),
        ("--lead 20s", HEALTHY, 0, 2, 25..=26),
        ("", ready_at(100), 0, 2, 109..=110),
        ("--max-wait 60s", ready_at(100), exit::NO_PLAN, 0, 60..=60),
        ("--min-runners 1", ready_at(30), 0, 2, 39..=40),
        ("--min-runners 1", ready_at(100), exit::INCOMPLETE, 1, 40..=43),
        ("--min-runners 1 --max-wait 9s", ready_at(100), exit::INCOMPLETE, 1, 18..=21),
        ("", with_fault(Killed, 0), exit::NO_PLAN, 0, 2..=2),
        ("", with_fault(Killed, 8), exit::SIGKILLED, 2, 12..=13),
        ("", with_fault(Silent, 1), exit::NO_PLAN, 0, 32..=33),
        ("", with_fault(Silent, 8), exit::INCOMPLETE, 2, 38..=39),
        ("", with_fault(Restarted, 2), 0, 2, 10..=11),
        ("", with_fault(Restarted, 8), exit::INCOMPLETE, 2, 10..=11),
        ("", with_fault(LosesResult, 0), exit::INCOMPLETE, 2, 10..=11),
        ("", long, 0, 2, 106..=107),
    ] {
        let simulation = simulate(&History::with_options(options, &[HEALTHY, other]));
        let ending = &simulation.endings[0];
        let case = format!("{options} {other:?}");
        assert_eq!((ending.exit_code, count_loads(&simulation)), (code, loads), "{case}");
        assert!(ends_in.contains(&ending.at.as_secs()), "{case}: {:?}", ending.at);
    }
}

#[test]
fn a_quorum_may_finish_setup_after_max_wait() {
    let setup = |takes| Life { has_setup: true, setup_takes: seconds(takes), ..HEALTHY };
    let absent = ready_at(500);
    let failing = Life { fault: Some((Fault::Fails, seconds(25))), ..setup(30) };
    // The exit code, how many make load, and in which second tminus ends.
    for (agents, code, loads, ends_in) in [
        ([setup(1), setup(1), absent], exit::INCOMPLETE, 2, 30..=34),
        ([setup(1), setup(59), absent], exit::INCOMPLETE, 2, 88..=92),
        ([setup(30), setup(30), setup(32)], 0, 3, 40..=42),
        ([setup(1), setup(1), setup(150)], exit::INCOMPLETE, 2, 29..=33),
        ([setup(1), setup(150), absent], exit::NO_PLAN, 0, 85..=86),
        ([setup(1), failing, absent], exit::NO_PLAN, 0, 25..=26),
        ([setup(1), absent, absent], exit::NO_PLAN, 0, 20..=20),
    ] {
        let simulation =
            simulate(&History::with_options("--min-runners 2 --max-wait 20s", &agents));
        let ending = &simulation.endings[0];
        assert_eq!((ending.exit_code, count_loads(&simulation)), (code, loads), "{agents:?}");
        assert!(ends_in.contains(&ending.at.as_secs()), "{agents:?}: {:?}", ending.at);
    }
}

#[test]
fn a_late_runner_makes_load_only_if_it_may_join() {
    let long = Life { load_takes: seconds(30), ..HEALTHY };
    for (late, is_warm_up, policy, loads) in [
        ("", false, LatePolicy::Refuse, 1),
        ("", true, LatePolicy::Skip, 1),
        ("--late refuse", true, LatePolicy::Refuse, 1),
        ("--late skip", false, LatePolicy::Skip, 1),
        ("--late join", false, LatePolicy::Join, 2),
    ] {
        let options = format!("--min-runners 1 --wait-for-others 0s {late}");
        let history =
            History { is_warm_up, ..History::with_options(&options, &[long, ready_at(15)]) };
        let simulation = simulate(&history);
        let plan = simulation.first_test().published.plan.as_ref();
        assert_eq!(plan.map(|plan| plan.late), Some(policy), "{late} {is_warm_up}");
        assert_eq!(count_loads(&simulation), loads, "{late} {is_warm_up}");
        assert_eq!(simulation.endings[0].exit_code, exit::INCOMPLETE, "{late} {is_warm_up}");
    }
}

#[test]
fn a_runner_with_a_wrong_clock_is_named_in_the_plan_and_makes_no_load() {
    for seconds_ahead in [-3600, -3, 3, 3600] {
        let wrong = Life { clock_ahead: TimeDelta::seconds(seconds_ahead), ..HEALTHY };
        let options = "--min-runners 2 --wait-for-others 2s --late join";
        let simulation = simulate(&History::with_options(options, &[wrong, HEALTHY, HEALTHY]));
        let plan = simulation.first_test().published.plan.as_ref();
        let plan = plan.expect("two runners are enough");
        assert_eq!(plan.wrong_clocks, [RunnerName::new("runner-0")], "{seconds_ahead}");
        assert_eq!((plan.runners, count_loads(&simulation)), (2, 2), "{seconds_ahead}");
        assert_eq!(simulation.endings[0].exit_code, exit::INCOMPLETE, "{seconds_ahead}");

        let simulation = simulate(&History::with_options("", &[wrong, HEALTHY, HEALTHY]));
        assert_eq!(simulation.first_test().published.plan, None, "{seconds_ahead}");
        assert_eq!(simulation.endings[0].exit_code, exit::NO_PLAN, "{seconds_ahead}");
    }
}

#[test]
fn a_lost_runner_ends_the_others_only_if_the_user_wants_that() {
    let long = Life { load_takes: seconds(60), ..HEALTHY };
    for fault in [Fault::Killed, Fault::Silent] {
        for (options, goes_on) in [("", true), ("--on-lost abort", false)] {
            let simulation =
                simulate(&History::with_options(options, &[long, with_fault(fault, 8)]));
            let other = &simulation.first_test().agents[0];
            assert_eq!(other.has_made_whole_load, goes_on, "{fault:?} {options}");
        }
    }
}

#[test]
fn no_runner_is_lost_while_the_store_is_away() {
    // It goes away before the runners are ready, before the start time, or during the load.
    for (from, until, code) in [(0, 100, 0), (3, 100, 0), (8, 100, 0), (8, 5000, exit::NO_ACCESS)] {
        let store_is_away = seconds(from)..seconds(until);
        let simulation =
            simulate(&History { store_is_away, ..History::with_options("", &[HEALTHY; 2]) });
        assert_eq!(simulation.endings[0].exit_code, code, "{from} to {until}");
    }
}

#[test]
fn a_second_scheduler_can_replace_the_first_at_any_time() {
    let with_setup = Life { has_setup: true, ..HEALTHY };
    for tenths in (0..60).step_by(3) {
        let killed_at = Duration::from_millis(100 * tenths);
        let schedulers = vec![
            Scheduler { begins_at: Duration::ZERO, killed_at: Some(killed_at) },
            Scheduler { begins_at: killed_at + seconds(1), killed_at: None },
        ];
        let history =
            History { schedulers, ..History::with_options("--lead 1s", &[with_setup; 2]) };
        let simulation = simulate(&history);
        assert_eq!(simulation.endings.len(), 1, "{killed_at:?}");
        assert_eq!(simulation.endings[0].exit_code, 0, "{killed_at:?}");
    }
}

#[test]
fn a_second_scheduler_ends_if_all_runners_are_silent_since_before() {
    let schedulers = vec![
        Scheduler { begins_at: Duration::ZERO, killed_at: Some(seconds(8)) },
        Scheduler { begins_at: seconds(20), killed_at: None },
    ];
    let history = History {
        schedulers,
        ..History::with_options("", &[with_fault(Fault::Silent, 8); 2])
    };
    let ending = &simulate(&history).endings[0];
    assert_eq!(ending.exit_code, exit::INCOMPLETE);
    for runner in &ending.tests[0].runners {
        assert_matches!(runner.status, Status::Lost(_), "{:?}", runner.status);
    }
    assert!((50..55).contains(&ending.at.as_secs()), "{:?}", ending.at);
}

#[test]
fn a_report_that_an_outage_held_up_does_not_shorten_the_lead() {
    let ready = Life { ready_at: Duration::from_millis(1205), ..HEALTHY };
    for until in [2317, 4000, 9000] {
        // The invariants check the lead.
        let simulation = simulate(&History {
            latency: Duration::from_millis(410),
            store_is_away: Duration::from_millis(1336)..Duration::from_millis(until),
            ..History::with_options(
                "--min-runners 1 --wait-for-others 3s --lead 1s",
                &[ready_at(100), ready],
            )
        });
        assert_eq!(count_loads(&simulation), 1, "{until}");
    }
}

#[test]
fn a_failed_runner_ends_the_others_only_if_the_user_wants_that() {
    let long = Life { load_takes: seconds(60), ..HEALTHY };
    for (options, goes_on) in
        [("", true), ("--on-failure continue", true), ("--on-failure abort", false)]
    {
        let simulation =
            simulate(&History::with_options(options, &[long, with_fault(Fault::Fails, 8)]));
        assert_eq!(simulation.first_test().agents[0].has_made_whole_load, goes_on, "{options}");
    }
}

#[test]
fn the_plan_has_the_longest_load_of_any_runner() {
    let long = Life { load_takes: seconds(60), ..HEALTHY };
    let simulation = simulate(&History::with_options("", &[HEALTHY, long, HEALTHY]));
    let plan = simulation.first_test().published.plan.as_ref().unwrap();
    assert_eq!(plan.longest_load, Some(long.load_takes));
}

#[test]
fn an_evicted_pod_that_starts_with_its_replacement_is_extra_load() {
    let simulation = simulate(&History {
        script: Some(EntrypointScript::ONE_TEST),
        replaces_pods: true,
        ..History::with_options("--lead 25s", &[HEALTHY, with_fault(Fault::Evicted(30), 5)])
    });
    assert_eq!(count_loads(&simulation), 3);
    assert!(simulation.endings[0].tests[0].warns_of_extra_load);
}

#[test]
fn a_runner_that_is_cut_off_with_the_start_time_counts_towards_extra_load() {
    let agents = [HEALTHY, with_fault(Fault::Evicted(30), 5), with_fault(Fault::CutOff, 12)];
    let simulation = simulate(&History {
        script: Some(EntrypointScript::ONE_TEST),
        replaces_pods: true,
        ..History::with_options("--lead 25s", &agents)
    });
    assert_eq!(count_loads(&simulation), 4);
    assert!(simulation.endings[0].tests[0].warns_of_extra_load);
}

#[test]
fn a_container_that_may_run_another_test_is_awaited_until_max_wait() {
    // The exit code, how many tests tminus sees, and in which minute it ends.
    for (options, tests, pause, expected) in [
        ("", 2, 200, (0, 2, 7)),
        ("--max-wait 5m", 1, 3000, (exit::INCOMPLETE, 1, 5)),
        ("--max-wait 5m", 2, 400, (exit::INCOMPLETE, 1, 5)),
        ("--tests 1", 1, 3000, (0, 1, 2)),
        ("--max-wait 30s", 1, 100, (0, 1, 1)),
        ("--max-wait 30s --tests 2", 2, 70, (0, 2, 2)),
        ("--max-wait 30s", 1, 3000, (exit::INCOMPLETE, 1, 2)),
    ] {
        let script =
            EntrypointScript { tests, pause: seconds(pause), ..EntrypointScript::ONE_TEST };
        let history =
            History { script: Some(script), ..History::with_options(options, &[HEALTHY; 2]) };
        let ending = &simulate(&history).endings[0];
        let minute = ending.at.as_secs() / 60;
        assert_eq!((ending.exit_code, ending.tests.len(), minute), expected, "{options} {pause}");
    }
}

#[test]
fn a_script_that_got_no_verdict_fails_the_run_that_takes_over() {
    for (begins_at, code) in [(30, 0), (100, exit::INCOMPLETE)] {
        let schedulers = vec![
            Scheduler { begins_at: Duration::ZERO, killed_at: Some(seconds(8)) },
            Scheduler { begins_at: seconds(begins_at), killed_at: None },
        ];
        let script = EntrypointScript { ends_at_failure: true, ..EntrypointScript::ONE_TEST };
        let history = History {
            schedulers,
            script: Some(script),
            ..History::with_options("", &[HEALTHY; 2])
        };
        assert_eq!(simulate(&history).endings[0].exit_code, code, "{begins_at}");
    }
}

/// The first runner waits for the verdict from the 10th second on, so a scheduler can be killed just before a heartbeat.
#[test]
fn a_script_gets_its_verdict_from_a_scheduler_that_takes_over_within_a_minute() {
    let long = Life { load_takes: seconds(120), ..HEALTHY };
    let script = EntrypointScript { ends_at_failure: true, ..EntrypointScript::ONE_TEST };
    for killed_at in (8..45).map(seconds) {
        let schedulers = vec![
            Scheduler { begins_at: Duration::ZERO, killed_at: Some(killed_at) },
            Scheduler { begins_at: killed_at + MAX_TAKE_OVER_DELAY, killed_at: None },
        ];
        let simulation = simulate(&History {
            schedulers,
            script: Some(script),
            latency: Duration::from_millis(410),
            ..History::with_options("", &[HEALTHY, long])
        });
        assert_eq!(returned_codes(&simulation), "0 0", "{killed_at:?}");
    }
}
