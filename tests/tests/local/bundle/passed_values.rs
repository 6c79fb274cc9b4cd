//! The values of `-e`, the logins in k6's flags and the files of `--secret-source` are in a Secret, and nowhere else.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;
use tminus_tests::{Process, program};

use super::api_server::{ApiServer, Trouble};
use super::packed_files;

const PASSING: &str = "-e PASSWORD -e K6_CLOUD_TOKEN -- --secret-source file=keys.txt";

struct Shop {
    directory: TempDir,
    server: ApiServer,
}

impl Shop {
    fn new() -> Self {
        let shop = Self {
            directory: tempfile::tempdir().unwrap(),
            server: ApiServer::start(Trouble::None, None),
        };
        shop.write("main.js", "export default () => {}");
        shop.write("keys.txt", "key=marked");
        shop
    }

    fn write(&self, file: &str, content: &str) {
        fs::write(self.directory.path().join(file), content).unwrap();
    }

    /// When the Job is created, the API server refuses all further requests, and this exits with 69.
    fn run(&self, options: &str) -> Process {
        let mut command = Command::new(program("tminus"));
        command
            .args(["run", "-n", "test", "--agent", "main.js"])
            .args(options.split_whitespace())
            .envs([("PASSWORD", "marked$(A)"), ("K6_CLOUD_TOKEN", "marked")])
            .env("KUBECONFIG", self.server.kubeconfig.path())
            .current_dir(&self.directory);
        Process::start(&mut command)
    }

    fn secrets_with_values(&self) -> Vec<Value> {
        let mut secrets = self.server.secrets();
        for secret in &mut secrets {
            // A part of the script's files has its Secret's name as its key.
            let name = secret["metadata"]["name"].as_str().unwrap().to_owned();
            secret["data"].as_object_mut().unwrap().remove(&name);
        }
        secrets.retain(|secret| secret["data"] != json!({}));
        secrets
    }

    /// Checks that each container with k6 finds all values in the Secret that the Job owns.
    fn assert_all_is_passed(&self, output: &str) {
        let job = self.server.job().unwrap_or_else(|| panic!("{output}"));
        assert!(!job.to_string().contains("marked") && !output.contains("marked"), "{job}");
        let [secret] = &self.secrets_with_values()[..] else {
            panic!("{output}")
        };
        let name = &secret["metadata"]["name"];
        assert_eq!(secret["metadata"]["ownerReferences"][0]["uid"], job["metadata"]["uid"]);
        let in_base64 = json!({
            "PASSWORD": "bWFya2VkJChBKQ==", "K6_CLOUD_TOKEN": "bWFya2Vk", "secret-source-0": "a2V5PW1hcmtlZA==",
        });
        assert_eq!(secret["data"], in_base64);

        let pod = &job["spec"]["template"]["spec"];
        assert!(
            list(&pod["volumes"])
                .iter()
                .any(|volume| volume["secret"]["secretName"] == *name)
        );
        for container in [&pod["initContainers"][1], &pod["containers"][0]] {
            let source = json!({"secretKeyRef": {"name": name, "key": "PASSWORD"}});
            let variable = json!({"name": "PASSWORD", "valueFrom": source});
            assert!(list(&container["env"]).contains(&variable), "{container}");
            let flags = ["--secret-source", "file=/tminus-secrets/secret-source-0"];
            assert_eq!(list(&container["args"])[2..], flags, "{container}");
        }
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

#[test]
fn only_the_secret_has_the_values() {
    let shop = Shop::new();
    let output = shop
        .run(&format!("main.js --warm-up 25% {PASSING}"))
        .ends_with(69);
    shop.assert_all_is_passed(&output);
    assert_eq!(packed_files(&shop.server), ["main.js"]);
}

#[test]
fn a_large_secret_source_has_a_secret_of_its_own() {
    let shop = Shop::new();
    shop.write("keys.txt", &"key=marked\n".repeat(70_000));
    let output = shop.run(&format!("main.js {PASSING}")).ends_with(69);
    let [values, files] = &shop.server.secrets()[..] else {
        panic!("{output}")
    };
    assert!(values["data"]["secret-source-0"].is_string());
    assert_eq!(files["data"].as_object().unwrap().len(), 1);
}

#[test]
fn a_printed_manifest_has_no_value_and_runs_only_with_all_of_them() {
    let shop = Shop::new();
    let manifest = shop
        .run(&format!("main.js --dry-run --warm-up 25% {PASSING}"))
        .ends_with(0);
    assert!(!manifest.contains("marked"), "{manifest}");
    // This API server takes no ConfigMaps of a manifest.
    let (_config_map, job) = manifest.split_once("\n---\n").unwrap();
    shop.write("job.yaml", job);
    for (options, cure) in [
        ("", "`-e K6_CLOUD_TOKEN -e PASSWORD -- --secret-source file=FILE`"),
        ("-e K6_CLOUD_TOKEN -- --secret-source=file=keys.txt", "`-e PASSWORD`"),
    ] {
        let output = shop.run(&format!("-f job.yaml {options}")).ends_with(64);
        assert!(output.contains(cure), "{output}");
        assert_eq!(shop.server.job(), None);
    }
    let output = shop.run(&format!("-f job.yaml {PASSING}")).ends_with(69);
    shop.assert_all_is_passed(&output);
}

#[test]
fn only_a_run_with_such_values_needs_the_right_to_create_a_secret() {
    let shop = Shop::new();
    shop.server.forbid_secrets();
    for options in [
        "-e PASSWORD",
        "-e USER=guest -e PASSWORD=marked",
        "-- -e DB=pg://me:marked@db",
        "-- -o influxdb=http://me:marked@db",
        "-- --secret-source mock=a=marked",
    ] {
        let output = shop.run(&format!("main.js {options}")).ends_with(69);
        assert!(
            output.contains("tminus setup -n test --rights-only | kubectl apply -f -"),
            "{output}"
        );
        assert!(!output.contains("marked"), "{output}");
        assert!(shop.server.job().is_none() && shop.server.config_maps().is_empty());
    }

    let output = shop.run("main.js -e USER=guest -e PASSWORD=").ends_with(69);
    assert!(output.contains("anyone who can read the Job sees the values of -e"), "{output}");
    assert!(
        shop.server
            .job()
            .unwrap()
            .to_string()
            .contains("--env=USER=guest")
    );
}

#[test]
fn a_harmless_flag_needs_no_right_to_create_a_secret() {
    for (flag, warns) in [
        ("--out=influxdb=http://db:8086/k6", false),
        ("--log-output=loki=http://loki,header.X-Scope-OrgID=shop", true),
    ] {
        let shop = Shop::new();
        shop.server.forbid_secrets();
        let output = shop.run(&format!("main.js -- {flag}")).ends_with(69);
        assert_eq!(output.contains("sees the values of --log-output"), warns, "{output}");
        let job = shop.server.job().expect(&output);
        assert!(job.to_string().contains(flag), "{job}");
    }
}

#[test]
fn the_cure_for_a_quota_without_secrets_needs_none() {
    let typed = "main.js -e A=marked -- --secret-source mock=a=marked";
    for (options, must_type) in [(typed, false), ("main.js -e PASSWORD", true)] {
        let shop = Shop::new();
        shop.server.add_quota(0);
        let output = shop.run(options).ends_with(69);
        for text in ["exceeded quota: few", "kubectl edit quota -n test", "--dry-run"] {
            assert!(output.contains(text), "{output}");
        }
        assert_eq!(output.contains("-e NAME=VALUE"), must_type, "{output}");
        assert!(!output.contains("marked"), "{output}");
    }

    let shop = Shop::new();
    shop.server.add_quota(0);
    let manifest = shop.run(&format!("--dry-run {typed}")).ends_with(0);
    // This API server takes no ConfigMaps of a manifest.
    let (_config_map, job) = manifest.split_once("\n---\n").unwrap();
    shop.write("job.yaml", job);
    let output = shop.run("-f job.yaml").ends_with(69);
    assert!(output.contains("created the Job"), "{output}");
}

#[test]
fn a_header_beside_a_file_of_a_secret_source_is_in_the_secret() {
    let shop = Shop::new();
    shop.write("vault.json", "{}");
    let flag = "--secret-source=url=config=vault.json,headers.Authorization=marked";
    let output = shop.run(&format!("main.js -- {flag}")).ends_with(69);
    let job = shop.server.job().expect(&output).to_string();
    assert!(
        job.contains("--secret-source=url=$(TMINUS_VALUE_") && !job.contains("marked"),
        "{job}"
    );
}

#[test]
fn typed_values_are_only_in_the_secret_however_k6_is_started() {
    let typed = "--warm-up 25% -e A=marked -- -e B=marked --env=C=marked -qeD=marked \
        --once -e E=marked --log-ns-timestamps --secret-source mock=a=marked \
        --out influxdb=http://me:marked@a -o influxdb=http://me:marked@b -qoinfluxdb=http://me:marked@c \
        --log-output=loki=http://me:marked@loki --traces-output otel=http://tempo,header.X-Team=marked";
    for start in ["main.js", "main.js --start-only", "-f plain.json", "-f shell.json"] {
        let shop = Shop::new();
        shop.write("plain.json", &job_with_command(&["k6", "run", "a.js"]));
        shop.write("shell.json", &job_with_command(&["sh", "-c", "k6 run a.js"]));
        let printed = shop.run(&format!("{start} --dry-run {typed}")).ends_with(0);
        assert!(printed.contains("--env=A=marked") && printed.contains("B=marked"), "{printed}");

        let output = shop.run(&format!("{start} {typed}")).ends_with(69);
        let job = shop.server.job().expect(&output).to_string();
        assert!(!job.contains("marked"), "{job}");
        assert_eq!(shop.secrets_with_values().len(), 1, "{output}");

        if start.starts_with("-f") {
            shop.write("exported.json", &job);
            let output = shop.run("-f exported.json").ends_with(64);
            assert!(output.contains("run the original manifest"), "{output}");
        }
    }
}

fn job_with_command(command: &[&str]) -> String {
    let pod = json!({"spec": {"containers": [{"name": "k6", "image": "k6", "command": command}]}});
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "a"}, "spec": {"template": pod}}).to_string()
}

#[test]
fn a_secret_source_that_the_script_opens_too_must_be_allowed_in_a_config_map() {
    let shop = Shop::new();
    shop.write("main.js", "open('keys.txt'); export default () => {}");
    let output = shop
        .run(&format!("main.js --dry-run {PASSING}"))
        .ends_with(64);
    assert!(output.contains("--allow-file"), "{output}");
    shop.run(&format!("main.js --dry-run --allow-file keys.txt {PASSING}"))
        .ends_with(0);

    shop.run(&format!("main.js {PASSING}")).ends_with(69);
    assert_eq!(packed_files(&shop.server), ["keys.txt", "main.js"]);
}

#[test]
fn a_variable_of_the_shell_that_the_script_reads_must_reach_the_runners() {
    let own_value =
        r#"--pod={"spec":{"containers":[{"name":"k6","env":[{"name":"PASSWORD","value":"a"}]}]}}"#;
    let own_secret =
        r#"--pod={"spec":{"containers":[{"name":"k6","envFrom":[{"secretRef":{"name":"a"}}]}]}}"#;
    for (code, option, exit_code, is_named) in [
        ("__ENV.PASSWORD", "", 64, true),
        ("__ENV.PASSWORD", "--start-only", 64, true),
        ("__ENV.PASSWORD", "--env=PASSWORD", 69, false),
        ("__ENV.PASSWORD", "--env=PASSWORD=a", 69, false),
        ("__ENV.PASSWORD", own_value, 69, false),
        ("__ENV.PASSWORD", own_secret, 69, false),
        ("__ENV.PASSWORD", "--dry-run", 0, true),
        ("const name = 'PASSWORD'; __ENV[name]", "", 69, true),
    ] {
        let shop = Shop::new();
        shop.write("main.js", &format!("{code}; export default () => {{}}"));
        let output = shop.run(&format!("main.js {option}")).ends_with(exit_code);
        assert_eq!(output.contains("-e PASSWORD"), is_named, "{code} {option}: {output}");
        assert_eq!(output.contains("env -u PASSWORD"), exit_code == 64, "{output}");
        assert_eq!(shop.server.job().is_some(), exit_code == 69, "{output}");
        let job = shop.server.job().unwrap_or_default().to_string();
        let for_agent = r#"{"name":"TMINUS_NEEDED_VARIABLES","value":"PASSWORD"}"#;
        assert_eq!(job.contains(for_agent), option == own_secret, "{job}");
    }
}
