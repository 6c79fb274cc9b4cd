//! Finds the cluster and the user's credentials as kubectl does. The kube crate's own search differs in two ways: it
//! fails if one of the files in `KUBECONFIG` is missing, and it falls back to the in-cluster configuration after any
//! error.

use std::env;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use kube::Config;
use kube::config::{Kubeconfig, KubeconfigError};
use model::Error;
use program::read_text;

use crate::access::context_config::{config_of_context, no_cluster};
use crate::access::pod_context::{find_pod_context, parse_contexts_only};
use crate::parse_errors::describe_yaml_error;

/// The address of an API server, and the user's credentials for it.
pub struct Access {
    pub config: Config,
    /// The kubeconfig context that this comes from. `None` for the cluster of the pod that this program runs in.
    pub context: Option<String>,
}

/// `chosen_context`: the context that the user chose. `None` for the current one.
pub fn find_access(chosen_context: Option<&str>) -> Result<Access, Error> {
    let kubeconfig = read()?;
    let chosen_or_current = chosen_context.or(kubeconfig.current_context.as_deref());
    let Some(context) = chosen_or_current.map(str::to_owned) else {
        if files_in_kubeconfig_variable().is_empty() {
            return in_cluster_access(None).ok_or_else(|| {
                no_cluster("there is no KUBECONFIG, and no current context in ~/.kube/config")
            });
        }
        // Do not fall back to the cluster that this program may be running in. The user set KUBECONFIG to choose
        // another one, and the load test could hit the wrong target.
        return Err(no_cluster(
            "the files in KUBECONFIG are missing, or have no current context. `kubectl config get-contexts` lists the \
             contexts, and --context chooses one",
        ));
    };
    if let Some(pod_context) = find_pod_context(&kubeconfig, &context) {
        return in_cluster_access(pod_context.namespace).ok_or_else(|| {
            no_cluster(&format!(
                "the context {context} names no cluster, which works only in a pod with a service account token"
            ))
        });
    }
    let config = config_of_context(&kubeconfig, &context)?;
    Ok(Access { config, context: Some(context) })
}

/// The cluster of the pod that this program runs in, accessed with the pod's service account.
/// `None` outside a pod. The namespace is the pod's, unless one is given.
fn in_cluster_access(namespace: Option<String>) -> Option<Access> {
    let mut config = Config::incluster().ok()?;
    if let Some(namespace) = namespace
        && !namespace.is_empty()
    {
        config.default_namespace = namespace;
    }
    Some(Access { config, context: None })
}

/// Reads the kubeconfig. It is empty if there is none.
fn read() -> Result<Kubeconfig, Error> {
    merge(&files())
}

/// The kubeconfig's files. Some of them may be missing.
fn files() -> Vec<PathBuf> {
    let mut files = files_in_kubeconfig_variable();
    if files.is_empty()
        && let Some(home) = env::home_dir()
    {
        files.push(home.join(".kube/config"));
    }
    files
}

fn files_in_kubeconfig_variable() -> Vec<PathBuf> {
    let variable = env::var_os("KUBECONFIG").unwrap_or_default();
    let mut files: Vec<PathBuf> = env::split_paths(&variable).collect();
    files.retain(|file| !file.as_os_str().is_empty());
    files
}

/// Merges the files that exist. If several files set the same value, the first one wins.
fn merge(files: &[PathBuf]) -> Result<Kubeconfig, Error> {
    let mut merged = Kubeconfig::default();
    for file in files {
        let is_missing = matches!(file.try_exists(), Ok(false));
        if is_missing {
            continue;
        }
        let mut kubeconfig = read_file(file)?;
        // `kubectl config unset current-context` leaves an empty name behind, which would hide the next file's context.
        if kubeconfig.current_context.as_deref() == Some("") {
            kubeconfig.current_context = None;
        }
        merged = merged
            .merge(kubeconfig)
            .map_err(|error| unusable(file, error))?;
    }
    Ok(merged)
}

fn read_file(file: &Path) -> Result<Kubeconfig, Error> {
    Kubeconfig::read_from(file).or_else(|error| {
        let yaml = read_text(file).unwrap_or_default();
        parse_contexts_only(&yaml).ok_or_else(|| unusable(file, error))
    })
}

fn unusable(file: &Path, error: KubeconfigError) -> Error {
    // Do not print a path that is too long. It is probably a token or a key, which a pipeline has put into the variable.
    if let KubeconfigError::ReadConfig(cause, _file) = &error
        && cause.kind() == ErrorKind::InvalidFilename
    {
        return no_cluster(
            "a path in KUBECONFIG is too long. If the variable holds a kubeconfig's content, save that in a file, and \
             set KUBECONFIG to the file's path",
        );
    }
    let why = match error {
        KubeconfigError::Parse(cause) => describe_yaml_error(&cause),
        KubeconfigError::ReadConfig(cause, _file) => cause.to_string(),
        other => other.to_string(),
    };
    no_cluster(&format!("the kubeconfig {} cannot be read: {why}", file.display()))
}

/// The files that give this program and `kubectl` access to a cluster.
pub fn files_with_access() -> Vec<PathBuf> {
    let mut all = files();
    // If there is no kubeconfig, it names no files.
    for user in read().unwrap_or_default().auth_infos {
        let access = user.auth_info.unwrap_or_default();
        let files_of_user = [access.client_certificate, access.client_key, access.token_file];
        all.extend(files_of_user.into_iter().flatten().map(PathBuf::from));
    }
    all
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn missing_files_and_empty_names_are_skipped() {
        let directory = tempfile::tempdir().unwrap();
        let context = "contexts: [{name: a, context: {cluster: a}}]";
        for (name, content) in [
            ("empty", ""),
            ("unset", "current-context: ''"),
            ("a", &format!("{context}\ncurrent-context: a")),
            ("b", "current-context: b"),
        ] {
            fs::write(directory.path().join(name), content).unwrap();
        }
        for (files, expected) in [
            (vec!["a"], Some("a")),
            (vec!["missing", "a"], Some("a")),
            (vec!["a", "missing"], Some("a")),
            (vec!["empty", "unset", "a", "b"], Some("a")),
            (vec!["b", "a"], Some("b")),
            (vec!["missing"], None),
            (vec!["unset"], None),
            (vec![], None),
        ] {
            let paths: Vec<PathBuf> = files
                .iter()
                .map(|file| directory.path().join(file))
                .collect();
            let merged = merge(&paths).unwrap();
            assert_eq!(merged.current_context.as_deref(), expected, "{files:?}");
            assert_eq!(merged.contexts.len(), usize::from(files.contains(&"a")), "{files:?}");
        }
        fs::write(directory.path().join("damaged"), "contexts: a").unwrap();
        assert!(merge(&[directory.path().join("damaged")]).is_err());
    }
}
