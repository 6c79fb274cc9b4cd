//! Finds the commit and the build that a test ran for. A build server may provide only one of them.

use std::env;
use std::process::{Command, Stdio};

use record::Pipeline;

/// Of GitHub, GitLab, Jenkins, CircleCI, Buildkite, Drone and Azure Pipelines.
const COMMIT_VARIABLES: [&str; 7] = [
    "GITHUB_SHA",
    "CI_COMMIT_SHA",
    "GIT_COMMIT",
    "CIRCLE_SHA1",
    "BUILDKITE_COMMIT",
    "DRONE_COMMIT_SHA",
    "BUILD_SOURCEVERSION",
];
/// The same servers' links to a build, with variables in braces.
const BUILD_LINKS: [&str; 7] = [
    "{GITHUB_SERVER_URL}/{GITHUB_REPOSITORY}/actions/runs/{GITHUB_RUN_ID}",
    "{CI_JOB_URL}",
    "{BUILD_URL}",
    "{CIRCLE_BUILD_URL}",
    "{BUILDKITE_BUILD_URL}",
    "{DRONE_BUILD_LINK}",
    "{SYSTEM_COLLECTIONURI}{SYSTEM_TEAMPROJECT}/_build/results?buildId={BUILD_BUILDID}",
];

/// Reads the pipeline from this process's environment variables. Empty outside a known build server.
pub fn pipeline_from_environment() -> Pipeline {
    let mut pipeline = pipeline_from_variables(|name| env::var(name).ok());
    // A scripted Jenkins pipeline has no variable for its commit.
    if pipeline.address.is_some() && pipeline.commit.is_none() {
        pipeline.commit = checked_out_commit();
    }
    pipeline
}

fn pipeline_from_variables(read_variable: impl Fn(&str) -> Option<String>) -> Pipeline {
    let value_of = |name: &str| read_variable(name).filter(|value| !value.is_empty());
    // A scheduled build of Buildkite has `HEAD`.
    let commit = COMMIT_VARIABLES
        .into_iter()
        .filter_map(value_of)
        .find(|commit| commit != "HEAD");
    Pipeline {
        commit,
        address: BUILD_LINKS
            .into_iter()
            .find_map(|link| fill_in(link, value_of)),
    }
}

/// None if a variable is not set.
fn fill_in(template: &str, value_of: impl Fn(&str) -> Option<String>) -> Option<String> {
    let mut link = String::new();
    for part in template.split('{').skip(1) {
        let (name, text) = part.split_once('}')?;
        link += &value_of(name)?.replace(' ', "%20");
        link += text;
    }
    Some(link)
}

fn checked_out_commit() -> Option<String> {
    let output = Command::new("git")
        .args(["rev-parse", "--verify", "HEAD"])
        .stdin(Stdio::null())
        .output()
        .ok()?;
    output
        .status
        .success()
        .then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pipeline_is_found_on_each_build_server() {
        for (variables, commit, address) in [
            (
                vec![
                    ("GITHUB_SHA", "c0ffee"),
                    ("GITHUB_SERVER_URL", "https://github.com"),
                    ("GITHUB_REPOSITORY", "shop/shop"),
                    ("GITHUB_RUN_ID", "7"),
                ],
                Some("c0ffee"),
                Some("https://github.com/shop/shop/actions/runs/7"),
            ),
            (
                vec![("GIT_COMMIT", "c0ffee"), ("BUILD_URL", "http://ci/7/")],
                Some("c0ffee"),
                Some("http://ci/7/"),
            ),
            (vec![("CI_COMMIT_SHA", "c0ffee")], Some("c0ffee"), None),
            (vec![("BUILD_SOURCEVERSION", "c0ffee")], Some("c0ffee"), None),
            (
                vec![("BUILD_URL", "http://ci/7/"), ("GIT_COMMIT", "")],
                None,
                Some("http://ci/7/"),
            ),
            (vec![("BUILDKITE_COMMIT", "HEAD")], None, None),
            (
                vec![
                    ("SYSTEM_COLLECTIONURI", "https://ci/"),
                    ("SYSTEM_TEAMPROJECT", "My Shop"),
                    ("BUILD_BUILDID", "7"),
                ],
                None,
                Some("https://ci/My%20Shop/_build/results?buildId=7"),
            ),
            (vec![("HOME", "/root")], None, None),
        ] {
            let variables: std::collections::BTreeMap<_, _> = variables.into_iter().collect();
            let found = pipeline_from_variables(|name| {
                variables.get(name).map(|value| (*value).to_owned())
            });
            assert_eq!((found.commit.as_deref(), found.address.as_deref()), (commit, address));
        }
    }
}
