//! The fields of a TestRun, as k6-operator defines them. Any other field causes an error that names it.
//!
//! Fields with the type [`IgnoredAny`] are accepted, and change nothing here.

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value};

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct TestRun {
    pub spec: Spec,
    api_version: IgnoredAny,
    kind: IgnoredAny,
    metadata: IgnoredAny,
    status: IgnoredAny,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Spec {
    pub script: ScriptSource,
    pub parallelism: Option<i32>,
    /// k6's arguments, one per item.
    pub args: Vec<String>,
    /// k6's arguments in a single string. Ignored unless `args` is empty.
    pub arguments: String,
    pub ports: Vec<Value>,
    /// Whether each runner gets a node of its own.
    pub separate: bool,
    pub cleanup: Cleanup,
    /// Settings for the runners' pods and their k6 container, such as `image` and `nodeSelector`.
    pub runner: Map<String, Value>,
    /// Grafana Cloud sets this field and `token` for tests that it starts. tminus rejects such a TestRun.
    pub test_run_id: Option<Value>,
    pub token: Option<Value>,
    // For the pods that check the script and start the runners. tminus needs no such pods.
    initializer: IgnoredAny,
    starter: IgnoredAny,
    // k6's flags `--paused` and `--quiet`. They do not apply here, because tminus-agent controls how k6 is started.
    paused: IgnoredAny,
    quiet: IgnoredAny,
    // For Istio's sidecar, which would keep the pods running. tminus does not wait for sidecars.
    scuttle: IgnoredAny,
}

/// When the Job is deleted.
#[derive(Default, PartialEq, Deserialize)]
pub enum Cleanup {
    #[default]
    #[serde(rename = "")]
    Never,
    /// Soon after the Job finishes.
    #[serde(rename = "post")]
    Post,
}

/// Where the script is. If several places are specified, k6-operator uses the volume claim, then the ConfigMap, and
/// then the local file.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ScriptSource {
    pub volume_claim: VolumeClaim,
    pub config_map: ConfigMap,
    /// A path in the image.
    pub local_file: String,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct VolumeClaim {
    pub name: String,
    pub file: String,
    pub read_only: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ConfigMap {
    pub name: String,
    pub file: String,
}
