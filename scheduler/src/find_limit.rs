//! `--find-limit` of `run` and `local`: searches for the highest load at which all thresholds pass.
//!
//! A search runs the same test repeatedly. Each run is a trial with a different part of the script's load, such as
//! 3/16. The crate `search` decides which part comes next, and what the result is.

mod trial;

use std::rc::Rc;
use std::time::Duration;

use chrono::Utc;
use compare::history::History;
use delivery::{BuildEnd, Delivery, deliver, directory_of_stage, why_not_saved};
use futures_util::FutureExt;
use model::Error;
use observe::output::target_parts;
use program::terminal::print_error_line;
use program::{Signals, warn_once};
use protocol::LoadPart;
use record::RunId;
use report::Deliverable;
use results::{ExitReason, OutputDirectory, Summary};
use search::{
    LoadUnit, Measurements, RecoveryGoal, Search, SearchEnding, SearchStep, Trial, TrialVerdict,
    judge_all, lightest_that_holds, next_step, output,
};
use tokio::time::Instant;

use crate::cli::{LimitOptions, TestOptions};
use crate::stages::RunEnd;
use crate::stages::before_load::check_baselines_of_search;
use trial::{TrialRun, failure_of_run};

/// After an overload, the test runs with a light load up to this many times, to see whether the target has recovered.
const MAX_RECOVERY_RUNS: u32 = 5;

pub struct SearchOptions {
    /// The name of its result, as derived from the options.
    pub subject: String,
    /// The search continues until the highest passing load and the lowest failing one are this close: 0.05 for 5%.
    pub precision: f64,
    /// The maximum number of trials, and the maximum duration of the search.
    pub limit: LimitOptions,
    /// The options of an ordinary run. Most apply to each trial, but `--baseline`, for example, to the whole search.
    pub test: TestOptions,
}

/// Runs the trials of a search.
struct Trials<RunTest> {
    options: SearchOptions,
    /// Runs the whole test once. See [`find_limit`].
    run_test: RunTest,
    signals: Signals,
    /// Whether a signal such as Ctrl-C has arrived since the search began.
    is_interrupted: bool,
    /// When the search began.
    began: Instant,
    /// How long the longest trial took.
    longest_trial: Duration,
    /// What the trials have found so far.
    search: Search,
}

/// Searches for the highest load that the target sustains.
///
/// `run_test`: runs the whole test once, as without `--find-limit`. It gets the options of this trial, and the name
/// of a directory for its logs and results.
pub async fn find_limit(
    options: SearchOptions,
    run_test: impl AsyncFn(TestOptions, &str) -> Result<RunEnd, Error>,
) -> Result<Search, Error> {
    check_baselines_of_search(&options.test.result, output::search_json::STAGE)?;
    if options.test.result.min_load.is_some() {
        warn_once("--find-limit ignores --min-load: it has its own rules for when a load holds");
    }
    let mut search = Search::new(Utc::now(), options.test.result.skip_first.unwrap_or_default());
    if let Some(results) = &options.test.result.results {
        search.directory = results.path();
    }
    let mut trials = Trials {
        options,
        run_test,
        signals: Signals::listen(),
        is_interrupted: false,
        began: Instant::now(),
        longest_trial: Duration::ZERO,
        search,
    };
    let history_for_saving = trials.options.test.result.history_for_saving();
    let ending = trials.run_all().await?;
    trials.search.ending = Some(ending);
    trials.finish(history_for_saving);
    Ok(trials.search)
}

impl<RunTest> Trials<RunTest>
where
    RunTest: AsyncFn(TestOptions, &str) -> Result<RunEnd, Error>,
{
    /// Runs trials until the search is over. Fails if not even the first one could run.
    async fn run_all(&mut self) -> Result<SearchEnding, Error> {
        loop {
            let step = next_step(&self.search, self.options.precision);
            let part = match step {
                SearchStep::Try(part) | SearchStep::TryAgain(part) => part,
                SearchStep::Stop => return Ok(SearchEnding::Complete),
            };
            let max_trials = self.options.limit.trials;
            if self.search.trials.len() >= max_trials as usize {
                return Ok(SearchEnding::NoTrialsLeft(max_trials));
            }
            // A load that failed is tried again, in case the failure was a fluke. First let the target recover from the
            // overload, which could otherwise fail the second trial too.
            if let SearchStep::TryAgain(_) = step {
                let recovered = self.wait_for_recovery().await;
                if let Err(ending) = recovered {
                    return Ok(ending);
                }
            }
            if !self.has_time_for_trial() {
                return Ok(SearchEnding::NoTimeLeft);
            }
            if let Some(ending) = self.run_and_record_trial(part).await? {
                return Ok(ending);
            }
        }
    }

    /// Whether another trial would finish within the time set with `--for`.
    fn has_time_for_trial(&self) -> bool {
        self.began.elapsed() + self.longest_trial <= self.options.limit.search_time
    }

    /// Runs a trial with this part of the load, and adds it to the search. Returns `None` if the search can continue,
    /// or the reason to end it if the trial has no result.
    async fn run_and_record_trial(
        &mut self,
        part: LoadPart,
    ) -> Result<Option<SearchEnding>, Error> {
        let number = self.search.trials.len() + 1;
        let began = Instant::now();
        // The run gets this as its supervisor, and records in it what the runners report about the script.
        let trial = Rc::new(TrialRun::new(number, part));
        let name = format!("trial-{number:02}");
        let end = match self.run_test_once(&trial, &name).await {
            Ok(end) => end,
            // If the first trial cannot run, the search has nothing to show but the error.
            Err(error) if self.search.trials.is_empty() && !self.was_interrupted() => {
                return Err(error);
            }
            Err(error) => return Ok(Some(self.ending_of_error(&error))),
        };
        let measured = match self.result_of(&end) {
            Ok(measured) => measured,
            Err(ending) => return Ok(Some(ending)),
        };
        self.longest_trial = self.longest_trial.max(began.elapsed());

        let directory = self.directory_of_trial(&name, &end.last.summary);
        self.search.most_vus = trial.most_vus.get();
        self.search.trials.push(Trial {
            number,
            // The first part was chosen before the number of VUs was known.
            part: self
                .search
                .most_vus
                .map_or(part, |vus| part.in_whole_vus(vus)),
            measured,
            // `judge_all` replaces this verdict below.
            verdict: TrialVerdict::NoLoad,
            began_after: (began - self.began).as_secs_f64(),
            directory: directory.map(|directory| directory.path()),
            summary: end.last.json(),
        });
        // The unit of the load is a rate per second if the script sets an arrival rate, and otherwise VUs.
        self.search.unit = LoadUnit::new(trial.has_arrival_rate.get(), &self.search.trials);
        // Evaluate the earlier trials again too, because this one may show what share of failures is normal.
        judge_all(&mut self.search.trials);
        let stream = output::stream_for_people(self.options.test.result.output);
        stream.print(&output::search_table::trial_lines(&self.search, stream.window()));
        if let Some(directory) = &self.options.test.result.results
            && let Err(error) = delivery::write_files(&self.search, directory)
        {
            warn_once(format!("the result could not be written: {error:#}"));
        }
        Ok(None)
    }

    /// Runs the test with a light load until the target responds as well as it did before the overload.
    /// `Err` means that the search must end.
    async fn wait_for_recovery(&mut self) -> Result<(), SearchEnding> {
        let Some(light) = lightest_that_holds(&self.search.trials) else {
            // No trial has passed yet, so it is unknown how the target responds when it is healthy.
            return Ok(());
        };
        let part = light.part;
        let Some(goal) = RecoveryGoal::from_light_load(&light.measured) else {
            // The light load has no latency to compare with.
            return Ok(());
        };
        // The last trial failed. Trials are numbered from 1, so its number is the number of trials so far.
        let failed_trial = self.search.trials.len();
        for attempt in 1..=MAX_RECOVERY_RUNS {
            if !self.has_time_for_trial() {
                return Err(SearchEnding::NoTimeLeft);
            }
            let trial = Rc::new(TrialRun::until_recovered(failed_trial, part, goal));
            let name = format!("trial-{failed_trial:02}-recovery-{attempt}");
            let end = match self.run_test_once(&trial, &name).await {
                Ok(end) => end,
                Err(error) => return Err(self.ending_of_error(&error)),
            };
            if self.was_interrupted() {
                return Err(SearchEnding::Interrupted);
            }
            if trial.has_recovered.get() {
                // The runners' live metrics showed the recovery, and the run was stopped early.
                return Ok(());
            }
            // The runners may have sent no live metrics, so check the final result too.
            let measured = self.result_of(&end)?;
            let failed_share = measured.failed.requests;
            if goal.is_reached(measured.median, failed_share) {
                return Ok(());
            }
        }
        Err(SearchEnding::NotRecovered)
    }

    /// Runs the test for a trial or a recovery check, and writes an HTML report for each warm-up and the main test.
    async fn run_test_once(&mut self, trial: &Rc<TrialRun>, name: &str) -> Result<RunEnd, Error> {
        let mut options = self.options.test.clone();
        // Turn off the options that apply to the result of the whole search, not to a single trial.
        options.result.baselines.clear();
        options.result.baseline_files.clear();
        options.result.baseline_fail = None;
        options.result.min_load = None;
        options.result.history = None;
        if let Some(results) = &mut options.result.results {
            *results = results.join(name);
        }
        options.part_of_load = Some(trial.part);
        options.caller = trial.settings();
        trial
            .has_added_threshold
            .set(!options.result.thresholds.is_empty());
        let end_or_error = (self.run_test)(options, name).await;
        // `--at` sets only the first trial's start time.
        self.options.test.stage.at = None;
        let end = end_or_error?;
        // The search's report needs the name and the number of runners, even if this trial failed.
        self.search
            .test_name
            .clone_from(&end.last.summary.test_name);
        self.search.runners = end.last.summary.wanted;
        for summary in end
            .earlier
            .iter()
            .map(Rc::as_ref)
            .chain([&end.last.summary])
        {
            if let Some(directory) = self.directory_of_trial(name, summary)
                && let Err(error) =
                    delivery::write_trial(summary, &target_parts(summary), &directory)
            {
                self.search.not_saved =
                    why_not_saved(&error, self.options.test.result.needs_files());
            }
        }
        Ok(end)
    }

    /// The directory for the result of one stage in a trial. `None` without `--results`.
    fn directory_of_trial(&self, name: &str, summary: &Summary) -> Option<OutputDirectory> {
        let results = self.options.test.result.results.as_ref()?;
        Some(directory_of_stage(&results.join(name), &summary.stage, summary.shows_stage))
    }

    /// Whether a signal such as Ctrl-C has arrived since the search began. The trial's run received the same signal,
    /// and ended because of it.
    fn was_interrupted(&mut self) -> bool {
        // Without `now_or_never`, this would wait for a signal.
        let new_signal = self.signals.next().now_or_never();
        if new_signal.is_some() {
            self.is_interrupted = true;
        }
        self.is_interrupted
    }

    /// The result of a trial's main test. `Err` means that the search must end, because the trial was interrupted or
    /// failed for a reason other than its load, such as an error in the script.
    fn result_of(&mut self, end: &RunEnd) -> Result<Measurements, SearchEnding> {
        if self.was_interrupted() {
            return Err(SearchEnding::Interrupted);
        }
        let ending = |why| ending_of_failure(end.verdict().reason(), why);
        if let Some(why) = failure_of_run(&end.last.summary) {
            return Err(ending(why));
        }
        Measurements::from_summary(&end.last.summary)
            .ok_or_else(|| ending("the trial was not measured".to_owned()))
    }

    /// Why the search ends if this error prevented a trial.
    fn ending_of_error(&mut self, error: &Error) -> SearchEnding {
        if self.was_interrupted() {
            return SearchEnding::Interrupted;
        }
        ending_of_failure(ExitReason::from_error(error), error.to_string())
    }

    /// Compares the result with earlier searches, and delivers it.
    fn finish(&mut self, history_for_saving: Option<OutputDirectory>) {
        let options = &self.options.test.result;
        let search = &mut self.search;
        if let Some(mismatches) = search.compare(&History::from_options(options), options) {
            print_error_line(report::unused_history_text(&mismatches));
        }
        let mut build =
            BuildEnd { subject: self.options.subject.clone(), runs: Vec::new(), options };
        // The name is unknown if the search was stopped before its first trial had runners.
        let history = history_for_saving.filter(|_| !search.test_name.is_empty());
        if history.is_some() {
            build.subject.clone_from(&search.test_name);
            build
                .runs
                .push(RunId { start_at: search.start_at, subject: search.test_name.clone() });
        }
        let delivery = Delivery {
            history,
            build: Some(build),
            ..Delivery::for_test(options.results.clone(), options)
        };
        let Ok(()) = deliver(search, delivery);
    }
}

/// Why the search ends if a trial's run failed. `text`: the reason in words.
fn ending_of_failure(reason: ExitReason, text: String) -> SearchEnding {
    // A user ran `tminus abort`, or pressed Ctrl-C.
    if reason == ExitReason::Aborted {
        return SearchEnding::Interrupted;
    }
    SearchEnding::TrialFailed(reason, text)
}
