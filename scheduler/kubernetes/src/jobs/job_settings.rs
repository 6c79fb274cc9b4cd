//! The settings of each Job's runners: those of the command, and the Job's place in the load test.

use kube::ResourceExt;
use model::{Error, Stage, check};
use program::units::counted;
use program::warn_once;
use protocol::{RUNNERS_VARIABLE, SPLIT_VARIABLE, SettingsError, StageSettings};

use super::{Jobs, Member};
use crate::job_objects::{
    FIRST_INDEX, PodContainer, check_for_several_jobs, containers_of_job, pods_at_once,
};

impl Jobs {
    /// Fails if a Job's variables contradict the command, or would lose load. Its agents would tell that too, but only
    /// after the wait for their nodes, and after any warm-up.
    pub fn check_settings(&self, of_main_test: &StageSettings) -> Result<(), Error> {
        let pods = self.count_pods(|_| true);
        check(
            !of_main_test.split || of_main_test.runners.is_some_and(|runners| runners >= pods),
            format!(
                "--split needs all {pods} pods, because each gets a share: leave out --runners"
            ),
        )?;
        for member in &self.members {
            let job = &member.watched.job;
            if self.members.len() > 1 {
                check_for_several_jobs(job, of_main_test.setup)?;
            }
            for (stage, container) in self.stages_with_containers(member) {
                let wanted = self.settings_of_job(member, &stage.kind.settings(of_main_test));
                let place = format!(
                    "in the container {} of the Job {}",
                    container.spec.name,
                    job.name_any()
                );
                let own = check_container(&container, &wanted)
                    .map_err(|mistake| Error::Usage(format!("{place}, {mistake}")))?;
                if own.miscounts_runners(&wanted)
                    && let (Some(count), Some(pods)) = (own.runners, wanted.runners)
                {
                    warn_once(format!(
                        "{place}, {RUNNERS_VARIABLE} is {count}, but its script has {}. If the script picks data by \
                         that number, remove the variable, because tminus sets it",
                        counted(pods as usize, "runner")
                    ));
                }
            }
        }
        Ok(())
    }

    /// `of_command`: its `runners` are those of all Jobs. A Job's runners count only those that have the same script.
    pub(super) fn settings_of_job(
        &self,
        member: &Member,
        of_command: &StageSettings,
    ) -> StageSettings {
        let has_same_script = |other: &Member| other.script() == member.script();
        let is_before = |other: &Member| {
            has_same_script(other)
                && member
                    .cluster_name()
                    .is_some_and(|own| other.cluster_name().is_none_or(|name| name < own))
        };
        let mut runners = self.count_pods(has_same_script);
        if !self.has_several_scripts {
            runners = runners.max(of_command.runners.unwrap_or_default());
        }
        // In these cases, a Job may rightly count other runners than its own pods.
        let is_cluster_missing = member.cluster_name().is_some()
            && of_command
                .runners
                .is_some_and(|runners| runners > self.count_pods(|_| true));
        let are_numbered_in_jobs = self.members.iter().any(Member::numbers_its_runners);
        let agrees_with_command =
            !self.has_several_scripts && member.own_count() == of_command.runners;
        if is_cluster_missing || agrees_with_command || are_numbered_in_jobs {
            runners = member.own_count().unwrap_or(runners);
        }
        StageSettings {
            runners: Some(runners.max(1)),
            first_index: (!are_numbered_in_jobs).then(|| self.count_pods(is_before)),
            script: self.has_several_scripts.then(|| member.script()),
            ..of_command.clone()
        }
    }

    pub(super) fn stages_with_containers<'a>(
        &self,
        member: &'a Member,
    ) -> Vec<(Stage, PodContainer<'a>)> {
        self.stages()
            .unwrap_or_default()
            .into_iter()
            .zip(member.stage_containers())
            .collect()
    }

    fn count_pods(&self, is_counted: impl Fn(&Member) -> bool) -> u32 {
        let counted = self.members.iter().filter(|member| is_counted(member));
        counted
            .map(|member| pods_at_once(&member.watched.job))
            .sum::<usize>() as u32
    }
}

impl Member {
    pub(super) fn stage_containers(&self) -> Vec<PodContainer<'_>> {
        let mut containers = containers_of_job(&self.watched.job);
        containers.retain(PodContainer::starts_agent);
        containers
    }

    fn numbers_its_runners(&self) -> bool {
        let sets_index = |container: &PodContainer| {
            container.has_variable(FIRST_INDEX) || container.variable("TMINUS_INDEX").is_some()
        };
        self.stage_containers().iter().any(sets_index)
    }

    fn own_count(&self) -> Option<u32> {
        self.stage_containers().last()?.settings().ok()?.runners
    }
}

/// Returns the container's own settings.
fn check_container(
    container: &PodContainer,
    wanted: &StageSettings,
) -> Result<StageSettings, SettingsError> {
    // To an agent, a switch that is off is the same as none.
    if wanted.split && container.variable(SPLIT_VARIABLE) == Some("false") {
        return Err(SettingsError::Contradiction {
            variable: SPLIT_VARIABLE,
            own: false.to_string(),
            wanted: true.to_string(),
        });
    }
    let own = container.settings()?;
    own.completed_by(wanted)?;
    Ok(own)
}
