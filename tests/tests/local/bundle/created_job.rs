//! What `run` asks the API server to create, and what it refuses before that.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use tminus_tests::{Process, program, project};

use super::api_server::{ApiServer, Trouble};

/// Has the scheduler run something with these options, in the directory of `part.js`.
fn run(server: &ApiServer, options: &[&str]) -> Process {
    let mut command = Command::new(program("tminus"));
    command
        // No pod will run the agent, so any small file will do.
        .args(["run", "-n", "test", "--agent", "main.js"])
        .args(options)
        .current_dir(project().join("tests/scripts/bundle/load"))
        .env("KUBECONFIG", server.kubeconfig.path());
    Process::start(&mut command)
}

#[test]
fn the_pods_of_a_script_are_taken_where_policies_are_strict() {
    let server = ApiServer::start(Trouble::None, None);
    // When the Job is created, the API server refuses all further requests: no access to the cluster.
    let output = run(&server, &["part.js", "--requests", "cpu=500m"]).ends_with(69);
    assert!(
        output.contains("each runner can use up to cpu=2,memory=2Gi; change this with --limits"),
        "{output}"
    );
    let job = server.job().unwrap();
    let pod = &job["spec"]["template"]["spec"];
    assert_eq!(job["metadata"]["name"], "part");
    let annotations = &job["spec"]["template"]["metadata"]["annotations"];
    assert_eq!(annotations["karpenter.sh/do-not-disrupt"], "true");
    assert_eq!(annotations["cluster-autoscaler.kubernetes.io/safe-to-evict"], "false");
    assert_eq!(pod["enableServiceLinks"], false);
    assert_eq!(pod["nodeSelector"], json!({"kubernetes.io/os": "linux"}));
    let security = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});
    assert_eq!(pod["securityContext"], security);
    assert_eq!(pod["imagePullSecrets"], json!([{"name": "of-default"}, {"name": "of-runners"}]));
    let requests = json!({"cpu": "500m", "memory": "128Mi"});
    for container in [&pod["initContainers"][0], &pod["containers"][0]] {
        assert_eq!(container["resources"]["requests"], requests, "{container}");
        assert_eq!(container["resources"]["limits"]["memory"], "2Gi", "{container}");
        let security = &container["securityContext"];
        assert_eq!(security["readOnlyRootFilesystem"], true, "{container}");
        assert_eq!(security["runAsUser"], json!(null), "{container}");
    }
}

#[test]
fn the_user_names_the_job_and_changes_its_pods() {
    let server = ApiServer::start(Trouble::None, None);
    let changes = "{metadata: {labels: {team: shop}}, spec: {nodeSelector: {pool: load}}}";
    let options = ["part.js", "--name", "shop-part", "--pod", changes];
    let output = run(&server, &options).ends_with(69);
    let job = server.job().unwrap();
    assert_eq!(job["metadata"]["name"], "shop-part", "{output}");
    let labels = json!({"team": "shop"});
    assert_eq!(job["metadata"]["labels"], labels);
    let template = &job["spec"]["template"];
    let pod_labels = json!({"team": "shop", "tminus/runner": "true"});
    assert_eq!(template["metadata"]["labels"], pod_labels);
    let nodes = json!({"kubernetes.io/os": "linux", "pool": "load"});
    assert_eq!(template["spec"]["nodeSelector"], nodes);
    for object in [server.config_maps(), server.secrets()].concat() {
        assert_eq!(object["metadata"]["labels"], labels);
    }
}

#[test]
fn a_printed_manifest_has_the_files_of_the_script_and_runs() {
    let server = ApiServer::start(Trouble::None, None);
    let options = ["part.js", "--runners", "2", "--split", "--dry-run", "-e", "X=$3"];
    let mut printing = run(&server, &options);
    let manifest = printing.ends_with(0);
    assert!(server.job().is_none() && server.config_maps().is_empty());
    for text in ["kind: ConfigMap", "products/de.json", "/scripts/part.js", "TMINUS_SPLIT"] {
        assert!(manifest.contains(text), "{text}: {manifest}");
    }

    // This API server takes no ConfigMaps of a manifest.
    let (_config_map, job) = manifest.split_once("\n---\n").unwrap();
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("job.yaml");
    fs::write(&file, job).unwrap();
    let output = run(&server, &["-f", &file.to_string_lossy()]).ends_with(69);
    assert!(output.contains("created the Job part with 2 runners"), "{output}");
    let job = server.job().unwrap();
    let arguments = &job["spec"]["template"]["spec"]["containers"][0]["args"];
    assert_eq!(*arguments, json!(["run", "/scripts/part.js", "--env=X=$$3"]));
}

#[test]
fn what_kubectl_refuses_is_refused_before_anything_is_changed() {
    let container = json!({"name": "k6", "image": "k6", "args": ["run", "a.js"]});
    let pod = json!({"spec": {"containers": [container]}});
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "load"}, "spec": {"template": pod}});
    let metadata = json!({"name": "script", "namespace": "b"});
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("job.json");
    let path = file.to_string_lossy();
    for (objects, options, says) in [
        (
            vec![&job, &map],
            vec!["-f", &path],
            "ConfigMap script specifies the namespace b, but -n specifies test",
        ),
        (vec![&job], vec![&*path], "is a manifest: `run -f"),
        (vec![&job], vec!["-f", "part.js"], "is a script: `run part.js`"),
        (vec![&job], vec!["-f", &path, "--limits", "cpu"], "write it like cpu=500m"),
    ] {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        fs::write(&file, list.to_string()).unwrap();
        let server = ApiServer::start(Trouble::None, None);
        let output = run(&server, &options).ends_with(64);
        assert!(output.contains(says), "{output}");
        assert!(server.job().is_none() && server.config_maps().is_empty());
    }
}

#[test]
fn a_file_that_nothing_can_take_out_of_the_pod_is_refused() {
    let command = "--pod={spec: {containers: [{name: k6, command: [./upload.sh, k6]}]}}";
    let image = "--pod={spec: {containers: [{name: k6, image: own}]}}";
    let sidecar = "--pod={spec: {containers: [{name: upload, image: upload}]}}";
    let volume = format!("--pod={}", project().join("examples/volume.yaml").display());
    let console = "--console-output=orders.log";
    let dashboard = "--env=K6_WEB_DASHBOARD_EXPORT=report.html";
    for (option, flag, is_refused) in [
        ("--runners=2", console, true),
        ("--start-only", console, true),
        ("--env=K6_CONSOLE_OUTPUT=orders.log", "--quiet", true),
        ("--env=K6_WEB_DASHBOARD=true", dashboard, true),
        ("--runners=2", "--out=web-dashboard=port=-1&export=report.html", true),
        ("--image=own", "--out=json=samples.json", true),
        ("--env=K6_WEB_DASHBOARD=false", dashboard, false),
        ("--runners=2", "--console-output=/dev/stdout", false),
        ("--image=own", console, false),
        (image, dashboard, false),
        (sidecar, console, false),
        (command, console, false),
        (command, "--out=json=samples.json", false),
        (&volume, "--console-output=/samples/$(HOSTNAME).log", false),
    ] {
        let server = ApiServer::start(Trouble::None, None);
        let mut tminus = run(&server, &["part.js", option, "--", flag]);
        let output = tminus.ends_with(if is_refused { 64 } else { 69 });
        assert_eq!(output.contains("would be deleted"), is_refused, "{option} {flag}: {output}");
        assert_eq!(server.job().is_none(), is_refused, "{option} {flag}: {output}");
    }
}

/// The spec of the pods that `run -f` creates for a manifest.
fn created_pod(manifest: &Value, options: &[&str]) -> Value {
    created_pod_and_output(manifest, options).0
}

fn created_pod_and_output(manifest: &Value, options: &[&str]) -> (Value, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, manifest.to_string()).unwrap();
    let server = ApiServer::start(Trouble::None, None);
    let mut command = Command::new(program("tminus"));
    command
        .args(["run", "-n", "test", "--ntp", "none", "-f"])
        .arg(file.path())
        .args(options)
        .env("KUBECONFIG", server.kubeconfig.path());
    let output = Process::start(&mut command).ends_with(69);
    let pod = server.job().expect(&output)["spec"]["template"]["spec"].take();
    (pod, output)
}

#[test]
fn a_test_run_does_not_run_the_entrypoint_of_its_image() {
    let test_run = json!({
        "apiVersion": "k6.io/v1alpha1",
        "kind": "TestRun",
        "metadata": {"name": "a"},
        "spec": {"parallelism": 2, "script": {"localFile": "/a.js"}},
    });
    let own_command = "--pod={spec: {containers: [{name: k6, command: [nice, k6]}]}}";
    let entrypoint = "--pod={spec: {containers: [{name: k6, command: null}]}}";
    for (mut options, command) in [
        (vec!["--agent=/bin/true"], json!(["k6"])),
        (vec!["--agent=/bin/true", "--start-only"], json!(["k6"])),
        (vec!["--agent=/bin/true", own_command], json!(["nice", "k6"])),
        (vec!["--agent=none"], json!(["tminus-agent", "--", "k6"])),
        (vec!["--agent=none", entrypoint], json!(null)),
    ] {
        let warns = options == ["--agent=none"];
        options.extend(["--warm-up=25%", "--", "--vus=4"]);
        let (pod, output) = created_pod_and_output(&test_run, &options);
        assert_eq!(output.contains("its image's ENTRYPOINT"), warns, "{output}");
        let warm_up = pod["initContainers"].as_array().unwrap().last().unwrap();
        for container in [warm_up, &pod["containers"][0]] {
            assert_eq!(container["command"], command, "{options:?}");
            assert_eq!(container["args"], json!(["run", "/a.js", "--vus=4"]), "{options:?}");
        }
    }
}

#[test]
fn only_containers_without_k6_keep_their_restart_policy() {
    let rules = json!([{"action": "Restart", "exitCodes": {"operator": "In", "values": [99]}}]);
    let proxy = json!({"name": "proxy", "image": "proxy", "restartPolicy": "Always"});
    let upload = json!({"name": "upload", "image": "upload", "restartPolicy": "OnFailure"});
    for (policy, option) in
        [("Never", "--start-only"), ("OnFailure", "--split"), ("Always", "--split")]
    {
        let k6 = json!({
            "name": "k6",
            "image": "k6",
            "args": ["run", "a.js"],
            "restartPolicy": policy,
            "restartPolicyRules": rules,
        });
        let job = json!({
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": {"name": "a"},
            "spec": {"template": {"spec": {"initContainers": [proxy], "containers": [k6, upload]}}},
        });
        let pod = created_pod(&job, &["--agent=none", "--warm-up=25%", option]);
        assert_eq!(pod["initContainers"][0]["restartPolicy"], "Always");
        assert_eq!(pod["containers"][1]["restartPolicy"], "OnFailure");
        for stage in [&pod["initContainers"][1], &pod["containers"][0]] {
            assert_eq!(stage["image"], "k6");
            assert!(!stage.to_string().contains("restartPolicy"), "{stage}");
        }
    }
}

#[test]
fn no_error_quotes_a_text_from_a_manifest() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("a.yaml");
    let server = ApiServer::start(Trouble::None, None);
    let test_run = |more: &str| {
        let spec = format!("parallelism: 1, script: {{localFile: a.js}}, {more}");
        format!(
            "{{apiVersion: k6.io/v1alpha1, kind: TestRun, metadata: {{name: a}}, spec: {{{spec}}}}}"
        )
    };
    let pod = "spec: {containers: [{name: k6, env: [TOKEN=hunter2]}]}";
    let secret = "kind: Secret\nstringData: {token: *hunter2}";
    for (mut options, content, says) in [
        (vec!["-f"], secret.to_owned(), "line 2"),
        (vec!["-f"], test_run("args: -e TOKEN=hunter2"), "spec.args"),
        (vec!["-f"], test_run("runner: {env: [TOKEN=hunter2]}"), "env[0]"),
        (vec!["part.js", "--pod"], pod.to_owned(), "string, expected EnvVar"),
    ] {
        fs::write(&file, content).unwrap();
        options.push(file.to_str().unwrap());
        let output = run(&server, &options).ends_with(64);
        assert!(output.contains(says) && !output.contains("hunter2"), "{output}");
    }
}
