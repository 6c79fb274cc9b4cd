//! `start`: waits for runners that this program did not create, and starts them.

use std::env;

use coordinator::{Others, Quorum, Run};
use kubernetes::observe::Observation;
use model::{Error, Stage, check};
use nix::unistd::gethostname;
use program::Signals;
use program::terminal::print_error_line;
use protocol::StageName;
use results::ExitReason;

use super::before_load::check_directories;
use super::job::{JobStart, end_unstarted_jobs, start_jobs};
use super::rules::Rules;
use super::stages::{prepare_results, start_stages};
use crate::cli::StartOptions;
use crate::machine::Machine;

pub async fn start(options: StartOptions) -> Result<ExitReason, Error> {
    check_directories(&options.test.result)?;
    prepare_results(&options.test.result, &options.stages)?;
    // Without `--wait`, tminus exits after the start, and would not see a runner fail.
    let aborts_others = options.test.stage.on_lost == Others::Abort
        || options.test.stage.on_failure == Some(Others::Abort);
    if aborts_others {
        check(options.wait, "--on-lost and --on-failure need --wait")?;
    }
    if !options.wait {
        warn_of_missing_result(&options);
    }
    let is_in_cluster = options.backend.directory().is_none();
    if options.target.is_wanted() {
        check(is_in_cluster, "--observe and --prometheus need --job")?;
    }

    print_error_line(format_args!(
        "Ctrl-C aborts the test for everyone. To only look: tminus status{} --watch",
        options.backend.options_to_find()
    ));
    let signals = Signals::listen();
    let runners = match &options.runners {
        Some(counts) => Some(options.backend.count_runners(counts)?),
        None => None,
    };
    // With `--store`, the runners are on this machine and communicate through a directory.
    if let Some((path, run_id)) = options.backend.directory() {
        let machine = Machine::open(path, run_id)?;
        let runners = runners.expect("clap requires --runners where there is no --job");
        let mut stages = options.stages;
        if stages.is_empty() {
            stages.push(StageName::main());
        }
        let mut test = options.test;
        if options.wait
            && let Some(rules) = Rules::read(&machine.messages, &stages[0]).await?
        {
            test = test.given.with_stored(&rules.options)?.test;
        }
        let rules = Rules::without_jobs(&test);
        let quorum = Quorum::new(&test.stage, runners)?;
        let mut run = Run::new(machine, quorum, test.stage, signals);
        run.rules = Some(rules.to_json());
        run.reason_after_signal = reason_after_signal();
        let no_target = Observation::default();
        // There is no Job that lists the runners' stages, so assume that they have none besides these.
        let stages = Stage::named(&stages);
        let end = start_stages(&mut run, &test.result, &stages, options.wait, &no_target).await?;
        return Ok(end.show(&test.result).verdict().reason());
    }

    let jobs = options.backend.jobs()?;
    let start = JobStart {
        jobs: jobs.clone(),
        stages: options.stages,
        runners,
        wait: options.wait,
        options: options.test,
        target: options.target,
        // Only the trials of `--find-limit` have a supervisor.
        supervisor: None,
        reason_after_signal: reason_after_signal(),
    };
    let started = start_jobs(start, signals).await;
    if let Err(error @ (Error::TimedOut(_) | Error::Aborted(_))) = &started {
        // End the Jobs that have not started, or their pods would keep waiting for a start time.
        end_unstarted_jobs(&jobs, error).await;
    }
    Ok(started?.verdict().reason())
}

/// Names this command, because the `tminus` of a pipeline shows this reason too.
fn reason_after_signal() -> String {
    match gethostname() {
        Ok(host) => format!("`tminus start` was stopped on {}", host.display()),
        Err(_) => "`tminus start` was stopped".to_owned(),
    }
}

/// Warns about options that have no effect without `--wait`. This is not an error, because older versions accepted it.
fn warn_of_missing_result(options: &StartOptions) {
    let consequence = if !options.test.result.baselines.is_empty() {
        "nothing is compared with --baseline"
    } else if options.test.result.results.is_some() {
        "the files in --results contain no metrics"
    } else if options.target.is_wanted() {
        "the target is not observed during the main test"
    } else {
        return;
    };
    let mut this_command = Vec::new();
    for word in env::args_os() {
        this_command.push(word.to_string_lossy().into_owned());
    }
    print_error_line(format_args!(
        "warning: without --wait, {consequence}. To get the result, now or later:\n  {} --wait",
        this_command.join(" ")
    ));
}
