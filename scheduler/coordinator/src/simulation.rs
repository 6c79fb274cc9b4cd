//! Runs the coordinator in simulated time, with models of the pods, their agents and the store.
//!
//! A [`History`] says what happens to a stage. [`simulate`] plays it, and `invariants` checks what must be true of any.

mod history;
mod history_tests;
mod invariants;
mod modelled_agent;
mod modelled_cluster;
mod modelled_pod;
mod modelled_test;
mod script_invariants;

use std::future::pending;
use std::time::Duration;

use clap::Parser;
use futures_util::future::join_all;
use model::{RunnerState, Stage};
use program::Signals;
use protocol::StartPlan;
use results::command::{JudgedTest, SuiteEnd, judge_suite};
use results::{Finding, Verdict};
use tokio::runtime;
use tokio::time::{sleep, sleep_until, timeout};

use crate::{Quorum, Run, RunSettings, StageOptions, StageRun, StageStart, machine_now};
use history::{History, Scheduler};
use modelled_cluster::{Cluster, Connection};
use modelled_test::Test;

/// Longer than any wait of the coordinator.
const MAX_HISTORY: Duration = Duration::from_mins(30);

#[derive(Parser)]
#[command(args_override_self = true)]
struct Options {
    #[command(flatten)]
    stage: StageOptions,
}

/// What has happened in a history.
struct Simulation {
    cluster: Cluster,
    /// Of the schedulers that were not killed before their end.
    endings: Vec<SchedulerEnd>,
}

impl Simulation {
    fn first_test(&self) -> &Test {
        &self.cluster.tests[0]
    }
}

/// A test as a scheduler has seen it.
struct SeenTest {
    plan: Option<StartPlan>,
    runners: Vec<RunnerState>,
    verdict: Verdict,
    warns_of_extra_load: bool,
}

/// How a scheduler ended.
struct SchedulerEnd {
    tests: Vec<SeenTest>,
    /// Since the history's beginning.
    at: Duration,
    exit_code: u8,
    has_warning: bool,
    has_given_up_on_container: bool,
    /// Whether the scripts had been told by then that all of `tests` passed.
    were_told_passed: bool,
}

/// Panics if the history breaks an invariant.
fn simulate(history: &History) -> Simulation {
    // This machine's clock must begin before any simulated time does.
    machine_now();
    let runtime = runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build()
        .unwrap();
    let simulation = runtime.block_on(play(history));
    let checked =
        invariants::check(history, &simulation).and(script_invariants::check(history, &simulation));
    if let Err(broken) = checked {
        panic!("{broken}: {history:?}");
    }
    simulation
}

async fn play(history: &History) -> Simulation {
    let connection = Connection::to_new_cluster(history);
    let schedulers = history.schedulers.iter();
    let runs = schedulers.map(|scheduler| run_scheduler(history, scheduler, connection.clone()));
    let Ok(endings) = timeout(MAX_HISTORY, join_all(runs)).await else {
        panic!("a wait does not end: {history:?}");
    };
    while !connection.cluster().have_scripts_ended() && connection.began.elapsed() < 2 * MAX_HISTORY
    {
        sleep(Duration::from_secs(1)).await;
    }
    let endings = endings.into_iter().flatten().collect();
    Simulation { cluster: connection.cluster().clone(), endings }
}

/// None if it is killed.
async fn run_scheduler(
    history: &History,
    scheduler: &Scheduler,
    connection: Connection,
) -> Option<SchedulerEnd> {
    let began = connection.began;
    sleep_until(began + scheduler.begins_at).await;
    // A real backend begins by reading all reports.
    connection.wait_for_store().await;
    let options = history.stage_options();
    let quorum = Quorum::new(&options, history.wanted).unwrap();
    let mut run = Run::new(connection, RunSettings::new(options, quorum), Signals::listen());
    let killing = async {
        match scheduler.killed_at {
            Some(killed_at) => sleep_until(began + killed_at).await,
            None => pending().await,
        }
    };
    tokio::select! {
        biased;
        () = killing => None,
        (tests, verdict, has_given_up_on_container) = run_tests(&mut run, history.stage()) => {
            let cluster = run.backend.cluster();
            let has_passed = |test: &Test| test.published.verdict == Some(0);
            let were_told_passed = cluster.tests[..tests.len()].iter().all(has_passed);
            let exit_code = verdict.exit_code();
            Some(SchedulerEnd { tests, at: began.elapsed(), exit_code, has_warning: verdict == Verdict::Doubtful, has_given_up_on_container, were_told_passed })
        }
    }
}

/// What `tminus start --wait` does, without its output. Also returns whether a container may have had another test.
async fn run_tests(run: &mut Run<Connection>, mut stage: Stage) -> (Vec<SeenTest>, Verdict, bool) {
    let mut tests = Vec::new();
    let mut fixed_start = run.settings.options.at;
    let (mut last, ended) = loop {
        let start = StageStart { at: fixed_start.take(), ..StageStart::new(stage.clone()) };
        let mut test = StageRun::new(run, start, Box::new(|_, _| {}));
        test.start_and_follow().await;
        let summary = results::fixtures::summary(&test.outcome);
        tests.push(SeenTest {
            plan: test.outcome.plan.clone(),
            runners: test.outcome.runners.clone(),
            verdict: summary.verdict(),
            warns_of_extra_load: summary
                .findings
                .iter()
                .any(|finding| matches!(finding, Finding::TooManyRunners(_))),
        });
        if !test
            .end_test(Verdict::for_scripts(&summary.findings).exit_code())
            .await
        {
            break (summary, test.end());
        }
        stage = stage.next_test();
    };
    let may_run_test = ended
        .after_k6
        .iter()
        .any(|(_runner, after)| matches!(after, model::AfterK6::MayRunTest(_)));
    if !ended.outcome.is_in_suite() {
        let after_k6 = ended.after_k6.clone();
        results::judge_aftermath(&mut last, &results::Aftermath { after_k6, ..Default::default() });
        return (tests, last.verdict(), may_run_test);
    }
    let end = SuiteEnd {
        started: last.started,
        after_k6: ended.after_k6,
        was_stopped: ended.was_stopped_after_test,
        was_delivered: false,
        wanted_tests: run.settings.options.tests,
    };
    let judged: Vec<_> = tests
        .iter()
        .map(|test| JudgedTest {
            verdict: test.verdict,
            has_run: test.plan.is_some(),
            call: None,
            has_gates: false,
            has_passed_gates: true,
            has_excuse_at_limit: false,
            lacks_baseline: false,
        })
        .collect();
    (tests, Verdict::for_command(&judge_suite(&end, &judged)), may_run_test)
}
