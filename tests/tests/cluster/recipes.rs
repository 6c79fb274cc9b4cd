//! The shell lines of docs/pipelines.md, and those that write its kubeconfig, as they stand, on a real cluster.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use tminus_tests::job::kubectl;
use tminus_tests::{Target, as_with_enough_cpu, program, project, until};

/// The namespace that the page has.
const NAMESPACE: &str = "load-test";
/// The namespace of the CronJob on the page.
const NIGHTLY: &str = "load-test-nightly";

/// The lines with a `$ ` in front, and what follows them until the end of the block.
fn console_lines(page: &str) -> String {
    let mut lines = String::new();
    let mut is_console = false;
    for line in page.lines() {
        if line.starts_with("```") {
            is_console = line == "```console";
        } else if is_console {
            lines += line.trim_prefix("$ ");
            lines.push('\n');
        }
    }
    lines
}

/// The commands of the steps: `sh '…'` in Jenkins, `run: …` at GitHub, and items of lists at GitLab.
pub fn steps(page: &str) -> Vec<String> {
    let mut steps = Vec::new();
    let mut is_recipe = false;
    for line in page.lines() {
        if line.starts_with("```") {
            is_recipe = line == "```yaml" || line == "```groovy";
        }
        let line = line.trim();
        let of_jenkins = line
            .strip_prefix("sh '")
            .and_then(|rest| rest.strip_suffix('\''));
        let of_github = line
            .strip_prefix("run: ")
            .or_else(|| line.strip_prefix("- run: "));
        let of_gitlab = line.strip_prefix("- ").filter(|item| {
            let item = item.trim_start_matches('\'');
            ["tminus ", "if [", "curl ", "jq "]
                .iter()
                .any(|program| item.starts_with(program))
        });
        if is_recipe && let Some(step) = of_jenkins.or(of_github).or(of_gitlab) {
            steps.push(step.trim_matches('\'').to_owned());
        }
    }
    steps
}

/// Runs lines in a shell, as a pipeline does.
pub fn run(lines: &str, directory: &Path, variables: &[(&str, &str)]) {
    let scheduler = program("tminus");
    let programs = scheduler.parent().unwrap().display();
    let search_path = std::env::var("PATH").unwrap();
    let output = Command::new("bash")
        .args(["-euc", lines])
        .current_dir(directory)
        .env("PATH", format!("{programs}:{search_path}"))
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "{lines}: {said}{}",
        String::from_utf8_lossy(&output.stdout)
    );
}

fn assert_nightly_job_succeeds() {
    let last_phase = until("the end of the nightly Job", || {
        let phases = "jsonpath={.items[*].status.phase}";
        let phase = kubectl(&["-n", NIGHTLY, "get", "pods", "-o", phases]);
        (phase == "Succeeded" || phase == "Failed").then_some(phase)
    });
    let log = kubectl(&["-n", NIGHTLY, "logs", "job/try", "--timestamps"]);
    assert_eq!(last_phase, "Succeeded", "{log}");
}

#[test]
fn the_recipes_work_as_they_stand() {
    let page = fs::read_to_string(project().join("docs/pipelines.md")).unwrap();
    let directory = TempDir::new().unwrap();
    let directory = directory.path();
    // The recipes have a gate, so the Job's requests take too long for a busy machine to move their time.
    let latency = |path: &str| Duration::from_secs(u64::from(path == "/"));
    let target = Target::start("10.89.0.1:0", latency).unwrap();
    let job = fs::read_to_string(project().join("examples/job.yaml")).unwrap();
    // The cloud's time servers are no business of a test.
    let job = job
        .replace("http://target", &target.url)
        // The recipes must abort their Job whatever name the manifest gives it.
        .replace("{name: load-test}", "{name: k6-job}")
        .replace("env: [", "env: [{name: TMINUS_NTP, value: 10.89.0.1}, ")
        .replace("p(95)<500", "p(95)<5000")
        .replace("duration: '30s'", "duration: '2s'");
    fs::write(directory.join("job.yaml"), job).unwrap();
    let script = format!(
        "import http from 'k6/http'; open('users.csv'); export default () => {{ http.get('{}/nightly'); }}",
        target.url
    );
    fs::write(directory.join("script.js"), script).unwrap();
    fs::write(directory.join("users.csv"), "user,password").unwrap();

    // The page takes its namespace and its kubeconfig from the guide. Its pods must also suit the stricter default.
    let guide = fs::read_to_string(project().join("docs/baked-image.md")).unwrap();
    let preparation = console_lines(&guide).replace(" --pod-security baseline", "");
    let lines = (preparation + &console_lines(&page))
        .replace("registry.example.com/tminus-scheduler:VERSION", "tminus-scheduler:1")
        .replace("args: [run,", "args: [run, --ntp, 10.89.0.1, --late-tolerance, 1m,");
    run(&lines, directory, &[]);
    // The node has room for only one of these tests at a time, beside those of others.
    assert_nightly_job_succeeds();
    assert_eq!(target.requests("/nightly").len(), 6);

    let steps = steps(&page);
    // Four runs, what precedes and follows them, and three messages.
    assert_eq!(steps.len(), 11, "{steps:#?}");
    let path = |name: &str| directory.join(name).to_string_lossy().into_owned();
    let (kubeconfig, job_summary) = (path("pipeline.kubeconfig"), path("job-summary.md"));
    let content = fs::read_to_string(&kubeconfig).unwrap();
    let webhook = format!("{}/chat", target.url);
    let teams_webhook = format!("{}/teams", target.url);
    let variables = [
        ("KUBECONFIG", &*kubeconfig),
        ("CONTENT", &content),
        ("GITHUB_STEP_SUMMARY", &job_summary),
        ("CI_JOB_STATUS", "canceled"),
        ("GITLAB_TOKEN", "a-token"),
        ("CI_API_V4_URL", &target.url),
        ("CI_PROJECT_ID", "7"),
        ("CI_MERGE_REQUEST_IID", "8"),
        ("CHAT_WEBHOOK", &webhook),
        ("TEAMS_WEBHOOK", &teams_webhook),
    ];
    for step in &steps {
        run(step, directory, &variables);
    }
    for path in ["/projects/7/merge_requests/8/notes", "/chat", "/teams"] {
        assert_eq!(target.requests(path).len(), 1, "{path}");
    }
    let summary = fs::read_to_string(&job_summary).unwrap();
    assert!(as_with_enough_cpu(&summary).starts_with("### ✓ Job load-test"), "{summary}");
    assert!(directory.join("history/history.html").exists());
    let of_pipeline = format!("{NAMESPACE}-pipeline");
    kubectl(&["delete", "namespace", NAMESPACE, &of_pipeline, NIGHTLY, "--wait=false"]);
}
