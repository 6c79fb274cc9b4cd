//! Where this runner's k6 writes instead of the user's paths, if other runners of `tminus local` may name the same.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, io};

use program::k6_command::{is_file, rewrite_path_in_value, variable_for_flag, with_default_path};
use protocol::parts::{
    Format, NamedFile, PARTS_VARIABLE, PartsDirectory, RunnerFiles, modified, resolve,
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::written_files::{WrittenFile, settings_with_files};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub struct OwnParts {
    directory: PartsDirectory,
    runner: String,
    /// By the user's path. None if k6 writes there.
    parts: BTreeMap<PathBuf, Option<PathBuf>>,
}

impl OwnParts {
    /// Tells `tminus` which files this runner writes and opens. None if `tminus` joins no files.
    pub fn announce(
        runner: &str,
        written: &[WrittenFile],
        opened: &[PathBuf],
        has_own_paths: bool,
    ) -> io::Result<Option<Self>> {
        let Some(directory) = env::var_os(PARTS_VARIABLE) else {
            return Ok(None);
        };
        let directory = PartsDirectory(directory.into());
        let mut own = Self { directory, runner: runner.to_owned(), parts: BTreeMap::new() };
        let working_directory = env::current_dir()?;
        let mut files = Vec::new();
        for file in written.iter().filter(|file| is_file(&file.path)) {
            let path = resolve(&working_directory, &file.path);
            let is_pipe_or_directory = path.exists() && !path.is_file();
            if is_pipe_or_directory || own.parts.contains_key(Path::new(&file.path)) {
                continue;
            }
            let keeps_path = file.format != Format::Report && own.is_first_to_name(&path);
            // k6 compresses a file by its extension.
            let extension = Path::new(&file.path).extension().unwrap_or_default();
            let name =
                Path::new(&format!("{runner}_{}", files.len())).with_added_extension(extension);
            let part = (!keeps_path).then(|| own.directory.parts().join(name));
            own.parts.insert(file.path.clone().into(), part.clone());
            let modified_before = modified(&path);
            files.push(NamedFile { path: path.into(), format: file.format, part, modified_before });
        }
        let prints_samples = written
            .iter()
            .any(|file| file.has_samples() && matches!(&*file.path, "-" | "/dev/stdout"));
        let opened_names = opened.iter().filter_map(|path| path.file_name());
        let list = RunnerFiles {
            working_directory: working_directory.into(),
            files,
            prints_samples,
            opened_names: opened_names.map(Into::into).collect(),
            has_own_paths,
        };
        fs::write(own.directory.list(runner), serde_json::to_vec(&list)?)?;
        Ok(Some(own))
    }

    fn is_first_to_name(&self, path: &Path) -> bool {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(path);
        File::create_new(self.directory.0.join(format!("{hash}.claim"))).is_ok()
    }

    /// For a k6 that may run as another user.
    pub fn open_to_other_users(&self) -> io::Result<()> {
        fs::set_permissions(self.directory.parts(), Permissions::from_mode(0o1733))
    }

    pub fn has_named_files(&self) -> bool {
        !self.parts.is_empty()
    }

    /// None if k6 writes to the user's path.
    pub fn part(&self, users_path: &Path) -> Option<&Path> {
        self.parts.get(users_path)?.as_deref()
    }

    /// The value of a flag such as `--out`, with parts for its paths. None if the setting names no files.
    pub fn value(&self, setting: &str, value: &str) -> Option<String> {
        if setting != "out" && !settings_with_files().any(|other| other == setting) {
            return None;
        }
        let value = with_default_path(setting, &with_free_port(value));
        let changed = rewrite_path_in_value(setting, &value, |path| self.part(path));
        Some(changed.map_or(value, |changed| changed.to_string_lossy().into_owned()))
    }

    /// The variables that k6 needs in place of the user's. It gets its outputs as flags.
    pub fn variables(&self) -> Vec<(String, String)> {
        let mut variables = vec![("K6_WEB_DASHBOARD_PORT".to_owned(), "0".to_owned())];
        for setting in settings_with_files() {
            let name = variable_for_flag(setting);
            let value = env::var(&name)
                .ok()
                .and_then(|value| self.value(setting, &value));
            variables.extend(value.map(|value| (name, value)));
        }
        variables
    }

    /// The value that `as_parts.js` describes.
    pub fn for_summary(&self, is_whole: bool, keeps_paths: bool) -> Value {
        let list = self.directory.summary_list(&self.runner, is_whole);
        json!({"list": list.to_string_lossy(), "keepsPaths": keeps_paths})
    }

    /// Tells `tminus` that handleSummary() has returned the files of the whole test.
    pub fn mark_summary(&self, script: Option<&str>) -> io::Result<()> {
        File::create(self.directory.summary_mark(script)).map(drop)
    }

    /// Tells `tminus` that this runner writes nothing more.
    pub fn end(&self) {
        // Otherwise `tminus` waits for the runner's command.
        let _ = File::create(self.directory.end_mark(&self.runner));
    }

    pub async fn wait_until_joined(&self) {
        while self.directory.end_mark(&self.runner).exists() {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Several runners' dashboards cannot share a port. With 0, each uses a free one.
fn with_free_port(value: &str) -> String {
    let settings = value.strip_prefix("web-dashboard=").unwrap_or_default();
    match settings
        .split(['&', ','])
        .find(|setting| setting.starts_with("port="))
    {
        Some(port) => value.replace(port, "port=0"),
        None => value.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_dashboard_has_a_port_and_a_report_of_its_own() {
        let own = OwnParts {
            directory: PartsDirectory("/tmp".into()),
            runner: "runner-1".to_owned(),
            parts: [("day.html".into(), Some("/part.html".into()))].into(),
        };
        for (value, expected) in [
            ("web-dashboard=port=5665", "web-dashboard=port=0"),
            (
                "web-dashboard=port=5665&report=day.html",
                "web-dashboard=port=0&report=/part.html",
            ),
        ] {
            assert_eq!(own.value("out", value).as_deref(), Some(expected));
        }
        assert_eq!(own.value("config", "day.html"), None);
    }
}
