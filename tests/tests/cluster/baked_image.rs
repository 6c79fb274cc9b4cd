//! The agent in the user's own image, as docs/baked-image.md describes it. The target's record is the judge.

mod alone;
mod start_only;
mod suites;

use std::fs;
use std::process::Command;
use std::sync::Once;
use std::thread;
use std::time::Duration;

use serde_json::Value;
use tempfile::{NamedTempFile, TempDir};
use tminus_tests::job::{apply, build_image, kubeconfig, kubectl, try_kubectl};
use tminus_tests::schema::assert_valid_summaries;
use tminus_tests::{Local, Process, Target, k6, program, project, script};

use crate::entrypoint_shapes::{Behaviour, Container, SHAPES};
use crate::recipes::{run, steps};

const IMAGE: &str = "registry.example.com/shop-tests:1";
/// The same with an entrypoint script, which runs the variable `STEP` after k6.
const IMAGE_WITH_SCRIPT: &str = "registry.example.com/shop-tests:script";
/// In place of a release's archive, the agent comes from an image of the test cluster.
const COPY_AGENT: &str = "COPY --from=tminus-k6:1 /usr/local/bin/tminus-agent";

/// Someone who has followed the page's first two steps, in a namespace of their own.
struct Reader {
    /// Of the namespace and of the Job.
    name: String,
    page: String,
    directory: TempDir,
    target: Target,
    kubeconfig: NamedTempFile,
}

impl Reader {
    fn new(name: &str) -> Self {
        static BAKED: Once = Once::new();
        let page = fs::read_to_string(project().join("docs/baked-image.md"))
            .unwrap()
            .replace("load-test", name);
        let directory = TempDir::new().unwrap();
        fs::copy(script("rows.js"), directory.path().join("script.js")).unwrap();
        BAKED.call_once(|| {
            // Nothing can be pulled, and the test cluster has this image under another name.
            let dockerfile = block(&page, "Dockerfile")
                .replace("grafana/k6:2.4.0", "k6:1")
                .replace("COPY tminus-agent", COPY_AGENT);
            fs::copy(script("entrypoint.sh"), directory.path().join("run.sh")).unwrap();
            for name in ["a.js", "b.js"] {
                // Scripts with the same content would be one test.
                let code = fs::read_to_string(script("suite.js")).unwrap();
                fs::write(directory.path().join(name), format!("{code}// {name}\n")).unwrap();
            }
            fs::copy(script("own-verdict.js"), directory.path().join("own.js")).unwrap();
            fs::copy(script("two-lengths.js"), directory.path().join("pack.js")).unwrap();
            fs::copy(script("busy.js"), directory.path().join("busy.js")).unwrap();
            let dockerfile = dockerfile + "COPY pack.js own.js busy.js /tests/\n";
            let with_script = dockerfile.replace(r#""k6"]"#, r#""/tests/run.sh"]"#)
                + "COPY run.sh a.js b.js /tests/\n";
            for (image, dockerfile) in [(IMAGE, dockerfile), (IMAGE_WITH_SCRIPT, with_script)] {
                build_image(image, &dockerfile, directory.path());
            }
        });
        // The page's commands for the kubeconfig are left to the tests in `recipes.rs`.
        let setup = block(&page, "console").strip_prefix("$ ").unwrap();
        run(setup, directory.path(), &[]);
        Self {
            name: name.to_owned(),
            page,
            directory,
            target: Target::start("10.89.0.1:0", |_| Duration::ZERO).unwrap(),
            kubeconfig: kubeconfig(&format!("{name}-pipeline"), "tminus-scheduler"),
        }
    }

    /// The page's Job with requests and limits.
    fn job(&self, runners: usize, variables: &str) -> String {
        let resources = "resources: {requests: {memory: 256Mi}, limits: {memory: 1Gi}}";
        self.first_job(runners, variables)
            .replace("env:", &format!("{resources}\n          env:"))
    }

    /// The page's Job without an index, and without the replacement of evicted pods.
    fn smallest_job(&self, runners: usize, variables: &str) -> String {
        let mut job = self.first_job(runners, variables);
        let find = |text| job.find(text).unwrap();
        job.replace_range(find("  completionMode:")..find("  template:"), "  backoffLimit: 0\n");
        job
    }

    fn first_job(&self, runners: usize, variables: &str) -> String {
        let job = block(&self.page, "yaml").replace("  # new", "");
        self.fill_in(&job, runners, variables)
    }

    /// Adds variables such as `ENOUGH=4` to each container.
    fn fill_in(&self, job: &str, runners: usize, variables: &str) -> String {
        let mut lines = "env:".to_owned();
        for variable in
            format!("K6_NO_USAGE_REPORT=true TMINUS_NTP=api-server {variables}").split_whitespace()
        {
            let (name, value) = variable.split_once('=').unwrap();
            lines += &format!("\n            - {{name: {name}, value: '{value}'}}");
        }
        // A container without `TMINUS_NTP` would ask the cloud's time servers, which are no business of a test.
        assert_eq!(job.matches("env:").count(), job.matches("image:").count());
        job.replace(": 6\n", &format!(": {runners}\n"))
            .replace("http://shop", &self.target.url)
            .replace("env:", &lines)
    }

    /// The page's Job with two pods and no warm-up. With a `step`, an entrypoint script runs that after k6.
    fn job_with_step(&self, step: Option<&str>) -> String {
        let job = without_warm_up(&self.job(2, ""));
        match step {
            Some(step) => job
                .replace(IMAGE, IMAGE_WITH_SCRIPT)
                .replace("env:", &format!("env:\n            - {{name: STEP, value: '{step}'}}")),
            None => job,
        }
    }

    fn save(&self, job: &str) {
        fs::write(self.directory.path().join("job.yaml"), job).unwrap();
    }

    fn deploy(&self, job: &str) {
        kubectl(&["-n", &self.name, "delete", "jobs", "--all"]);
        apply(&job.replace("metadata: {", &format!("metadata: {{namespace: {}, ", self.name)));
    }

    fn tminus(&self, words: &str) -> Process {
        let mut command = Command::new(program("tminus"));
        command
            .args(words.split_whitespace())
            .args(["-n", &self.name])
            .current_dir(&self.directory);
        Process::start(
            command
                .env("KUBECONFIG", self.kubeconfig.path())
                .env("TMINUS_LEAD", "2s")
                .env("TMINUS_RESULTS", "results"),
        )
    }

    fn start(&self, options: &str) -> Process {
        self.tminus(&format!("start --job {} {options}", self.name))
    }

    fn result(&self) -> Value {
        self.json("summary.json")
    }

    /// A file of the main test's result.
    fn json(&self, path: &str) -> Value {
        let json = fs::read(self.directory.path().join("results/main").join(path)).unwrap();
        serde_json::from_slice(&json).unwrap()
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        let _ = try_kubectl(&[
            "delete",
            "namespace",
            &self.name,
            &format!("{}-pipeline", self.name),
            "--wait=false",
        ]);
        if !thread::panicking() {
            assert_valid_summaries(self.directory.path());
        }
    }
}

/// A page's first block of code in this language.
fn block<'a>(page: &'a str, language: &str) -> &'a str {
    let (_before, rest) = page.split_once(&format!("```{language}\n")).unwrap();
    rest.split_once("```").unwrap().0
}

fn without_warm_up(job: &str) -> String {
    let find = |text| job.find(text).unwrap();
    [&job[..find("      initContainers:")], &job[find("      containers:")..]].concat()
}

#[test]
fn each_build_of_the_pages_pipeline_sends_each_row_once() {
    let reader = Reader::new("baked");
    let with_start_only = reader.page.replace(" --wait ", " --wait --start-only ");
    for (runners, page, iterations) in [
        (6, &with_start_only, "/tminus/totals/iterations"),
        (2, &reader.page, "/metrics/iterations/count"),
    ] {
        reader.target.forget();
        reader.save(&reader.job(runners, ""));
        for step in steps(page) {
            run(
                &step,
                reader.directory.path(),
                &[("KUBECONFIG", &reader.kubeconfig.path().to_string_lossy())],
            );
        }
        assert_eq!(reader.target.rows("warmup"), (0..20 * runners).collect::<Vec<_>>());
        assert_eq!(reader.target.rows("main"), (0..12 * runners).collect::<Vec<_>>());
        assert_eq!(*reader.result().pointer(iterations).unwrap(), 12 * runners);
        let mut requests = reader.target.all_requests();
        requests.sort_by_key(|(_path, at)| *at);
        assert!(
            requests.is_sorted_by_key(|(path, _at)| path.starts_with("/main")),
            "the stages overlap"
        );
    }
}

#[test]
fn run_and_start_give_the_same_counts_and_verdict() {
    let [by_script, by_manifest, by_start] =
        ["by-script", "by-manifest", "by-start"].map(Reader::new);
    for (options, step, rows, setups, counted, code) in [
        ("--threshold http_reqs{name:row}:count==24", None, 24, 2, 24, 0),
        (
            "--split --setup once --threshold http_reqs{name:row}:count>12",
            None,
            12,
            1,
            12,
            99,
        ),
        ("--skip-first 5m", None, 24, 2, 0, 99),
        ("--threshold typo:count>0", None, 0, 0, 0, 104),
        ("", Some("sleep 2"), 24, 2, 24, 0),
        // Each runner alone misses this threshold.
        ("--threshold iterations:count>12", Some("sleep 2; exit 3"), 24, 2, 24, 3),
    ] {
        by_manifest.save(&by_manifest.job_with_step(step));
        by_start.deploy(&by_start.job_with_step(step));
        let source = if step.is_some() {
            // A script's Job has no entrypoint. This one has nothing for tminus, which must keep its `command:`.
            let job = by_script
                .job_with_step(step)
                .replace("TMINUS_RUN\n", "UID\n");
            by_script.save(&job.replace("args:", "command: [/tests/run.sh]\n          args:"));
            "-f job.yaml --agent none".to_owned()
        } else {
            format!(
                "script.js --runners 2 --ntp 10.89.0.1 --requests cpu=10m -e TARGET={}",
                by_script.target.url
            )
        };
        for (reader, mut tminus) in [
            (&by_script, by_script.tminus(&format!("run {source} {options}"))),
            (&by_manifest, by_manifest.tminus(&format!("run -f job.yaml {options}"))),
            (&by_start, by_start.start(&format!("--wait {options}"))),
        ] {
            let case = format!("{} {options}: {}", reader.name, tminus.ends_with(code));
            assert_eq!(reader.target.rows("main"), (0..rows).collect::<Vec<_>>(), "{case}");
            assert_eq!(reader.target.requests("/main/setup").len(), setups, "{case}");
            let iterations = reader.result()["metrics"]["iterations"]["count"].as_u64();
            assert_eq!(iterations.unwrap_or_default(), counted, "{case}");
            reader.target.forget();
            if step.is_some() {
                let end = if code == 0 { "condition=Complete" } else { "condition=Failed" };
                kubectl(&[
                    "-n",
                    &reader.name,
                    "wait",
                    "job",
                    &reader.name,
                    "--for",
                    end,
                    "--timeout=3m",
                ]);
                let pods = kubectl(&[
                    "-n",
                    &reader.name,
                    "get",
                    "pods",
                    "-o",
                    "jsonpath={.items[*].status.phase}",
                ]);
                assert!(
                    pods.matches(if code == 0 { "Succeeded" } else { "Failed" })
                        .count()
                        >= 2,
                    "{pods}: {case}"
                );
            }
        }
        if let Some(step) = step {
            assert_eq!(rows_of_local(options, step, code), (0..rows).collect::<Vec<_>>());
        }
    }
}

#[test]
fn entrypoint_scripts_behave_as_with_plain_k6() {
    let image = "registry.example.com/shop-tests:entrypoints";
    let [by_manifest, by_start] = ["scripts-run", "scripts-start"].map(Reader::new);
    build_image_with_agent_as_k6(image);
    for (number, test, verdict) in
        [(0, "short failing", 99), (1, "long passing", 0), (2, "long failing", 99)]
    {
        let (command, code) = SHAPES[number];
        let expected =
            Container::new(code, &k6()).run_with_plain_k6(command, test, &by_start.target);
        let words = command
            .replace("run.sh", &format!("run-{number}.sh"))
            .replace(' ', ", ");
        let job_of = |reader: &Reader, agent: &str| {
            without_warm_up(&reader.job(2, &format!("TEST={}", test.replace(' ', "-"))))
                .replace(IMAGE, image)
                .replace(
                    "args: [run, --paused, /tests/script.js]",
                    &format!("command: [{agent}{words}]"),
                )
        };
        by_manifest.save(&job_of(&by_manifest, "").replace("TMINUS_RUN\n", "UID\n"));
        // With the default backoffLimit, the Job replaces the pods that fail.
        by_start.deploy(
            &job_of(&by_start, "tminus-agent, --, ").replace("backoffLimitPerIndex: 0", ""),
        );
        for (reader, mut tminus) in [
            (&by_manifest, by_manifest.tminus("run -f job.yaml --agent none --split")),
            (&by_start, by_start.start("--wait --split")),
        ] {
            let case = format!("{} {code}: {}", reader.name, tminus.ends_with(verdict));
            assert_eq!(reader.target.requests("/order").len(), 4, "{case}");
            reader.target.forget();
            let result = reader.result();
            assert_eq!(result["metrics"]["iterations"]["count"], 4, "{case}");
            for index in 0..2 {
                let pod = result["tminus"]["runners"][index]["runner"]
                    .as_str()
                    .unwrap();
                assert_eq!(behaviour_of_pod(&reader.name, pod), expected, "{case}");
            }
        }
    }
}

/// The manual's image for a script that names k6 by its path, as these then do.
fn build_image_with_agent_as_k6(image: &str) {
    let directory = TempDir::new().unwrap();
    for (number, (_command, code)) in SHAPES[..3].iter().enumerate() {
        let file = directory.path().join(format!("run-{number}.sh"));
        fs::write(file, format!("#!{}\n", code.replace("k6 ", "/usr/bin/k6 "))).unwrap();
    }
    for name in ["step", "test.js"] {
        fs::copy(script("entrypoints").join(name), directory.path().join(name)).unwrap();
    }
    let page = fs::read_to_string(project().join("docs/entrypoint-scripts.md")).unwrap();
    let lines = block(&page, "Dockerfile").replace("COPY tminus-agent", COPY_AGENT);
    let dockerfile =
        format!("FROM k6:1\n{lines}COPY --chown=12345 --chmod=755 . /tests/\nWORKDIR /tests\n");
    build_image(image, &dockerfile, directory.path());
}

fn behaviour_of_pod(namespace: &str, pod: &str) -> Behaviour {
    let field = "jsonpath={.status.containerStatuses[0].state.terminated.exitCode}";
    let exit_code = kubectl(&["-n", namespace, "get", "pod", pod, "-o", field]);
    let log = kubectl(&["-n", namespace, "logs", pod]);
    let steps = log
        .lines()
        .rev()
        .find_map(|line| line.strip_prefix("steps: "));
    Behaviour {
        steps: steps.unwrap_or(&log).to_owned(),
        exit_code: exit_code.parse().unwrap(),
    }
}

/// Runs the entrypoint script in two runners on this machine.
fn rows_of_local(options: &str, step: &str, code: i32) -> Vec<usize> {
    let local = Local::default();
    let mut command =
        local.command(&[], &format!("--runners 2 --command-runs per-runner {options} --"));
    command
        .arg(script("entrypoint.sh"))
        .arg("run")
        .arg(script("rows.js"));
    command.env("STEP", format!("echo >>steps; {step}"));
    let output = Process::start(command.env_remove("TMINUS_AGENT")).ends_with(code);
    let steps = fs::read_to_string(local.directory.path().join("steps")).unwrap();
    assert_eq!(steps.lines().count(), 2, "once in each runner: {output}");
    local.target.rows("main")
}

#[test]
fn two_lines_judge_as_one_does() {
    let reader = Reader::new("two-lines");
    // With --split, a runner has 10 iterations of the warm-up, and 6 of the main test.
    for (enough, option, codes, rows) in [
        (12, "", [0, 0], 12),
        (21, "", [99, 99], 0),
        (21, "--on-failure continue", [0, 99], 12),
    ] {
        let [first_code, code] = codes;
        reader.target.forget();
        reader.deploy(&reader.job(2, &format!("ENOUGH={enough} K6_OUT=json")));
        reader
            .start(&format!("--stage warmup --split {option}"))
            .ends_with(first_code);
        assert_eq!(reader.target.rows("warmup"), (0..20).collect::<Vec<_>>());
        let output = reader.start("--stage main --wait").ends_with(code);
        assert_eq!(reader.target.rows("main"), (0..rows).collect::<Vec<_>>(), "{output}");
        assert_eq!(reader.result()["tminus"]["exitCode"], code);

        let status = reader.tminus("status --job two-lines").ends_with(0);
        assert!(status.starts_with("warmup: start time"), "{status}");
        assert_eq!(status.contains("main: aborted"), rows == 0, "{status}");
        assert!(!status.contains("exit code"), "{status}");
        let log = kubectl(&["-n", &reader.name, "logs", "job/two-lines", "-c", "warmup"]);
        assert!(log.contains(r#""tminus_stage":"warmup""#), "{log}");
    }
}

#[test]
fn a_job_that_would_give_a_wrong_result_gets_no_load() {
    let reader = Reader::new("mistakes");
    let job = reader.job(2, "");
    let without_last_run = job.rsplit_once("- name: TMINUS_RUN").unwrap().0;
    let without_index = job
        .replace("completionMode: Indexed", "")
        .replace("PerIndex", "");
    for (job, options, says) in [
        (without_last_run, "", "container main:\n  - name: TMINUS_RUN"),
        (
            &reader.job(2, "TMINUS_RUNNERS=4"),
            "--split",
            "TMINUS_RUNNERS is 4, but this test needs 2",
        ),
        (&reader.job(2, "TMINUS_SPLIT=false"), "--split", "TMINUS_SPLIT is false"),
        (&job, "--split --runners 1", "--split needs all 2 pods"),
        (&without_index, "--split", "completionMode: Indexed"),
        (&reader.job(2, "TMINUS_GRACE=long"), "", "TMINUS_GRACE: invalid value"),
        (&without_index, "", "picks data by TMINUS_INDEX"),
    ] {
        reader.deploy(job);
        let output = reader.start(&format!("--wait {options}")).ends_with(64);
        // If the last line has no room for the pods' nodes, the line above it says the same with them.
        let (above, _last_line) = output.trim_end().rsplit_once('\n').unwrap_or_default();
        assert!(output.contains(says) && above.matches(says).count() <= 1, "{output}");
    }
    let retry = reader.start("--wait").ends_with(76);
    assert!(retry.contains("kubectl delete job mistakes"), "{retry}");
    assert_eq!(reader.target.all_requests(), []);
}

#[test]
fn start_awaits_no_pods_of_a_failed_job_and_warns_of_its_backoff_limit() {
    let reader = Reader::new("failed-job");
    let limits = "activeDeadlineSeconds: 2\n  backoffLimit: 0\n  completionMode:";
    reader.deploy(&reader.job(2, "").replace("completionMode:", limits));
    kubectl(&[
        "-n",
        &reader.name,
        "wait",
        "job",
        &reader.name,
        "--for=condition=Failed",
        "--timeout=2m",
    ]);
    // The wait for new pods is longer than this, and would end as a timeout.
    let output = reader.start("--wait --max-wait 40s").ends_with(75);
    assert!(output.contains("deadline") && !output.contains("within 40s"), "{output}");
    assert!(output.contains("Remove `backoffLimit`"), "{output}");
}

#[test]
fn a_job_ends_as_its_test_does_and_passes_only_once() {
    let reader = Reader::new("job-verdict");
    // With the default backoffLimit, the Job would replace the pods that fail.
    let job = reader
        .job_with_step(None)
        .replace("backoffLimitPerIndex: 0", "");
    for (limit, codes, end) in [(24, [99, 99], "Failed"), (25, [0, 78], "Complete")] {
        reader.target.forget();
        reader.deploy(&job);
        let options = format!("--wait --late join --threshold http_reqs{{name:row}}:count<{limit}");
        reader.start(&options).ends_with(codes[0]);
        let condition = format!("--for=condition={end}");
        kubectl(&["-n", &reader.name, "wait", "job", &reader.name, &condition, "--timeout=1m"]);
        let result = reader.result();
        let pod = result["tminus"]["runners"][0]["runner"].as_str().unwrap();
        assert_eq!(behaviour_of_pod(&reader.name, pod).exit_code, codes[0]);

        let output = reader.start("--wait").ends_with(codes[1]);
        assert!(output.contains("a new --run"), "{output}");
        assert_eq!(reader.target.rows("main"), (0..24).collect::<Vec<_>>());
    }
}
