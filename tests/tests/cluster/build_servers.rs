//! The recipes of docs/pipelines.md in real runners: `act` for GitHub, and `gitlab-ci-local`. Both run without Docker.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use serde_json::json;
use tempfile::{NamedTempFile, TempDir};
use tminus_tests::job::kubeconfig;
use tminus_tests::{Process, Target, program, project, script};

use crate::recipes::run;

const STAND_IN_FOR_UPLOAD: &str = r#"
inputs: {name: {}, path: {}}
runs:
  using: composite
  steps: [{shell: bash, run: 'if [ -e ${{ inputs.path }} ]; then cp -r ${{ inputs.path }} "$ARTIFACTS"; fi'}]
"#;

#[derive(Clone, Copy)]
enum Server {
    GitHub,
    GitLab,
}

struct Pipeline {
    server: Server,
    page: String,
    kubeconfig: NamedTempFile,
    target: Target,
}

/// What a build has left.
struct Build {
    has_passed: bool,
    log: String,
    results: PathBuf,
    _directory: TempDir,
}

impl Pipeline {
    fn new(server: Server, namespace: &str) -> Self {
        run(
            &format!("tminus setup -n {namespace} --pod-security baseline | kubectl apply -f -"),
            &project(),
            &[],
        );
        let page = fs::read_to_string(project().join("docs/pipelines.md")).unwrap();
        Self {
            server,
            page: page.replace("-n load-test", &format!("-n {namespace}")),
            kubeconfig: kubeconfig(&format!("{namespace}-pipeline"), "tminus-scheduler"),
            target: Target::start("10.89.0.1:0", |_| Duration::ZERO).unwrap(),
        }
    }

    /// The first block of code below a heading.
    fn block(&self, heading: &str) -> &str {
        let (_before, section) = self.page.split_once(&format!("## {heading}\n")).unwrap();
        let block = section.split("```").nth(1).unwrap();
        block.split_once('\n').unwrap().1
    }

    /// `command`: replaces the recipe's `tminus run`.
    fn recipe(&self, command: Option<&str>) -> String {
        let recipe = self.block(match self.server {
            Server::GitHub => "GitHub Actions",
            Server::GitLab => "GitLab",
        });
        let own = recipe
            .lines()
            .find_map(|line| Some(&line[line.find("tminus run")?..]))
            .unwrap();
        recipe.replace(own, command.unwrap_or(own).trim())
    }

    /// Two pods that run this shell line.
    fn manifest(&self, line: &str) -> String {
        let read = |name| fs::read_to_string(script(name)).unwrap();
        let scripts = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "scripts"},
            "data": {"rows.js": read("rows.js"), "stress.js": read("limit-at-4-vus.js")}});
        let variables = [
            ("TARGET", &*self.target.url),
            ("TMINUS_NTP", "10.89.0.1"),
            ("K6_NO_USAGE_REPORT", "true"),
        ];
        let container = json!({"name": "k6", "image": "grafana/k6:2.2.0", "command": ["sh", "-c", line],
            "workingDir": "/scripts", "volumeMounts": [{"name": "scripts", "mountPath": "/scripts"}],
            "env": variables.map(|(name, value)| json!({"name": name, "value": value}))});
        let pod = json!({"containers": [container], "volumes": [{"name": "scripts", "configMap": {"name": "scripts"}}]});
        let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "shop"},
            "spec": {"parallelism": 2, "template": {"spec": pod}}});
        json!({"apiVersion": "v1", "kind": "List", "items": [scripts, job]}).to_string()
    }

    fn build(&self, line: &str, command: Option<&str>) -> Build {
        let directory = TempDir::new().unwrap();
        let home = directory.path();
        let checkout = home.join("checkout");
        write(&checkout.join("job.yaml"), &self.manifest(line));
        let recipe = self.recipe(command);
        let (mut runner, artifacts) = match self.server {
            Server::GitHub => (self.act(&recipe, home), home.to_owned()),
            Server::GitLab => (
                self.gitlab_ci_local(&recipe, &checkout),
                checkout.join(".gitlab-ci-local/artifacts/load-test"),
            ),
        };
        run(
            "git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm test",
            &checkout,
            &[],
        );

        let tools = project().join(".tools/pipeline-runners");
        let mut path =
            Vec::from(["bin", "usr/bin", "node_modules/.bin"].map(|name| tools.join(name)));
        path.push(program("tminus").with_file_name(""));
        path.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
        runner
            .current_dir(&checkout)
            .env("HOME", home)
            .env(
                "LD_LIBRARY_PATH",
                tools.join(format!("usr/lib/{}-linux-gnu", env::consts::ARCH)),
            )
            .env("PATH", env::join_paths(path).unwrap())
            .env("TMINUS_LEAD", "2s")
            .env_remove("KUBECONFIG");
        let mut process = Process::start(&mut runner);
        Build {
            has_passed: process.code() == 0,
            log: process.output(),
            results: artifacts.join("results/main"),
            _directory: directory,
        }
    }

    fn act(&self, recipe: &str, home: &Path) -> Command {
        let workflow = without(recipe, "    container:", "    env:")
            .replace(", queue: max", "")
            .replace("/tmp/kubeconfig", &home.join("kubeconfig").to_string_lossy())
            .replace("actions/upload-artifact@v4", "./upload")
            .replace("secrets.KUBECONFIG", "secrets.OF_PIPELINE");
        write(&home.join("checkout/.github/workflows/load.yaml"), &workflow);
        write(&home.join("checkout/upload/action.yml"), STAND_IN_FOR_UPLOAD);
        let mut act = Command::new("act");
        let secret = fs::read_to_string(self.kubeconfig.path()).unwrap();
        act.args(["workflow_dispatch", "-P", "ubuntu-24.04=-self-hosted"])
            .args(["--action-offline-mode", "--no-cache-server"])
            .args(["--container-daemon-socket", "-", "--secret", "OF_PIPELINE"])
            .env("OF_PIPELINE", secret)
            .env("ACT_DISABLE_VERSION_CHECK", "1")
            .env("ARTIFACTS", home);
        act
    }

    fn gitlab_ci_local(&self, recipe: &str, checkout: &Path) -> Command {
        write(&checkout.join(".gitlab-ci.yml"), &without(recipe, "  image:", "  script:"));
        let mut gitlab = Command::new("gitlab-ci-local");
        gitlab
            .args(["--shell-executor-no-image", "--variable"])
            .arg(format!("KUBECONFIG={}", self.kubeconfig.path().display()));
        gitlab
    }

    fn assert_colours_of_builds(&self) {
        let night = Some(self.block("A nightly stress test"));
        for (line, command, passes, verdict) in [
            ("k6 run rows.js", None, true, "passed: 1 of 1 threshold holds"),
            ("k6 run -e ENOUGH=100 rows.js", None, false, "failed with exit code 99"),
            ("k6 run rows.js && k6 run rows.js", None, true, "passed: 2 tests"),
            (
                "k6 run -e ABORTS=1 stress.js && true",
                night,
                true,
                "passed at its limit: the load that held was 8 VUs",
            ),
            ("k6 run stress.js && exit 3", night, false, "failed with exit code 3"),
        ] {
            let Build { has_passed, log, results, .. } = &self.build(line, command);
            assert_eq!(*has_passed, passes, "{line}: {log}");
            let read = |name| fs::read_to_string(results.join(name)).unwrap_or_default();
            assert!(read("summary.md").contains(verdict), "{line}: {log}");
            assert_eq!(read("junit.xml").contains("<failure"), !passes, "{line}");
        }
    }
}

/// Removes a key of a recipe, up to the next one.
fn without(recipe: &str, key: &str, next_key: &str) -> String {
    let find = |key| recipe.find(key).unwrap();
    [&recipe[..find(key)], &recipe[find(next_key)..]].concat()
}

fn write(path: &Path, text: &str) {
    fs::create_dir_all(path.with_file_name("")).unwrap();
    fs::write(path, text).unwrap();
}

#[test]
#[ignore = "make test-recipes runs it"]
fn the_recipe_for_github_works_in_act() {
    let pipeline = Pipeline::new(Server::GitHub, "github");
    pipeline.assert_colours_of_builds();
    // After a cancelled build, there may be no result.
    let without_result = pipeline.build("", Some("echo no result"));
    assert!(without_result.has_passed, "{}", without_result.log);
}

#[test]
#[ignore = "make test-recipes runs it"]
fn the_recipe_for_gitlab_works_in_gitlab_ci_local() {
    Pipeline::new(Server::GitLab, "gitlab").assert_colours_of_builds();
}
