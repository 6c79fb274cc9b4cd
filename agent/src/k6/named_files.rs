//! The runners of `tminus local` run in one directory, and would write the same files. So each file name includes the
//! runner's name: `rows.runner-1.csv` for `rows.csv`.

use std::env;

use program::k6_command::{
    WRITING_FLAGS, WRITING_SETTINGS_WITHOUT_FLAG, path_of_runner, rewrite_path_in_value,
    variable_for_flag, with_default_path,
};

/// `tminus local` sets this environment variable to the runner's name if it starts several runners.
const NAME_IN_FILES: &str = "TMINUS_NAME_IN_FILES";

/// The name to add to file names. None if they stay unchanged.
pub fn name_in_files() -> Option<String> {
    env::var(NAME_IN_FILES).ok().filter(|name| !name.is_empty())
}

/// Returns a flag's value with a runner's name in its file names: `csv=rows.runner-1.csv` for `csv=rows.csv`. None if
/// the value stays unchanged. This also gives a web dashboard a port of its own.
pub fn value_with_name(flag: &str, value: &str, runner: &str) -> Option<String> {
    if !WRITING_FLAGS.contains(&flag) {
        return None;
    }
    if let Some(port_setting) = dashboard_port_setting(value) {
        // Several runners' dashboards cannot share a port. With 0, each uses a free one.
        let with_free_port = value.replace(port_setting, "port=0");
        let with_files_renamed = with_named_files(flag, &with_free_port, runner);
        return Some(with_files_renamed.unwrap_or(with_free_port));
    }
    with_named_files(flag, value, runner)
}

/// Finds `port=5665` in `web-dashboard=port=5665&report=day.html`.
fn dashboard_port_setting(value: &str) -> Option<&str> {
    let mut settings = value.strip_prefix("web-dashboard=")?.split(['&', ',']);
    settings.find(|setting| setting.starts_with("port="))
}

/// Adds the runner's name to the file names in a flag's value. None if the value stays unchanged.
fn with_named_files(flag: &str, value: &str, runner: &str) -> Option<String> {
    let value = with_default_path(flag, value);
    let changed = rewrite_path_in_value(flag, &value, |path| path_of_runner(path, runner))?;
    Some(changed.to_string_lossy().into_owned())
}

/// Returns the names and new values of the environment variables that name files to write, such as K6_SUMMARY_EXPORT.
/// Each value has the runner's name in its file names. Omits variables that need no change.
pub fn variables_with_name(runner: &str) -> Vec<(String, String)> {
    WRITING_FLAGS
        .into_iter()
        .chain(WRITING_SETTINGS_WITHOUT_FLAG)
        .filter_map(|setting| {
            let variable = variable_for_flag(setting);
            let value = env::var(&variable).unwrap_or_default();
            Some((variable, with_named_files(setting, &value, runner)?))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_dashboard_has_a_port_of_its_own() {
        for (value, expected) in [
            ("web-dashboard=port=5665", "web-dashboard=port=0"),
            (
                "web-dashboard=port=5665&report=day.html",
                "web-dashboard=port=0&report=day.runner-1.html",
            ),
        ] {
            assert_eq!(value_with_name("out", value, "runner-1").as_deref(), Some(expected));
        }
        assert_eq!(value_with_name("vus", "3", "runner-1"), None);
    }
}
