//! The paths in the values of k6's flags, as in `--out csv=rows.csv`.

use std::env;
use std::ffi::OsString;
use std::path::Path;

/// Flags that name a file to write.
pub const WRITING_FLAGS: [&str; 4] = ["console-output", "log-output", "out", "summary-export"];
/// [`WRITING_FLAGS`] lists the k6 flags that name a file to write. These settings name one too, but exist only as
/// environment variables, such as `K6_WEB_DASHBOARD_EXPORT`.
pub const WRITING_SETTINGS_WITHOUT_FLAG: [&str; 3] =
    ["web-dashboard-export", "web-dashboard-record", "web-dashboard-report"];
/// The flags whose whole value is a path, as in `--config k6.json`. The `web-dashboard-` entries are not real flags:
/// they stand for environment variables such as K6_WEB_DASHBOARD_EXPORT.
const PATH_ONLY_FLAGS: [&str; 6] = [
    "config",
    "console-output",
    "summary-export",
    "web-dashboard-export",
    "web-dashboard-record",
    "web-dashboard-report",
];
/// The prefixes that introduce a path in any other flag's value, as in `csv=rows.csv` or `url=config=keys.json`.
/// A bare `web-dashboard=` is not listed, because the `open` in `web-dashboard=open` is not a path.
const PATH_PREFIXES: [&str; 14] = [
    "csv=",
    "json=",
    "file=",
    "fileName=",
    "file_name=",
    "filename=",
    "url=",
    "config=",
    "web-dashboard=export=",
    "web-dashboard=record=",
    "web-dashboard=report=",
    "export=",
    "record=",
    "report=",
];

/// How a value of `--secret-source` begins if the secrets are in a file.
const FILE_SOURCE: &str = "file=";

/// The separators between the settings in a value: `&` for `web-dashboard`, and a comma for all others.
const SEPARATORS: [char; 2] = [',', '&'];

/// A piece of a flag's value. All pieces together are the whole value.
pub enum Piece<'a> {
    Path(&'a str),
    /// The text around the paths, such as `csv=`.
    Other(&'a str),
}

/// Replaces the paths in a flag's value, so `csv=rows.csv` may become `csv=/tmp/rows.csv`. None if nothing changes.
///
/// `new_path`: returns what to write instead of a path, or None to keep it.
pub fn rewrite_path_in_value<P: Into<OsString>>(
    flag: &str,
    value: &str,
    new_path: impl Fn(&Path) -> Option<P>,
) -> Option<OsString> {
    let mut new_value = OsString::new();
    let mut has_changed = false;
    for piece in pieces(flag, value) {
        match piece {
            Piece::Other(text) => new_value.push(text),
            Piece::Path(path) => match new_path(Path::new(path)) {
                Some(changed_path) => {
                    new_value.push(changed_path.into());
                    has_changed = true;
                }
                None => new_value.push(path),
            },
        }
    }
    has_changed.then_some(new_value)
}

/// Adds the path that k6 chooses for an output that names none: `csv=fileName=file.csv` for `--out csv`. Any other
/// value stays as it is.
pub fn with_default_path(flag: &str, value: &str) -> String {
    let has_path = pieces(flag, value)
        .iter()
        .any(|piece| matches!(piece, Piece::Path(_)));
    if flag != "out" || has_path {
        return value.to_owned();
    }
    let csv_file = env::var("K6_CSV_FILENAME").unwrap_or("file.csv".to_owned());
    match value.split_once('=').unwrap_or((value, "")) {
        ("json", "") => "json=-".to_owned(),
        ("csv", "") => format!("csv=fileName={csv_file}"),
        ("csv", _settings) => format!("{value},fileName={csv_file}"),
        _ => value.to_owned(),
    }
}

/// Splits a flag's value into its paths and the text around them.
pub fn pieces<'a>(flag: &str, value: &'a str) -> Vec<Piece<'a>> {
    if PATH_ONLY_FLAGS.contains(&flag) {
        return vec![Piece::Path(value)];
    }
    if flag == "secret-source"
        && let Some(settings) = value.strip_prefix(FILE_SOURCE)
    {
        return pieces_of_file_source(settings);
    }
    let mut pieces = Vec::new();
    for setting_and_separator in value.split_inclusive(SEPARATORS) {
        let setting = setting_and_separator.trim_end_matches(SEPARATORS);
        let separator = &setting_and_separator[setting.len()..];
        let (before_path, path) = split_before_path(setting);
        pieces.push(Piece::Other(before_path));
        if !path.is_empty() {
            pieces.push(Piece::Path(path));
        }
        pieces.push(Piece::Other(separator));
    }
    pieces
}

/// `settings`: what follows `--secret-source file=`. k6 takes any word without a `=` for the file, except `default`.
fn pieces_of_file_source(settings: &str) -> Vec<Piece<'_>> {
    let mut pieces = vec![Piece::Other(FILE_SOURCE)];
    for (position, setting) in settings.split(',').enumerate() {
        if position > 0 {
            pieces.push(Piece::Other(","));
        }
        if let Some(path) = setting.strip_prefix("filename=") {
            pieces.extend([Piece::Other("filename="), Piece::Path(path)]);
        } else if setting.contains('=') || matches!(setting, "" | "default") {
            pieces.push(Piece::Other(setting));
        } else {
            pieces.push(Piece::Path(setting));
        }
    }
    pieces
}

/// Splits a setting such as `csv=rows.csv` into `csv=` and `rows.csv`. The second half is empty if the setting contains
/// no path, as in `level=debug`.
fn split_before_path(setting: &str) -> (&str, &str) {
    let mut rest = setting;
    // There can be two prefixes in a row, as in `csv=fileName=rows.csv`.
    while let Some(after_prefix) = strip_path_prefix(rest) {
        rest = after_prefix;
    }
    let prefix_length = setting.len() - rest.len();
    // A prefix is not always followed by a path: in `csv=saveInterval=1s`, another setting follows.
    let is_rest_another_setting = rest.contains('=');
    let has_prefix = prefix_length > 0;
    if has_prefix && !is_rest_another_setting {
        setting.split_at(prefix_length)
    } else {
        (setting, "")
    }
}

fn strip_path_prefix(text: &str) -> Option<&str> {
    PATH_PREFIXES
        .iter()
        .find_map(|prefix| text.strip_prefix(prefix))
}

/// False for the standard streams, and for devices.
pub fn is_file(path: &str) -> bool {
    let is_device = path.starts_with("/dev/") && !path.starts_with("/dev/shm/");
    !matches!(path, "" | "-" | "stdout" | "stderr") && !is_device
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;

    use super::*;

    #[test]
    fn only_a_path_is_rewritten_in_a_value() {
        for (flag, value, expected) in [
            ("out", "csv=rows.csv", Some("csv=/rows.csv")),
            ("log-output", "file=k6.log,level=debug", Some("file=/k6.log,level=debug")),
            ("console-output", "a=b,c.txt", Some("/a=b,c.txt")),
            ("out", "influxdb=http://127.0.0.1:8086/k6", None),
            (
                "out",
                "csv=saveInterval=1s,fileName=rows.csv",
                Some("csv=saveInterval=1s,fileName=/rows.csv"),
            ),
            ("out", "csv=rows.csv,json=b.json", Some("csv=/rows.csv,json=/b.json")),
            (
                "secret-source",
                "file=name=shop,default,filename=keys.txt",
                Some("file=name=shop,default,filename=/keys.txt"),
            ),
            ("secret-source", "file=name=shop,keys.txt", Some("file=name=shop,/keys.txt")),
            (
                "secret-source",
                "file=default,a&b,name=shop",
                Some("file=default,/a&b,name=shop"),
            ),
            ("secret-source", "mock=default,key=a", None),
            ("secret-source", "url=config=keys.json", Some("url=config=/keys.json")),
            ("out", "cloud", None),
            ("out", "web-dashboard=open", None),
            (
                "out",
                "web-dashboard=open&export=a.html&port=-1",
                Some("web-dashboard=open&export=/a.html&port=-1"),
            ),
            ("out", "web-dashboard=record=a.ndjson", Some("web-dashboard=record=/a.ndjson")),
        ] {
            let new_path = |path: &Path| Some(Path::new("/").join(path));
            let rewritten = rewrite_path_in_value(flag, value, new_path);
            assert_eq!(rewritten.as_deref(), expected.map(OsStr::new), "{value}");
        }
    }
}
