//! A runner's life, from top to bottom: it starts k6 paused, gets ready, resumes k6 at the start time, runs the test,
//! and ends.
//!
//! The runner and the scheduler communicate through a [`Store`]: objects in the cluster, or a directory. The scheduler
//! publishes messages there, such as the start plan with the start time. The runner publishes its status report, which
//! shows what it is doing, and finally its result.

mod after_load;
mod before_load;
mod counting;
mod during_load;
mod final_numbers;
mod load_test;
mod measuring;
mod numbers;
mod read_messages;
mod stop;

use std::future::pending;
use std::path::PathBuf;
use std::time::Duration;

use measure::health::{ResourceWatch, Scope};
use nix::sys::signal::Signal;
use program::{K6Command, Signals};
use protocol::{Phase, Published, Report, Setup, Store, StoreError};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::info;

use crate::agent_options::RunOptions;
use crate::clock::Clock;
use crate::end::{EndReason, end_without_k6};
use crate::k6::api::FunctionError;
use crate::k6::{K6, Process, SetupFunction};
use crate::reporter::Reporter;
use after_load::run_teardown::Teardown;
use after_load::wait_for_verdict::wait_for_return;
use before_load::claim_test::Claim;
use before_load::read_test::{end_without_test, read_test};
use before_load::single_runner::wait_for_start_time;
use load_test::LoadTest;
use numbers::{NumberSource, NumbersPlan};
use read_messages::{read_messages, wait_for_error};

/// How long to try to report why k6 cannot run.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for k6's exit after a request to it fails. The request may have failed because k6 was killed.
const SILENT_K6_TIMEOUT: Duration = Duration::from_millis(250);

/// Runs k6, and returns the agent's exit code.
pub async fn run(
    options: &RunOptions,
    command: K6Command,
    store: Store,
    mut signals: Signals,
) -> u8 {
    let first_marker = marker_of(options, &store);
    let claim = match options.command_id {
        Some(command_id) => Claim::next_in_command(&first_marker, command_id),
        None if options.is_local() => Some(Claim::ONLY),
        None => Claim::next_in_container(&first_marker),
    };
    // A container that was restarted must not repeat a test, nor replace the report about it.
    let Some(claim) = claim else {
        return end_without_k6(&EndReason::AlreadyStarted, options);
    };
    let options = &options.for_test(claim.number);
    let marker = marker_of(options, &store);
    if marker.exists() {
        return end_without_k6(&EndReason::AlreadyStarted, options);
    }

    let test_or_end = tokio::select! {
        test = read_test(command, options, &store, &claim, marker) => test,
        signal = signals.next() => Err(EndReason::Signal(signal)),
    };
    let (mut test, plan, all_options) = match test_or_end {
        Ok(test) => test,
        Err(end) => return end_without_test(&end, options, &store, &mut signals).await,
    };

    let options = &test.options_with_some_load(&all_options);
    // Clones of this clock share its measurements.
    let clock = Clock::new(&options.clock);
    loop {
        match run_k6(options, &test, &plan, &clock, &store, &mut signals).await {
            ExitOrRestart::ExitWith(exit_code) => return exit_code,
            // With `Setup::K6`, k6 runs setup() itself after the start time. The agent then no longer runs it early, so
            // this loop repeats at most once.
            ExitOrRestart::RestartWithLaterSetup => test.setup = Setup::K6,
        }
    }
}

/// The file that a runner creates right before its test.
fn marker_of(options: &RunOptions, store: &Store) -> PathBuf {
    let name = format!("tminus-{}-{}-{}", options.run, options.stage, options.runner);
    store.runner_directory().join(name)
}

/// What happens after k6 exits.
enum ExitOrRestart {
    /// The agent exits with this code.
    ExitWith(u8),
    /// The script's setup() needs something that k6 has only during the test. So k6 must be started again, and runs
    /// setup() after the start time.
    RestartWithLaterSetup,
}

/// Starts k6, and waits for it to exit.
async fn run_k6(
    options: &RunOptions,
    test: &LoadTest,
    plan: &NumbersPlan,
    clock: &Clock,
    store: &Store,
    signals: &mut Signals,
) -> ExitOrRestart {
    let (messages, mut message_reader) = read_messages(store.clone(), options.stage.clone());
    let scope = if options.is_started_by_tminus_local() {
        Scope::Machine
    } else {
        Scope::Container
    };
    let resources = ResourceWatch::new(scope);
    let numbers = match NumberSource::begin(plan, test, options, &resources) {
        Ok(numbers) => numbers,
        Err(error) => {
            return ExitOrRestart::ExitWith(end_without_k6(&test.cannot_run(error), options));
        }
    };
    let reporter = Reporter::new(options, store.clone(), clock.clone(), &numbers, &resources);
    let starting = start_paused_k6(options, test, &numbers, reporter, store, messages, signals);
    let (runner, mut process) = match starting.await {
        Ok(started) => started,
        Err(exit_code) => return ExitOrRestart::ExitWith(exit_code),
    };

    let cause = runner
        .run_until_end(&mut process, &mut message_reader, signals)
        .await;

    if let EndReason::Setup(error) = &cause
        && runner.can_run_setup_later(error)
    {
        info!("k6 runs setup() after the start time: {error}");
        // k6 has not run the test here, so it has no summary to write.
        runner.k6.signal(Signal::SIGKILL);
        process.wait_for_end().await;
        return ExitOrRestart::RestartWithLaterSetup;
    }
    ExitOrRestart::ExitWith(runner.finish(cause, &mut process, signals).await)
}

/// If k6 does not start, this reports why, and returns the agent's exit code.
async fn start_paused_k6<'a>(
    options: &'a RunOptions,
    test: &'a LoadTest,
    numbers: &'a NumberSource<'a>,
    reporter: Reporter<'a>,
    store: &'a Store,
    messages: watch::Receiver<Published>,
    signals: &mut Signals,
) -> Result<(Runner<'a>, Process), u8> {
    let clock = reporter.clock.clone();
    reporter.change(|report| {
        report.script = test.script_plan(options);
        report.process.is_quiet = test.command.switch("quiet") == Some(true);
    });
    clock.measure_for_first_time().await;
    // A single local runner waits before it starts k6, so that k6 is barely paused and behaves as without tminus.
    if options.is_only_runner()
        && let Err(end) = wait_for_start_time(&reporter, &messages, signals).await
    {
        return Err(report_end_without_k6(&end, options, &reporter).await);
    }
    let (process, api) = match test.start_k6(options, numbers.k6_changes(), &reporter.resumed_at) {
        Ok(started) => started,
        Err(end) => return Err(report_end_without_k6(&end, options, &reporter).await),
    };

    let runner = Runner {
        options,
        test,
        clock,
        setup: SetupFunction::new(api.clone()),
        teardown: Teardown::new(api.clone()),
        k6: K6::new(api, process.group),
        numbers,
        resources: reporter.resources,
        messages,
        reporter,
        store,
    };
    Ok((runner, process))
}

/// Reports to the scheduler why k6 does not run, and returns the agent's exit code.
async fn report_end_without_k6(
    end: &EndReason,
    options: &RunOptions,
    reporter: &Reporter<'_>,
) -> u8 {
    let exit_code = end_without_k6(end, options);
    let add_end = |report: &mut Report| {
        report.end.exit_code = Some(exit_code);
        report.reason = end.explanation();
    };
    reporter.publish_end(add_end, REPORT_TIMEOUT).await;
    exit_code
}

/// A runner that has started k6. It only puts the steps in order: each of its parts keeps and changes its own state.
pub struct Runner<'a> {
    options: &'a RunOptions,
    test: &'a LoadTest,
    clock: Clock,

    k6: K6,
    setup: SetupFunction,
    teardown: Teardown,
    numbers: &'a NumberSource<'a>,
    resources: &'a ResourceWatch,

    /// The messages that the scheduler has published so far.
    messages: watch::Receiver<Published>,
    /// Publishes this runner's report.
    reporter: Reporter<'a>,
    /// Used to share the return values of setup() and handleSummary() with other runners and the scheduler.
    store: &'a Store,
}

impl Runner<'_> {
    /// Returns the first thing that ends the runner. If all goes well, that is k6's exit after the test.
    async fn run_until_end(
        &self,
        process: &mut Process,
        message_reader: &mut JoinSet<StoreError>,
        signals: &mut Signals,
    ) -> EndReason {
        tokio::select! {
            k6_exit = process.wait_for_end() => EndReason::K6Exited(k6_exit),
            // This takes k6 through the test, and returns only if something goes wrong.
            Err(end) = self.run_load() => end,
            signal = signals.next() => EndReason::Signal(signal),
            reason = self.wait_for_message(|messages| self.reason_to_abort(messages)) => EndReason::Aborted(reason),
            // These two return only after an error, for example if this runner has no permission to read messages or to
            // write reports.
            error = wait_for_error(message_reader) => EndReason::Store(error),
            error = self.reporter.keep_publishing(self.messages.clone()) => EndReason::Store(error),
            // This keeps the clock accurate, and never returns.
            never = self.clock.keep_measuring() => match never {},
        }
    }

    /// Stops k6 if it still runs, reports the end, and returns the agent's exit code.
    async fn finish(&self, cause: EndReason, process: &mut Process, signals: &mut Signals) -> u8 {
        self.resources.end_load();
        // A failed request to k6 can mean that k6 has just died.
        let has_request_failed = matches!(cause, EndReason::Setup(_) | EndReason::NotResumed(_));
        let exit_after_request = if has_request_failed {
            timeout(SILENT_K6_TIMEOUT, process.wait_for_end())
                .await
                .ok()
        } else {
            None
        };
        let has_k6_died = exit_after_request.is_some();
        let k6_exit = if let EndReason::K6Exited(k6_exit) = &cause {
            k6_exit.clone()
        } else if let Some(k6_exit) = exit_after_request {
            k6_exit
        } else {
            self.stop_k6(&cause, process, signals).await
        };
        let has_setup_failed = matches!(cause, EndReason::Setup(_));
        // Report this runner's result first, because the summary below needs the results of all runners.
        let ended = self.report_end(cause, k6_exit, has_k6_died, signals).await;
        let exit_code = match self.numbers {
            NumberSource::Measured(measuring) => {
                self.summarize_and_return(measuring, ended, has_setup_failed, signals)
                    .await
            }
            NumberSource::Counted(_) => wait_for_return(ended, self.messages.clone()).await,
        };
        self.wait_for_joined_files(ended, signals).await;
        exit_code
    }

    /// Gets k6 ready, resumes it at the start time, and tells it to exit after the test. Returns only if something goes
    /// wrong.
    async fn run_load(&self) -> Result<!, EndReason> {
        tokio::select! {
            resumed = self.get_ready_and_resume() => resumed?,
            end = self.wait_for_abort_while_paused() => return Err(end),
        }
        self.wait_until_k6_runs().await?;
        self.reporter.set_phase(Phase::Running);
        self.report_limits_of_teardown();

        self.wait_until_load_has_ended().await?;
        if self.k6.lingers() {
            self.complete_test().await;
        }
        // Normally k6 now exits, and the caller drops this future. The wait ends only if k6 hangs.
        let hung = self.wait_for_hung_summary().await;
        Err(hung)
    }

    async fn get_ready_and_resume(&self) -> Result<(), EndReason> {
        self.wait_until_k6_is_paused().await?;
        self.test.lock_samples(self.options)?;
        if self.options.is_only_runner() {
            // `start_paused_k6` has already waited for the start time, before it started k6.
            return self.resume_k6_at_start_time(self.plan_for_now()?).await;
        }
        self.get_ready().await?;
        let starting = async {
            let plan = self.get_armed().await?;
            self.resume_k6_at_start_time(plan).await
        };
        tokio::select! {
            resumed = starting => resumed,
            never = self.leave_setup_uncounted() => match never {},
        }
    }

    /// Does what a lingering k6 waits for after its load, and then lets it exit.
    async fn complete_test(&self) {
        let status = self.k6.wait_for_own_end().await;
        if self.test.keeps_data_of_late_setup() {
            self.setup.fetch_data().await;
        }
        self.report_ended_load(status).await;
        if self.tears_down_after_load() {
            self.wait_for_others().await;
            self.run_teardown().await;
        }
        self.k6.finish();
    }

    /// Keeps reporting while the runner ends, because a silent runner counts as lost.
    async fn keep_reporting(&self) -> ! {
        // This returns only after an error, which the last report will meet too.
        self.reporter.keep_publishing(self.messages.clone()).await;
        pending().await
    }

    /// Whether this runner has resumed k6.
    fn has_started(&self) -> bool {
        self.reporter.resumed_at.get().is_some()
    }

    /// Whether to retry a failed setup() after the start time. That helps if it used something that is only available
    /// while the test runs, such as `exec.instance`.
    fn can_run_setup_later(&self, error: &FunctionError) -> bool {
        // With `--setup once`, the other runners need setup()'s data before the start time.
        let is_needed_earlier = self.test.setup == Setup::Once;
        error.needs_running_test && !is_needed_earlier
    }
}
