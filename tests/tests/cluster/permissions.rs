//! What those who take part in a load test cannot do in a real cluster: its pods, and the pipeline that starts them.

use std::io::Write;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tminus_tests::job::{kubeconfig, kubectl, try_kubectl};
use tminus_tests::run::summary;
use tminus_tests::{Job, Process, Target, program, script, until};

const NODE: &str = "10.89.0.1";

fn file(content: &Value) -> NamedTempFile {
    let mut file = NamedTempFile::new().unwrap();
    write!(file, "{content}").unwrap();
    file
}

/// A namespace for load tests, as the documentation has an administrator create it.
fn set_up(namespace: &str, options: &[&str]) {
    let mut setup = Command::new(program("tminus"));
    let setup = setup
        .args(["setup", "-n", namespace])
        .args(options)
        .output();
    let manifest = String::from_utf8(setup.unwrap().stdout).unwrap();
    let manifest = serde_json::from_str(&manifest).unwrap();
    kubectl(&["apply", "-f", &file(&manifest).path().to_string_lossy()]);
}

#[test]
fn a_pipeline_cannot_take_over_a_node() {
    set_up("safe", &[]);
    // With the files of a node, a pod can do anything there.
    let pod = json!({
        "restartPolicy": "Never",
        "containers": [{"name": "a", "image": "busybox:1"}],
        "volumes": [{"name": "node", "hostPath": {"path": "/"}}],
    });
    let job = json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "takes-over"},
        "spec": {"template": {"spec": pod}},
    });
    let pipeline = kubeconfig("safe-pipeline", "tminus-scheduler");
    let pipeline = format!("--kubeconfig={}", pipeline.path().display());
    // Whoever may create Jobs may create this one.
    kubectl(&[&pipeline, "-n", "safe", "create", "-f", &file(&job).path().to_string_lossy()]);
    until("the refusal", || {
        let events = kubectl(&["-n", "safe", "get", "events"]);
        events.contains("violates PodSecurity").then_some(())
    });
    assert_eq!(kubectl(&["-n", "safe", "get", "pods", "-o", "name"]), "");

    // Without the rights for `run`, it can change no Job, and delete no script.
    kubectl(&["-n", "safe", "delete", "rolebinding", "tminus-pipeline-run"]);
    for what in ["create jobs", "delete jobs", "delete configmaps", "patch configmaps"] {
        let question = [
            &[&*pipeline, "-n", "safe", "auth", "can-i"],
            &what.split(' ').collect::<Vec<_>>()[..],
        ];
        until(what, || try_kubectl(&question.concat()).is_err().then_some(()));
    }
    kubectl(&["delete", "namespace", "safe", "safe-pipeline", "--wait=false"]);
}

/// A pod could use any account, and read any token, of its own namespace.
#[test]
fn the_account_of_the_pipeline_is_out_of_reach_and_an_existing_namespace_is_left_alone() {
    let level = |namespace: &str| {
        let label = "jsonpath={.metadata.labels.pod-security\\.kubernetes\\.io/enforce}";
        kubectl(&["get", "namespace", namespace, "-o", label])
    };
    set_up("new", &[]);
    assert_eq!(level("new"), "restricted");
    let accounts = kubectl(&["-n", "new", "get", "serviceaccounts", "-o", "name"]);
    assert!(!accounts.contains("scheduler"), "{accounts}");
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "takes-over"},
        "spec": {
            "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{"name": "a", "image": "busybox:1", "securityContext": {
                "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
            }}],
        },
    });
    let pod = file(&pod);
    let create = ["-n", "new-pipeline", "create", "-f", &pod.path().to_string_lossy()];
    let refused = try_kubectl(&create).unwrap_err();
    assert!(refused.contains("exceeded quota"), "{refused}");

    kubectl(&["create", "namespace", "old"]);
    kubectl(&["label", "namespace", "old", "pod-security.kubernetes.io/enforce=baseline"]);
    let leases = "--hard=count/leases.coordination.k8s.io=10k";
    kubectl(&["-n", "old", "create", "quota", "tminus", leases]);
    set_up("old", &[]);
    assert_eq!(level("old"), "baseline");
    assert_eq!(kubectl(&["-n", "old", "get", "networkpolicies", "-o", "name"]), "");
    let quota = || kubectl(&["-n", "old", "get", "quota", "-o", "jsonpath={.items[*].spec.hard}"]);
    assert!(quota().contains(r#""10k""#));
    set_up("old", &["--runners", "10"]);
    assert!(quota().contains(r#""300""#) && level("old") == "baseline", "{}", quota());
    let pipeline = kubeconfig("old-pipeline", "tminus-scheduler");
    let pipeline = format!("--kubeconfig={}", pipeline.path().display());
    for what in [["create", "jobs"], ["update", "configmaps"], ["list", "leases"]] {
        kubectl(&[&[&*pipeline, "-n", "old", "auth", "can-i"], &what[..]].concat());
    }
    kubectl(&[
        "delete",
        "namespace",
        "new",
        "new-pipeline",
        "old",
        "old-pipeline",
        "--wait=false",
    ]);
}

/// The network of these tests does not enforce NetworkPolicies, so this one is only read.
#[test]
fn load_tests_run_within_the_limits_of_their_namespace() {
    let limits = ["--runners", "1", "--runner-limits", "cpu=2,memory=2Gi", "--egress", NODE];
    set_up("limited", &limits);
    let rules = "jsonpath={.spec.egress}";
    let rules = kubectl(&["-n", "limited", "get", "networkpolicy", "tminus", "-o", rules]);
    for address in ["10.96.0.1/32", "10.89.0.1/32"] {
        assert!(rules.contains(address), "{rules}");
    }

    let target = Target::start(&format!("{NODE}:0"), |_| std::time::Duration::ZERO);
    let target = target.unwrap();
    let variable = format!("TARGET={}", target.url);
    let run = |runners: &str| {
        let mut command = Command::new(program("tminus"));
        command.arg("run").arg(script("load.js"));
        command.args(["-n", "limited", "--ntp", NODE, "-e", &variable, "--runners", runners]);
        Process::start(&mut command)
    };
    // There is room for two tests with one runner.
    run("2").ends_with(0);
    let output = run("3").ends_with(75);
    assert!(output.contains("exceeded quota: tminus-pods"), "{output}");
    kubectl(&["delete", "namespace", "limited", "limited-pipeline", "--wait=false"]);
}

/// A manifest without any settings for security, and with a sidecar.
#[test]
fn only_k6_gets_a_token_and_nothing_secret_stays() {
    let namespace = "tokens";
    set_up(namespace, &["--pod-security", "baseline"]);
    let in_namespace = |arguments: &[&str]| kubectl(&[&["-n", namespace], arguments].concat());
    // An administrator has written this Role anew.
    let rules = json!([
        {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get", "create", "patch"]},
        {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get", "list", "watch"]},
    ]);
    let change = json!({"rules": rules}).to_string();
    in_namespace(&["patch", "role", "tminus-agent", "--type=merge", "-p", &change]);

    let script = format!("--from-file=load.js={}", script("load.js").display());
    in_namespace(&["create", "configmap", "script", &script]);
    let target = Target::start(&format!("{NODE}:0"), |_| std::time::Duration::ZERO);
    let target = target.unwrap();
    let k6 = json!({
        "name": "k6", "image": "grafana/k6:2.2.0", "args": ["run", "/scripts/load.js"],
        "env": [{"name": "TARGET", "value": target.url}],
        "volumeMounts": [{"name": "script", "mountPath": "/scripts"}],
    });
    let sidecar = json!({"name": "sidecar", "image": "busybox:1", "command": ["sleep", "1"]});
    let job = json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "tokens"},
        "spec": {"template": {"spec": {
            "restartPolicy": "Never", "containers": [k6, sidecar],
            "volumes": [{"name": "script", "configMap": {"name": "script"}}],
        }}},
    });
    let job = file(&job);
    let mut command = Command::new(program("tminus"));
    command.args(["run", "-n", namespace, "--runners", "2", "--setup", "once", "--ntp", NODE]);
    command.arg("-f").arg(job.path());
    Process::start(&mut command).ends_with(0);

    let pods: Value = serde_json::from_str(&in_namespace(&["get", "pods", "-o", "json"])).unwrap();
    for pod in pods["items"].as_array().unwrap() {
        for container in pod["spec"]["containers"].as_array().unwrap() {
            let has_token = container["volumeMounts"]
                .to_string()
                .contains("serviceaccount");
            assert_eq!(has_token, container["name"] == "k6", "{container}");
        }
    }
    let leases = in_namespace(&["get", "leases", "-o", "json"]);
    assert!(leases.contains("-setup-0") && !leases.contains("tminus/setup"), "{leases}");
    let role: Value =
        serde_json::from_str(&in_namespace(&["get", "role", "tminus-agent", "-o", "json"]))
            .unwrap();
    assert_eq!(role["rules"], rules);
    kubectl(&["delete", "namespace", namespace, "--wait=false"]);
}

#[test]
fn a_pod_cannot_invent_other_runners() {
    let job = Job::new("invented", 2).without_warm_up();
    job.create();
    let uid = job.get(&["job", "invented", "-o", "jsonpath={.metadata.uid}"]);
    let report = json!({
        "version": protocol::VERSION, "format": protocol::Format::CURRENT,
        "stage": "main", "runner": "invented-6-ghost", "phase": "finished", "exitCode": 0,
        "start": {"at": "2026-01-01T12:00:00Z", "clockError": null}, "requests": 0, "failedRequests": 0,
    });
    let lease_of_ghost = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {
            "name": "tminus-invented-6-ghost-main", "labels": {"tminus/run": uid},
            "annotations": {"tminus/report": report.to_string()},
        },
    });
    // With the rights of each pod.
    let pod = kubeconfig("invented", "tminus-agent");
    let pod = format!("--kubeconfig={}", pod.path().display());
    let create = |lease: &Value| {
        let file = file(lease);
        let path = file.path().to_string_lossy();
        kubectl(&[&pod, "-n", "invented", "create", "-f", &path]);
    };
    create(&lease_of_ghost);
    let mut scheduler = job.scheduler(&["start", "--wait", "--output", "json"]);
    // A report that cannot be read is worth a warning, and each of these would be a new one.
    for number in 0..30 {
        let report = json!({"version": number}).to_string();
        let change = json!({"metadata": {"annotations": {"tminus/report": report}}}).to_string();
        let lease = "tminus-invented-7-flood-main";
        if number == 0 {
            let mut flood = lease_of_ghost.clone();
            flood["metadata"]["name"] = json!(lease);
            create(&flood);
        }
        kubectl(&[&pod, "-n", "invented", "patch", "lease", lease, "--type=merge", "-p", &change]);
    }
    let output = scheduler.ends_with(78);
    assert!(output.contains("invented-6-ghost: results ignored"), "{output}");
    let warnings = output.matches("a runner's report:").count();
    assert!((1..=10).contains(&warnings), "{warnings}: {output}");
    assert_eq!(summary(&output)["tminus"]["started"], 6, "{output}");
}
