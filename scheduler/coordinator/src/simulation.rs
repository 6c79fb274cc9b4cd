//! Runs the coordinator in simulated time, with models of the agents and of the store.
//!
//! A [`History`] says what happens to a stage. [`simulate`] plays it, and `invariants` checks what must be true of any.

mod history;
mod history_tests;
mod invariants;
mod modelled_agent;
mod modelled_cluster;

use std::future::pending;
use std::time::Duration;

use clap::Parser;
use futures_util::future::join_all;
use model::{Outcome, Stage};
use program::Signals;
use tokio::runtime;
use tokio::time::{sleep_until, timeout};

use crate::{Quorum, Run, StageOptions, WaitFor, machine_now};
use history::{History, Scheduler};
use modelled_cluster::{Cluster, Connection};

/// Longer than any wait of the coordinator.
const LONGEST_HISTORY: Duration = Duration::from_secs(20 * 60);

/// Replaces the progress lines, which the test harness would not hide.
#[derive(Default)]
pub struct SilentProgress {}

impl SilentProgress {
    pub fn show(&mut self, _line: &str, _log_every: Duration) {}

    pub fn say(&mut self, _line: &str) {}
}

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    stage: StageOptions,
}

/// What has happened in a history.
struct Simulation {
    cluster: Cluster,
    /// Of the schedulers that were not killed before their end.
    endings: Vec<Ending>,
}

/// How a scheduler ended.
struct Ending {
    outcome: Outcome,
    /// Since the history's beginning.
    at: Duration,
    exit_code: u8,
}

/// Panics if the history breaks an invariant.
fn simulate(history: &History) -> Simulation {
    // This machine's clock must begin before any simulated time does.
    machine_now();
    let runtime = runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build()
        .expect("there is room");
    let simulation = runtime.block_on(play(history));
    if let Err(broken) = invariants::check(history, &simulation) {
        panic!("{broken}: {history:#?}");
    }
    simulation
}

async fn play(history: &History) -> Simulation {
    let connection = Connection::to_new_cluster(history);
    let schedulers = history.schedulers.iter();
    let runs = schedulers.map(|scheduler| run_scheduler(history, scheduler, connection.clone()));
    let Ok(endings) = timeout(LONGEST_HISTORY, join_all(runs)).await else {
        panic!("a wait does not end: {history:#?}");
    };
    let endings = endings.into_iter().flatten().collect();
    Simulation { cluster: connection.cluster().clone(), endings }
}

/// None if it is killed.
async fn run_scheduler(
    history: &History,
    scheduler: &Scheduler,
    connection: Connection,
) -> Option<Ending> {
    let began = connection.began;
    sleep_until(began + scheduler.begins_at).await;
    // A real backend begins by reading all reports.
    connection.wait_for_store().await;
    let options = history.stage_options();
    let quorum = Quorum::new(&options, history.wanted).expect("it is valid");
    let mut run = Run::new(connection, quorum, options, Signals::listen());
    let stage = if history.is_warm_up {
        Stage::added_warm_up()
    } else {
        Stage::main()
    };
    let killing = async {
        match scheduler.killed_at {
            Some(killed_at) => sleep_until(began + killed_at).await,
            None => pending().await,
        }
    };
    tokio::select! {
        biased;
        () = killing => return None,
        () = run.start_and_follow(&stage, WaitFor::AllEnded, Box::new(|_, _| {})) => {}
    }
    let verdict = results::samples::summary(&run.outcome).verdict();
    Some(Ending {
        outcome: run.outcome,
        at: began.elapsed(),
        exit_code: verdict.exit_code(),
    })
}
