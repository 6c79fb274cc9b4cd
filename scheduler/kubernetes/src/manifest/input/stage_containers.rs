//! Finds the stages of a load test in a Job: the containers that run k6. The last of them runs the main test, and
//! is usually a regular container.

use k8s_openapi::api::batch::v1::Job;
use model::Error;
use program::warn_once;
use protocol::StageName;

use crate::job_objects;
use crate::job_objects::PodContainer;

const WORDS_BEFORE_TEST: &str = "warm seed setup init pre smoke";
const WORDS_OF_TEST: &str = "k6 xk6 load test perf stress runner";
const WORDS_AFTER_TEST: &str = "upload publish promote report notify done";

/// A stage, and the container that runs it.
pub struct StageContainer<'a> {
    pub name: StageName,
    pub container: PodContainer<'a>,
}

/// Finds the stages among a pod's containers, in the order in which the pod runs them.
///
/// `named_by_user`: stages with their containers' names, from `--stage NAME=CONTAINER`.
pub fn find_stages<'a>(
    containers: Vec<PodContainer<'a>>,
    named_by_user: &[(StageName, String)],
) -> Result<Vec<StageContainer<'a>>, Error> {
    let mut stages = Vec::new();
    let mut unassigned_containers = Vec::new();
    for container in containers {
        if let Some(name) = stage_of(&container, named_by_user) {
            stages.push(StageContainer { name, container });
        } else if !container.is_init {
            unassigned_containers.push(container);
        }
    }

    let has_main_stage = stages
        .iter()
        .any(|stage| !stage.container.is_init || stage.name == StageName::main());
    if !has_main_stage && unassigned_containers.len() == 1 {
        let container = unassigned_containers.remove(0);
        match stages.last_mut() {
            Some(last) if named_by_user.is_empty() && only_follows(&container, last) => {
                warn_once(format!(
                    "the init container {} is taken for the main test, and {} for a step after it: say which runs the test with --stage main=CONTAINER",
                    last.container.spec.name, container.spec.name
                ));
                last.name = StageName::main();
            }
            // Its image's entrypoint may run k6.
            _ => stages.push(StageContainer { name: StageName::main(), container }),
        }
    }
    if stages.is_empty() {
        return Err(Error::Usage(
            "no container of this Job seems to run k6: specify the one that does with --stage main=CONTAINER"
                .to_owned(),
        ));
    }
    Ok(stages)
}

/// Whether a pod's only regular container, which shows no k6, seems to be a step after the test, such as an upload.
fn only_follows(container: &PodContainer, last_stage: &StageContainer) -> bool {
    let init = &last_stage.container;
    if init.starts_agent() {
        return init.stage() == Some(StageName::main());
    }
    let name = &container.spec.name;
    let image = container.spec.image.as_deref().unwrap_or_default();
    let image_name = image.rsplit('/').next().unwrap_or(image);
    let may_have_k6 = container.spec.image == init.spec.image
        || has_word(image_name, WORDS_OF_TEST)
        || has_word(name, WORDS_OF_TEST);
    !has_word(&init.spec.name, WORDS_BEFORE_TEST)
        && (has_word(name, WORDS_AFTER_TEST) || !may_have_k6)
}

/// Whether a word of the name begins like one of these.
fn has_word(name: &str, beginnings: &str) -> bool {
    let mut words = name.split(|char: char| !char.is_ascii_alphanumeric());
    words.any(|word| {
        beginnings
            .split(' ')
            .any(|beginning| word.starts_with(beginning))
    })
}

/// For a Job whose images contain the agent: an init container with plain k6 is no stage if its image may lack the agent,
/// or if the manifest was made for tminus, and leaves it out.
pub fn leave_plain_k6_alone(
    stages: &mut Vec<StageContainer>,
    named_by_user: &[(StageName, String)],
) {
    let Some(main_test) = stages.last() else {
        return;
    };
    let image_with_agent = main_test.container.spec.image.clone();
    let is_made_for_tminus = main_test.container.starts_agent();
    stages.retain(|StageContainer { container, .. }| {
        let is_named = named_by_user
            .iter()
            .any(|(_stage, name)| *name == container.spec.name);
        let can_be_stage = container.spec.image == image_with_agent && !is_made_for_tminus;
        is_named || can_be_stage || !container.is_plain_k6_before_test()
    });
}

/// Warns of containers that run k6 but are not stages, for example if the user chose one of two with `--stage`.
pub fn warn_of_other_tests(job: &Job, stages: &[StageContainer]) {
    for container in job_objects::containers_of_job(job) {
        let name = &container.spec.name;
        let is_stage = stages
            .iter()
            .any(|stage| stage.container.spec.name == *name);
        // `warn_of_surprises` names plain k6 in an init container.
        if !is_stage && definitely_runs_k6(&container) && !container.is_plain_k6_before_test() {
            warn_once(format!(
                "the container {name} also runs k6: it starts as soon as its pod does, and the result does not \
                 include it. To run both tests together, make them scenarios of one script"
            ));
        }
    }
}

/// Stricter than `runs_k6`, which accepts the bare arguments `run FILE`, although they may be for another program. The
/// container's command or its image has to name k6 too.
fn definitely_runs_k6(container: &PodContainer) -> bool {
    // If the container sets `command`, `runs_k6` has seen the program's name, and not only its arguments.
    let names_program = container.spec.command.is_some();
    let image = container.spec.image.as_deref().unwrap_or_default();
    container.runs_k6() && (names_program || image.contains("k6"))
}

/// The stage that a container runs. `None` if neither the user nor the container's command says that it runs k6.
fn stage_of(container: &PodContainer, named_by_user: &[(StageName, String)]) -> Option<StageName> {
    for (stage, container_name) in named_by_user {
        if *container_name == container.spec.name {
            return Some(stage.clone());
        }
    }

    let stage = if container.is_init {
        warm_up_name(container)
    } else {
        StageName::main()
    };
    let is_stage_taken = named_by_user
        .iter()
        .any(|(named_stage, _container)| *named_stage == stage);
    if is_stage_taken {
        // The user named another container for this stage. This one may run a program whose command looks like k6's,
        // such as `collector run`.
        return None;
    }
    let seems_to_run_k6 =
        container.runs_k6() || container.starts_agent() || container.is_added_warm_up();
    if seems_to_run_k6 { Some(stage) } else { None }
}

/// A warm-up is named after its init container. The names `main`, `abort` and `kill` get the prefix `init-`, because
/// they are taken: by the main test, and by the messages that stop the runners.
fn warm_up_name(container: &PodContainer) -> StageName {
    let name = &container.spec.name;
    if name == protocol::MAIN || job_objects::is_reserved(name) {
        return StageName::new(format!("init-{name}"));
    }
    StageName::new(name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn plain_k6_in_an_init_container_is_a_stage_only_if_the_agent_may_be_meant() {
        for (image, flag, variable, stages) in [
            ("baked", "--quiet", "A", 2),
            ("baked", "--quiet", "TMINUS_RUN", 1),
            ("baked", "--paused", "TMINUS_RUN", 2),
            ("other", "--quiet", "A", 1),
        ] {
            let seed =
                json!({"name": "seed", "image": image, "command": ["k6", "run", flag, "seed.js"]});
            let main = json!({"name": "k6", "image": "baked", "args": ["run", "a.js"], "env": [{"name": variable}]});
            let pod = json!({"initContainers": [seed], "containers": [main]});
            let spec = serde_json::from_value(pod.clone()).unwrap();
            let mut found = find_stages(job_objects::containers(&spec), &[]).unwrap();
            leave_plain_k6_alone(&mut found, &[]);
            assert_eq!(found.len(), stages, "{pod}");
        }
    }

    #[test]
    fn a_stage_is_a_container_that_runs_k6() {
        let k6 = json!({"name": "k6", "args": ["run", "a.js"]});
        // This is another program with arguments like k6's.
        let collector = json!({"name": "collector", "args": ["run", "a.conf"]});
        let tests = json!({"name": "tests"});
        let main = [("main".into(), "k6".to_owned())];
        let abort = json!({"name": "abort", "args": ["run", "a.js"]});
        let init_main = json!({"name": "main", "args": ["run", "a.js"]});
        for (init, containers, named, expected) in [
            (vec![], vec![&k6], &[][..], vec!["/containers/0 main"]),
            (vec![], vec![&tests], &[], vec!["/containers/0 main"]),
            (vec![&k6], vec![&tests], &[], vec!["/initContainers/0 k6", "/containers/0 main"]),
            // These names have another meaning.
            (
                vec![&abort, &init_main],
                vec![&k6],
                &[],
                vec![
                    "/initContainers/0 init-abort",
                    "/initContainers/1 init-main",
                    "/containers/0 main",
                ],
            ),
            (
                vec![],
                vec![&collector, &k6],
                &[],
                vec!["/containers/0 main", "/containers/1 main"],
            ),
            (vec![], vec![&collector, &k6], &main, vec!["/containers/1 main"]),
        ] {
            let pod = json!({"initContainers": init, "containers": containers});
            let spec = serde_json::from_value(pod.clone()).unwrap();
            let mut stages = Vec::new();
            for stage in find_stages(job_objects::containers(&spec), named).unwrap() {
                stages.push(format!("{} {}", stage.container.json_pointer(), stage.name));
            }
            assert_eq!(stages, expected, "{pod}");
        }
    }

    #[test]
    fn a_container_after_k6_is_the_main_test_unless_it_seems_to_be_a_later_step() {
        for (init, regular, image, named, main) in [
            ("k6", "results", "amazon/aws-cli", None, "k6"),
            ("load", "upload", "grafana/k6", None, "load"),
            ("warm-up", "shop", "shop:1", None, "shop"),
            ("first", "shop", "shop-load-tests:1", None, "shop"),
            ("smoke", "shop", "shop:1", Some("smoke"), "smoke"),
            ("k6", "shop", "shop:1", Some("shop"), "shop"),
        ] {
            let pod = serde_json::json!({
                "initContainers": [{"name": init, "image": "grafana/k6", "args": ["run", "a.js"]}],
                "containers": [{"name": regular, "image": image}],
            });
            let pod = serde_json::from_value(pod).unwrap();
            let named: Vec<_> = named
                .map(|name| (StageName::main(), name.to_owned()))
                .into_iter()
                .collect();
            let last = find_stages(job_objects::containers(&pod), &named)
                .unwrap()
                .pop()
                .unwrap();
            assert_eq!((&*last.name, last.container.spec.name.as_str()), ("main", main));
        }
    }
}
