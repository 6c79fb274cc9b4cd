//! A user who logs in to the test cluster with a credential plugin, as users of a cloud do.

use std::env;
use std::fs;
use std::path::PathBuf;

use tempfile::TempDir;

use crate::job::{kubeconfig_of_user, kubectl};
use crate::write_program;

/// The tokens are bound to this Secret, and end with it.
const SECRET: &str = "login";

pub struct Logins {
    directory: TempDir,
    namespace: String,
}

impl Logins {
    /// The user has the permissions of a service account.
    ///
    /// # Panics
    /// Outside of a cluster.
    pub fn new(namespace: &str, account: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let logins = Self { directory, namespace: namespace.to_owned() };
        let admin = env::var("KUBECONFIG").expect("run `make test-cluster`");
        let log = logins.log().display().to_string();
        let plugin = format!(
            r#"#!/bin/sh
echo login >>{log}
token=$(kubectl --kubeconfig {admin} -n {namespace} create token {account} \
    --bound-object-kind Secret --bound-object-name {SECRET})
echo '{{"apiVersion": "client.authentication.k8s.io/v1", "status": {{"token": "'$token'"}}}}'
"#
        );
        let path = logins.directory.path().join("plugin");
        write_program(&path, plugin);
        let user = format!(
            "exec: {{apiVersion: client.authentication.k8s.io/v1, command: {}, interactiveMode: Never}}",
            path.display()
        );
        fs::write(logins.kubeconfig(), kubeconfig_of_user(&user)).unwrap();
        logins.create_secret();
        logins
    }

    pub fn kubeconfig(&self) -> PathBuf {
        self.directory.path().join("kubeconfig")
    }

    /// How often the plugin was run.
    pub fn count(&self) -> usize {
        fs::read_to_string(self.log())
            .unwrap_or_default()
            .lines()
            .count()
    }

    /// Ends all logins so far. The API server may accept their tokens for 10 s more.
    pub fn end(&self) {
        kubectl(&["-n", &self.namespace, "delete", "secret", SECRET]);
        self.create_secret();
    }

    fn create_secret(&self) {
        kubectl(&["-n", &self.namespace, "create", "secret", "generic", SECRET]);
    }

    fn log(&self) -> PathBuf {
        self.directory.path().join("log")
    }
}
