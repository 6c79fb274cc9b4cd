//! Decides which files `run` may copy from this machine to the cluster.
//!
//! A script may come from a stranger, for example in a pull request, and could name any file on this machine. Files in
//! the script's own repository are mostly trusted: only those that are hidden or end in `.env` are searched for
//! secrets. Files from elsewhere are checked more strictly.

use std::collections::BTreeSet;
use std::env;
use std::path::{Path, PathBuf};

use program::read_text;

use crate::directory_of;
use crate::file_checks::git_ignore::is_ignored;
use crate::file_checks::secret::secret_in_file;

/// `/proc` contains the environment variables of processes. The others contain secrets, such as a pod's token.
const SECRET_DIRECTORIES: [&str; 3] = ["/proc", "/run/secrets", "/var/run/secrets"];
/// An environment variable with one of these words in its name probably names a secret file, such as
/// `GOOGLE_APPLICATION_CREDENTIALS`.
const WORDS_IN_SECRET_VARIABLES: [&str; 6] =
    ["AUTH", "CREDENTIAL", "KEY", "PASSWORD", "SECRET", "TOKEN"];

/// Tables, lists and queries, which hold no settings. Git often ignores them because they are generated.
const EXTENSIONS_OF_TEST_DATA: [&str; 7] =
    ["csv", "gql", "graphql", "jsonl", "ndjson", "sql", "tsv"];

/// Why a file must not be copied to the cluster. Each text completes the sentence `the script reads FILE, …`.
#[derive(Debug, PartialEq, thiserror::Error)]
pub enum Refusal {
    #[error("which gives this machine access to a cluster")]
    Kubeconfig,
    #[error("and git keeps tokens there")]
    GitDirectory,
    #[error("which is a link to {}, outside of {}", target.display(), project.display())]
    LinkToOutside { target: PathBuf, project: PathBuf },
    #[error("which contains secrets of this machine")]
    Secret,
    #[error(
        "which may be a secret of this machine, because the environment variable {0} points to it"
    )]
    NamedByVariable(String),
    #[error("a hidden file outside of {}", .0.display())]
    Hidden(PathBuf),
    #[error("which contains a password, key or token ({0})")]
    HasSecret(String),
    #[error("which git ignores, and which contains a password, key or token ({0})")]
    IgnoredSecret(String),
    #[error("which contains a private key")]
    HasPrivateKey,
}

/// A script's repository, or the script's directory if there is no repository.
pub struct Project {
    pub directory: PathBuf,
    /// The path of `directory` without links.
    real_directory: PathBuf,
    /// The script's path without links.
    script: PathBuf,
    /// The script's directory, without links in its path.
    script_directory: PathBuf,
    /// The files that the user explicitly allowed in the cluster, for example with `--allow-file`.
    pub named_by_user: BTreeSet<PathBuf>,
    /// The kubeconfig in use, and the files that it names. Their paths have no links.
    kubeconfig_files: BTreeSet<PathBuf>,
}

impl Project {
    /// `script`: its absolute path. `kubeconfig`: the files that give this machine access to a cluster.
    pub fn for_script(script: &Path, kubeconfig: &[PathBuf]) -> Self {
        let script_directory = directory_of(script);
        let repository = script_directory
            .ancestors()
            .find(|directory| is_repository(directory));
        let directory = repository.unwrap_or(script_directory);
        Self {
            directory: directory.to_owned(),
            real_directory: real_path(directory),
            script: real_path(script),
            script_directory: real_path(script_directory),
            named_by_user: BTreeSet::new(),
            kubeconfig_files: kubeconfig.iter().map(|file| real_path(file)).collect(),
        }
    }

    /// Whether a file is in the project. A link does not count if it leads to a file outside.
    pub fn contains(&self, file: &Path) -> bool {
        real_path(file).starts_with(&self.real_directory)
    }

    /// Why a file must not be copied to the cluster. `None` if it is allowed.
    pub fn refusal(&self, file: &Path) -> Option<Refusal> {
        let real_file = real_path(file);
        // The user can allow any file, for example with `--allow-file`, but only by its real path. Naming a link is not
        // enough, because a stranger could have pointed it at a secret.
        if self.named_by_user.contains(&real_file) {
            return None;
        }
        if self.kubeconfig_files.contains(&real_file) {
            return Some(Refusal::Kubeconfig);
        }
        if is_in_git_directory(&real_file) {
            return Some(Refusal::GitDirectory);
        }
        if self.contains(file) {
            self.refusal_inside(&real_file)
        } else {
            self.refusal_outside(file, &real_file)
        }
    }

    /// Why a file without a [`refusal`](Self::refusal) must still not be in a ConfigMap, which many can read.
    pub fn refusal_in_config_map(&self, file: &Path) -> Option<Refusal> {
        let real_file = real_path(file);
        let extension = real_file.extension().unwrap_or_default();
        let is_test_data = EXTENSIONS_OF_TEST_DATA
            .iter()
            .any(|known| extension == *known);
        if is_test_data || self.named_by_user.contains(&real_file) {
            return None;
        }
        // People keep their own passwords out of git.
        if is_ignored(&real_file, &self.real_directory, &self.script) {
            return secret_in_file(&real_file).map(Refusal::IgnoredSecret);
        }
        None
    }

    /// Why a file in the project must not be copied to the cluster. `None` if it is allowed.
    fn refusal_inside(&self, real_file: &Path) -> Option<Refusal> {
        // A pipeline may have put a secret file into the repository, and its path into a variable such as `KEY_FILE`.
        for variable in variables_pointing_to(real_file) {
            if sounds_secret(&variable) {
                return Some(Refusal::NamedByVariable(variable));
            }
        }
        // Pipelines write secrets into files such as `build.env`.
        let extension = real_file.extension().unwrap_or_default();
        if extension == "env" || self.is_hidden(real_file) {
            return secret_in_file(real_file).map(Refusal::HasSecret);
        }
        None
    }

    /// Why a file outside the project must not be copied to the cluster.
    ///
    /// `file`: the path by which the script reads the file. `real_file`: the same path without links.
    fn refusal_outside(&self, file: &Path, real_file: &Path) -> Option<Refusal> {
        // Pipelines put secret files outside the repository, and their paths into variables with any name.
        if let Some(variable) = variables_pointing_to(real_file).into_iter().next() {
            return Some(Refusal::NamedByVariable(variable));
        }
        let project = self.directory.clone();
        if file.starts_with(&project) {
            // The path is inside the project, but the file is not, so this is a link. Anyone who can change the
            // repository could link to any local file.
            return Some(Refusal::LinkToOutside { target: real_file.to_owned(), project });
        }
        for directory in SECRET_DIRECTORIES {
            if real_file.starts_with(directory) {
                return Some(Refusal::Secret);
            }
        }
        if self.is_hidden(real_file) {
            return Some(Refusal::Hidden(project));
        }
        secret_in_file(real_file).map(Refusal::HasSecret)
    }

    /// Whether a file is hidden, or in a hidden directory such as `.ssh`. Files of a mounted Secret count too.
    ///
    /// A hidden directory does not count if it contains the script too: for a script in `/home/me/.work/load`, the file
    /// `/home/me/.work/users.csv` is not hidden.
    fn is_hidden(&self, real_file: &Path) -> bool {
        for path in real_file.ancestors() {
            let contains_script = self.script_directory.starts_with(path);
            if contains_script {
                break;
            }
            let name = path.file_name().unwrap_or_default();
            if name.to_string_lossy().starts_with('.') {
                return true;
            }
        }
        is_in_mounted_secret(real_file)
    }
}

/// Whether a file comes from a Kubernetes Secret. This matters if `tminus` itself runs in a pod, as in many pipelines.
fn is_in_mounted_secret(file: &Path) -> bool {
    // Each line starts with the device, the directory and the type, such as `tmpfs /etc/keys tmpfs`.
    let mounts = read_text("/proc/self/mounts").unwrap_or_default();
    for directory in file.ancestors() {
        let is_in_memory = mounts.contains(&format!(" {} tmpfs ", directory.display()));
        // The volumes of both ConfigMaps and Secrets contain the link `..data`, but only Secrets are kept in memory.
        if is_in_memory && directory.join("..data").exists() {
            return true;
        }
    }
    false
}

fn is_in_git_directory(file: &Path) -> bool {
    file.iter().any(|name| name.eq_ignore_ascii_case(".git"))
}

fn is_repository(directory: &Path) -> bool {
    // Some people keep their settings in a repository in their home directory. If it counted, all their files would
    // belong to the project.
    let is_home = env::home_dir().is_some_and(|home| home == directory);
    directory.join(".git").exists() && !is_home
}

fn sounds_secret(variable: &str) -> bool {
    let uppercase_name = variable.to_uppercase();
    WORDS_IN_SECRET_VARIABLES
        .iter()
        .any(|word| uppercase_name.contains(word))
}

/// The absolute path without links. If the file does not exist, the path as it is.
///
/// The links in a mounted ConfigMap are kept. There, `users.csv` is a link to `..2026_01_31_12_00_00.123/users.csv`, a
/// path that looks hidden, and that changes whenever the ConfigMap does.
pub fn real_path(path: &Path) -> PathBuf {
    let Ok(real_path) = path.canonicalize() else {
        return path.to_owned();
    };
    // Drop the directory `..2026_…` from the path, to get back to the link in the ConfigMap.
    let mut path_of_link = PathBuf::new();
    for name in &real_path {
        let is_timestamp_directory = name.as_encoded_bytes().starts_with(b"..");
        if !is_timestamp_directory {
            path_of_link.push(name);
        }
    }
    // Use the shorter path only if it really leads to the same file.
    match path_of_link.canonicalize() {
        Ok(target) if target == real_path => path_of_link,
        _ => real_path,
    }
}

/// This program's environment variables that contain the path of this file.
fn variables_pointing_to(real_file: &Path) -> Vec<String> {
    let mut variables = Vec::new();
    for (name, value) in env::vars_os() {
        let path = PathBuf::from(value);
        let variable = name.to_string_lossy().into_owned();
        // A relative path usually names test data, as in `USERS=../users.csv`, so it counts only if the variable's name
        // sounds secret.
        let may_be_secret = path.is_absolute() || sounds_secret(&variable);
        if may_be_secret && real_path(&path) == real_file {
            variables.push(variable);
        }
    }
    variables
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn secrets_and_links_to_outside_do_not_get_into_the_cluster() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        for (name, content) in [
            ("shop/.git/config", "[core]\nexcludesFile = /dev/null"),
            ("shop/.gitignore", "ignored-*"),
            ("shop/load/ignored-login.json", r#"{"user": "ann", "password": "a"}"#),
            ("shop/load/ignored-users.csv", "user,cookie\nann,token=a"),
            ("shop/load/ignored-events.ndjson", "{\"key\": \"a\"}\n{\"key\": \"b\"}"),
            ("shop/load/client.key", "-----BEGIN PRIVATE KEY-----"),
            ("shop/load/.env", "TOKEN=a"),
            ("shop/load/.env.test", "URL=http://a"),
            ("shop/load/build.env", "TOKEN=a"),
            ("shop/load/login.json", r#"{"user": "ann", "password": "a"}"#),
            ("shop/load/named.env", "TOKEN=a"),
            ("shop/kubeconfig", ""),
            ("shared/users.csv", "ann,secret\nben,secret"),
            ("shared/login.json", r#"{"user": "ann", "password": "a"}"#),
            ("shared/client.key", "-----BEGIN RSA PRIVATE KEY-----"),
            ("shared/other-kubeconfig", "current-context: a"),
            ("shared/token", "eyJhbGciOiJSUzI1NiJ9.e30.c2lnbmF0dXJl\n"),
            (".ssh/known_hosts", ""),
        ] {
            fs::create_dir_all(directory_of(&path(name))).unwrap();
            fs::write(path(name), content).unwrap();
        }
        for (target, link) in [
            ("../../shared/users.csv", "shop/load/users.csv"),
            ("../kubeconfig", "shop/load/data.json"),
            ("client.key", "shop/load/link-inside"),
            ("ignored-login.json", "shop/load/link-to-ignored"),
            ("/proc/self/environ", "shared/environment"),
            ("../kubeconfig", "shop/load/named-link"),
        ] {
            symlink(target, path(link)).unwrap();
        }

        let mut project =
            Project::for_script(&path("shop/load/main.js"), &[path("shop/kubeconfig")]);
        assert_eq!(project.directory, path("shop"));
        project.named_by_user = ["named.env", "named-link"]
            .map(|name| path("shop/load").join(name))
            .into();
        let has_secret = |name: &str| Some(Refusal::HasSecret(name.to_owned()));
        let link_to_outside = Refusal::LinkToOutside {
            target: real_path(&path("shared/users.csv")),
            project: path("shop"),
        };
        for (file, refusal) in [
            ("shop/load/client.key", None),
            ("shop/load/.env", has_secret("TOKEN")),
            ("shop/load/.env.test", None),
            ("shop/load/build.env", has_secret("TOKEN")),
            ("shop/load/login.json", None),
            ("shop/load/ignored-login.json", None),
            ("shop/load/named.env", None),
            ("shop/load/named-link", Some(Refusal::Kubeconfig)),
            ("shop/load/link-inside", None),
            ("shop/kubeconfig", Some(Refusal::Kubeconfig)),
            ("shop/load/data.json", Some(Refusal::Kubeconfig)),
            ("shop/load/users.csv", Some(link_to_outside)),
            ("shop/.git/config", Some(Refusal::GitDirectory)),
            ("shared/users.csv", None),
            ("shared/login.json", has_secret("password")),
            ("shared/client.key", has_secret("PRIVATE KEY-----")),
            ("shared/other-kubeconfig", has_secret("current-context")),
            ("shared/token", has_secret("a token")),
            ("shared/environment", Some(Refusal::Secret)),
            (".ssh/known_hosts", Some(Refusal::Hidden(path("shop")))),
        ] {
            assert_eq!(project.refusal(&path(file)), refusal, "{file}");
        }

        let ignored_secret = || Some(Refusal::IgnoredSecret("password".to_owned()));
        for (file, refusal) in [
            ("shop/load/login.json", None),
            ("shop/load/ignored-login.json", ignored_secret()),
            ("shop/load/link-to-ignored", ignored_secret()),
            ("shop/load/ignored-users.csv", None),
            ("shop/load/ignored-events.ndjson", None),
        ] {
            assert_eq!(project.refusal_in_config_map(&path(file)), refusal, "{file}");
        }
    }

    #[test]
    fn files_of_a_mounted_config_map_count_as_plain_files() {
        let directory = tempfile::tempdir().unwrap();
        let volume = directory.path();
        let version = "..2026_01_31_12_00_00.123";
        fs::create_dir(volume.join(version)).unwrap();
        symlink(version, volume.join("..data")).unwrap();
        for (name, content) in
            [("main.js", ""), ("accounts.json", r#"{"password": "a"}"#), (".env", "TOKEN=a")]
        {
            fs::write(volume.join(version).join(name), content).unwrap();
            symlink(Path::new("..data").join(name), volume.join(name)).unwrap();
        }
        let mut project = Project::for_script(&volume.join("main.js"), &[]);
        assert_eq!(project.refusal(&volume.join("accounts.json")), None);
        let hidden = volume.join(".env");
        assert_eq!(project.refusal(&hidden), Some(Refusal::HasSecret("TOKEN".to_owned())));
        project.named_by_user = [hidden.clone()].into();
        assert_eq!(project.refusal(&hidden), None);
    }
}
