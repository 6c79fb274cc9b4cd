//! Gets the stage's settings from `tminus`, and then reads the test.
//!
//! k6 does not see the script before that. Its init code may need the number of runners, and a runner that is about to
//! get a share of the VUs may not have the memory for all of them.

use std::path::PathBuf;
use std::time::Duration;

use program::{K6Command, Signals};
use protocol::{
    EndedK6, Phase, Published, RENEW_INTERVAL, Refusal, Report, ReportedEnd, StageName, Store, exit,
};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use tracing::info;

use super::check_variables::check_variables;
use super::claim_test::Claim;
use super::wait_for_start::end_if_not_needed;
use crate::agent_options::{ClockSource, RunOptions, TimeSource};
use crate::end::{EndReason, end_without_k6};
use crate::pod;
use crate::runner::REPORT_TIMEOUT;
use crate::runner::after_load::wait_for_verdict::{is_behind_script, wait_for_return};
use crate::runner::load_test::LoadTest;
use crate::runner::numbers::NumbersPlan;
use crate::runner::read_messages::{read_messages, wait_for_error};

/// A shorter wait is not worth a report.
const REPORT_WAIT_AFTER: Duration = Duration::from_secs(1);
const READING: &str = "k6 is reading the script";
const WAITING: &str = "ready for `tminus start`";

/// Returns the test, where its numbers come from, and the runner's options with the settings from `tminus`.
pub async fn read_test(
    command: K6Command,
    own_options: &RunOptions,
    store: &Store,
    claim: &Claim,
    marker: PathBuf,
) -> Result<(LoadTest, NumbersPlan, RunOptions), EndReason> {
    if claim.number > 1 {
        ask_for_further_test(claim, own_options, store).await?;
    }
    let greeting = wait_for_greeting(own_options, store).await?;
    let handed = greeting.settings.unwrap_or_default();
    let has_others_in_job =
        !own_options.is_local() && handed.runners.is_some_and(|runners| runners > 1);
    let mut options = own_options
        .with_handed(handed)
        .map_err(|error| EndReason::Usage(error.to_string()))?;
    options.clock.api_server = greeting.api_server_clock;
    check_split(&options)?;
    check_variables(&command)?;
    check_time_source(&options.clock)?;

    // Reading the test runs k6 on the script, which may take a while. Do it on another thread, to react to signals.
    let options_for_reading = options.clone();
    let reading = spawn_blocking(move || read_and_plan(command, &options_for_reading, marker));
    let Ok(test_or_panic) = timeout(options.ready_timeout, reading).await else {
        return Err(EndReason::NotReady(options.ready_timeout));
    };
    let (test, plan) = test_or_panic.expect("reading the script's options does not panic")?;
    if test.script.needs_runner_index && options.index().is_none() && has_others_in_job {
        return Err(EndReason::Usage(
            "the script picks data by TMINUS_INDEX, but the pods have no index: add `completionMode: Indexed` to the Job".to_owned(),
        ));
    }
    Ok((test, plan, options))
}

fn read_and_plan(
    command: K6Command,
    options: &RunOptions,
    marker: PathBuf,
) -> Result<(LoadTest, NumbersPlan), EndReason> {
    let mut test = LoadTest::read(command, options, marker)?;
    let plan = NumbersPlan::new(&mut test, options)?;
    test.adapt_to_runner(options)?;
    Ok((test, plan))
}

/// Tells the scheduler that this container has come to a further test, unless that is refused.
async fn ask_for_further_test(
    claim: &Claim,
    options: &RunOptions,
    store: &Store,
) -> Result<(), EndReason> {
    let of_first_test = wait_for_scheduler(options.stage.for_container(), options, store).await?;
    if claim.is_beside_other {
        return Err(EndReason::Refused(Refusal::AtSameTime));
    }
    if !of_first_test.is_run_aborted
        && let Some(refusal) = of_first_test.refusal_of_test(claim.number)
    {
        return Err(EndReason::Refused(refusal));
    }
    let report = report_with_reason(READING, options);
    if let Ok(Err(error)) = timeout(REPORT_TIMEOUT, store.publish_report(&report)).await
        && error.is_exceeded_quota()
        && let Store::Kubernetes(cluster) = store
    {
        let test_before = options.stage.for_test(claim.number - 1);
        let _ = cluster
            .report_lack_of_leases(&options.runner, &test_before)
            .await;
        return Err(EndReason::Refused(Refusal::NoLease));
    }
    Ok(())
}

/// Returns the messages that this runner needs before it reads the test.
async fn wait_for_greeting(options: &RunOptions, store: &Store) -> Result<Published, EndReason> {
    if options.is_started_by_tminus_local() {
        // Its settings are in its environment, but only a message shows the scheduler's format.
        wait_for_scheduler(options.stage.clone(), options, store).await?;
        return Ok(Published::default());
    }
    let began = Instant::now();
    let published = tokio::select! {
        published = wait_for_scheduler(options.stage.clone(), options, store) => published?,
        never = keep_reporting_wait(options, store) => match never {},
    };
    if let Some(reason) = published.abort {
        return Err(EndReason::Aborted(reason));
    }
    end_if_not_needed(&published, options)?;
    if let Some(refusal) = published.refusal_of_test(options.stage.test_number()) {
        return Err(EndReason::Refused(refusal));
    }
    if began.elapsed() > REPORT_WAIT_AFTER {
        try_to_publish(&report_with_reason(READING, options), store).await;
    }
    Ok(published)
}

async fn wait_for_scheduler(
    stage: StageName,
    options: &RunOptions,
    store: &Store,
) -> Result<Published, EndReason> {
    let (mut messages, mut reader) = read_messages(store.clone(), stage);
    tokio::select! {
        Ok(published) = messages.wait_for(ends_the_wait) => Ok(published.clone()),
        error = wait_for_error(&mut reader) => Err(EndReason::Store(error)),
        () = sleep(options.deadline) => Err(EndReason::NoPlan(options.deadline)),
    }
}

/// Whether the settings are there, or will not come.
fn ends_the_wait(published: &Published) -> bool {
    let is_past_settings = published.max_wait.is_some() || published.plan.is_some();
    published.settings.is_some()
        || is_past_settings
        || published.abort.is_some()
        || published.is_closed
}

async fn keep_reporting_wait(options: &RunOptions, store: &Store) -> ! {
    sleep(REPORT_WAIT_AFTER).await;
    info!("{WAITING}");
    loop {
        try_to_publish(&report_with_reason(WAITING, options), store).await;
        sleep(RENEW_INTERVAL).await;
    }
}

/// With `--split`, a runner's index selects its part of the load.
fn check_split(options: &RunOptions) -> Result<(), EndReason> {
    if !options.settings.split {
        return Ok(());
    }
    let mistake = match (options.index(), options.settings.runners) {
        (Some(index), Some(runners)) if index < runners => return Ok(()),
        (_, None) => "--split needs the number of runners: set TMINUS_RUNNERS",
        (_, Some(_)) => {
            "--split needs an index lower than --runners: use an Indexed Job, or --index"
        }
    };
    Err(EndReason::Usage(mistake.to_owned()))
}

fn check_time_source(clock: &ClockSource) -> Result<(), EndReason> {
    if clock.ntp == TimeSource::ApiServer && clock.api_server.is_none() {
        return Err(EndReason::Usage(
            "TMINUS_NTP=api-server works only in one cluster, without --at, and with a tminus from 0.24 on: name \
             NTP servers"
                .to_owned(),
        ));
    }
    Ok(())
}

/// Says why [`read_test`] has failed, and returns the agent's exit code.
pub async fn end_without_test(
    end: &EndReason,
    options: &RunOptions,
    store: &Store,
    signals: &mut Signals,
) -> u8 {
    let exit_code = end_without_k6(end, options);
    if !options.is_started_by_tminus_local() {
        let report = Report {
            phase: Phase::Finished,
            end: ReportedEnd {
                exit_code: Some(exit_code),
                refusal: if let EndReason::Refused(refusal) = end {
                    Some(*refusal)
                } else {
                    None
                },
                ..ReportedEnd::default()
            },
            ..report_with_reason(&end.to_string(), options)
        };
        try_to_publish(&report, store).await;
    }
    if !matches!(end, EndReason::Skipped) {
        return exit_code;
    }
    tokio::select! {
        exit_code = code_of_skipped_test(options, store) => exit_code,
        _signal = signals.next() => exit::INTERRUPTED,
    }
}

/// To skip a test is no failure, but the others may have failed it.
async fn code_of_skipped_test(options: &RunOptions, store: &Store) -> u8 {
    let (mut messages, _reader) = read_messages(store.clone(), options.stage.clone());
    let plan = messages.wait_for(|published| published.plan.is_some());
    if !matches!(timeout(options.deadline, plan).await, Ok(Ok(_))) {
        return exit::NO_ACCESS;
    }
    let ended = EndedK6 { is_behind_script: is_behind_script(options), ..EndedK6::default() };
    wait_for_return(ended, messages).await
}

fn report_with_reason(reason: &str, options: &RunOptions) -> Report {
    let mut report = Report::new(&options.stage, &options.runner);
    report.reason = Some(reason.to_owned());
    report.process.is_main_process = pod::is_main_process();
    report
}

/// These reports only explain. If the store rejects all reports, the runner ends later, with that reason.
async fn try_to_publish(report: &Report, store: &Store) {
    let _ = timeout(REPORT_TIMEOUT, store.publish_report(report)).await;
}
