//! What earlier commands have done with a run's Jobs: the `start` of a warm-up, one that was killed, or one that gave up.

use kubernetes::job_objects::was_ended_by_tminus;
use kubernetes::jobs::{Jobs, Member};
use model::{Error, Stage};
use program::terminal::print_error_line;
use program::warn_once;
use protocol::Published;
use protocol::clean::first_clean_line;

use super::job_end::command_to_delete;
use crate::stages::agenda::StartedStage;

pub struct RunSoFar {
    /// All of the Jobs' stages, with their messages.
    stages: Vec<(Stage, Published)>,
}

impl RunSoFar {
    pub async fn read(jobs: &Jobs) -> Result<Self, Error> {
        let Member { address, watched } = &jobs.members()[0];
        let mut stages = Vec::new();
        for stage in jobs.stages()? {
            let published = watched.messages.read(&stage.name).await;
            stages.push((
                stage,
                published.map_err(|error| error.in_cluster(address.cluster.name.as_deref()))?,
            ));
        }
        Ok(Self { stages })
    }

    pub fn has_main_test_started(&self) -> bool {
        self.stages
            .last()
            .is_some_and(|(_, published)| published.plan.is_some())
    }

    pub fn was_delivered(&self) -> bool {
        self.stages
            .iter()
            .any(|(_, published)| published.is_delivered)
    }

    /// The stages before `first` that have a start time.
    pub fn started_before(&self, first: &Stage) -> Vec<StartedStage> {
        let mut started = Vec::new();
        for ((stage, published), (_, next)) in self.stages.iter().zip(&self.stages[1..]) {
            if stage == first {
                break;
            }
            if published.plan.is_some() {
                started.push(StartedStage {
                    stage: stage.clone(),
                    was_judged: published.is_over,
                    has_ended_run: next.is_run_aborted && next.plan.is_none(),
                });
            }
        }
        started
    }

    /// Warns if the pods wait in a stage before `first`. That is no error, because another command may be about to start it.
    pub fn warn_of_unstarted_stage(&self, first: &Stage, jobs: &Jobs) {
        let mut before = self.stages.iter().take_while(|(stage, _)| stage != first);
        // Every `tminus` publishes its `max_wait` as soon as it begins with a stage.
        let unstarted =
            before.find(|(_, published)| published.max_wait.is_none() && published.plan.is_none());
        if let Some((Stage { name, .. }, _)) = unstarted {
            warn_once(format!(
                "the pods run the stage {name} first, and nobody has started it: leave out --stage, or run \
                 `tminus start{} --stage {name}`",
                jobs.options_to_find()
            ));
        }
    }

    /// Says if the run ended before this command came. Fails if it has no result that could be shown again.
    pub fn check_for_earlier_end(&self, jobs: &Jobs) -> Result<(), Error> {
        let (_, first_stage) = &self.stages[0];
        let is_job_ended = jobs
            .members()
            .iter()
            .any(|member| was_ended_by_tminus(&member.watched.job));
        let reason = match first_stage
            .abort
            .as_ref()
            .filter(|_| first_stage.is_run_aborted)
        {
            Some(reason) => format!(": {}", first_clean_line(reason)),
            None if is_job_ended => String::new(),
            None => return Ok(()),
        };
        let lines: Vec<_> = jobs.members().iter().map(command_to_delete).collect();
        let commands = lines.join("\n  ");
        let advice =
            format!("A Job runs only once, so delete it, and create it again:\n  {commands}");
        if first_stage.plan.is_none() {
            return Err(Error::Aborted(format!(
                "an earlier tminus ended this run{reason}\n{advice}"
            )));
        }
        print_error_line(format_args!("an earlier tminus ended this run. {advice}"));
        Ok(())
    }
}
