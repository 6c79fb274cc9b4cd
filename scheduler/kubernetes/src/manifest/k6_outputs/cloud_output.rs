//! Warns if each runner would send its samples to a separate test in Grafana Cloud.

use program::guessed_k6::starts_k6_in_shell;
use program::terminal::print_error_line;
use program::units::counted;

use crate::job_objects::PodContainer;

/// With this variable, all runners send their samples to the same existing test.
const SHARED_TEST: &str = "K6_CLOUD_PUSH_REF_ID";

/// Warns if a container sends its samples to Grafana Cloud and there are several runners.
pub fn warn_of_separate_cloud_tests(container: &PodContainer, runners: usize) {
    if runners > 1 && sends_to_cloud(container) && !container.has_variable(SHARED_TEST) {
        let runners = counted(runners, "runner");
        print_error_line(format_args!(
            "warning: with `--out cloud`, {runners} each create a separate test in Grafana Cloud: leave it \
             out, or have them share a test with the variable {SHARED_TEST}"
        ));
    }
}

fn sends_to_cloud(container: &PodContainer) -> bool {
    let outputs = container.variable("K6_OUT").unwrap_or_default();
    if outputs.split(',').any(is_cloud) {
        return true;
    }
    let command = container.command();
    if !starts_k6_in_shell(&command) {
        return command.values("out").into_iter().any(is_cloud);
    }
    // The shell's whole script is one word of the command, so search its text for the flag.
    let spellings = ["--out cloud", "--out=cloud", "-o cloud", "-o=cloud", "-ocloud"];
    for word in &command.words {
        let text = word.to_string_lossy();
        if spellings.iter().any(|spelling| text.contains(spelling)) {
            return true;
        }
    }
    false
}

/// `output`: one of the outputs in `--out` or `K6_OUT`.
fn is_cloud(output: &str) -> bool {
    output == "cloud" || output.starts_with("cloud=")
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::PodSpec;
    use serde_json::json;

    use super::*;
    use crate::job_objects::containers;

    #[test]
    fn the_output_to_the_cloud_is_found_in_all_spellings() {
        for (container, sends) in [
            (json!({"args": ["run", "a.js"]}), false),
            (json!({"args": ["run", "--out", "json=cloud", "a.js"]}), false),
            (json!({"args": ["run", "-o", "cloud", "a.js"]}), true),
            (json!({"command": ["k6", "run", "--out=json", "--out=cloud=a", "a.js"]}), true),
            (json!({"command": ["sh", "-c", "k6 run --out cloud a.js"]}), true),
            (json!({"env": [{"name": "K6_OUT", "value": "cloud"}]}), true),
        ] {
            let mut container = container;
            container["name"] = json!("k6");
            let pod = json!({"containers": [container]});
            let pod: PodSpec = serde_json::from_value(pod).unwrap();
            assert_eq!(sends_to_cloud(&containers(&pod)[0]), sends, "{container}");
        }
    }
}
