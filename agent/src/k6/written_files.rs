//! The files that a k6 command names for writing: in its flags, in variables such as `K6_OUT`, or in its config file.

use std::path::Path;

use program::K6Command;
use program::k6_command::{
    DefaultConfig, WRITING_SETTINGS_WITHOUT_FLAG, outputs_without_flag, with_default_path,
};
pub use protocol::WrittenFile;

use super::script::script_facts::is_older_than;

/// Those other than `--out`. `--console-output` is not among them, because k6 appends each line
/// at once, so that runners can share that file.
pub fn settings_with_files() -> impl Iterator<Item = &'static str> {
    WRITING_SETTINGS_WITHOUT_FLAG
        .into_iter()
        .chain(["log-output"])
}

/// Without the files of the summary.
pub fn written_files(k6: &K6Command, k6_version: &str) -> Vec<WrittenFile> {
    let mut outputs = outputs_without_flag(k6, Path::new("."), default_config(k6_version));
    outputs.extend(k6.values("out").into_iter().map(str::to_owned));
    let mut files = Vec::new();
    for output in outputs {
        files.extend(WrittenFile::all_in("out", &with_default_path("out", &output)));
    }
    for setting in settings_with_files() {
        files.extend(WrittenFile::all_in(setting, &k6.setting(setting).unwrap_or_default()));
    }
    files
}

pub fn default_config(k6_version: &str) -> DefaultConfig {
    if is_older_than(k6_version, 0, 58) {
        DefaultConfig::Old
    } else if is_older_than(k6_version, 2, 0) {
        DefaultConfig::NewOrElseOld
    } else {
        DefaultConfig::New
    }
}

#[cfg(test)]
mod tests {
    use protocol::parts::Format;

    use super::*;

    #[test]
    fn each_file_has_its_format() {
        for (flag, expected) in [
            ("--out=json=a.json.gz", Some(("a.json.gz", Format::JsonLines))),
            ("--out=csv=saveInterval=1s,fileName=a.csv", Some(("a.csv", Format::Csv))),
            ("--out=web-dashboard=export=a.html", Some(("a.html", Format::Report))),
            ("--out=csv", Some(("file.csv", Format::Csv))),
            ("--out=json", Some(("-", Format::JsonLines))),
            ("--log-output=file=a.log,level=debug", Some(("a.log", Format::Log))),
            ("--console-output=a.log", None),
        ] {
            let k6 = K6Command::with_program(["k6", "run", flag, "a.js"].map(Into::into).into(), 0);
            let files = written_files(&k6, "1.2.3");
            assert_eq!(files.first().map(|file| (&*file.path, file.format)), expected, "{flag}");
        }
    }
}
