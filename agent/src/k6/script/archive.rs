//! The user's test as `k6 archive` packs it: its options, its script, and all files that the script imports or opens.
//!
//! For some tasks, such as calling handleSummary() again, the agent makes k6 run a JavaScript module that imports the
//! user's script. It puts that module into a copy of the archive, where the script finds all its files as usual.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, Write};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use program::{K6Command, StandardInput, unnamed_file};
use reqwest::Url;
use serde_json::{Value, json};
use tar::EntryType;
use tempfile::TempPath;

/// The entry with the test's options.
pub const METADATA: &str = "metadata.json";
/// The entry with the code that k6 runs. In the original archive, that is the user's script.
pub const MAIN_MODULE: &str = "data";
/// The name of the agent's module in an archive.
const AGENT_MODULE: &str = "tminus-module.js";
/// The placeholder for the script's URL in a module's template.
/// It includes the quotes, because its replacement has its own.
const SCRIPT_PLACEHOLDER: &str = "'SCRIPT'";

#[derive(Debug)]
pub struct Archive {
    file: File,
    /// Where a module finds the script in this archive, such as `file:///home/nobody/load.js`.
    script_url: String,
    /// A directory for temporary files.
    directory: PathBuf,
    /// See [`Archive::input_path`].
    link_to_input: TempPath,
}

impl Archive {
    pub fn new(file: File, script_url: String, directory: &Path) -> io::Result<Self> {
        let link = tempfile::Builder::new()
            .suffix(".tar")
            .make_in(directory, |path| symlink("/proc/self/fd/0", path))?;
        let link_to_input = link.into_temp_path();
        Ok(Self { file, script_url, directory: directory.to_owned(), link_to_input })
    }

    /// Undoes that `k6 archive` replaces the user's name in `/home/NAME`, so that errors name files that exist. k6
    /// replaces the name again whenever it looks for a file in an archive, so it still finds them.
    ///
    /// `script`: its absolute path.
    pub fn restore_user_name(&mut self, script: &Path) {
        if let Some(url) = url_with_user_name(&self.script_url, script) {
            self.script_url = url;
        }
    }

    /// The path that makes k6 read an archive from its standard input.
    ///
    /// It is not `-`, because k6 v1.2 and v1.3 recognize an archive only by a name that ends in `.tar`. It is a link
    /// instead of a real file, because an archive contains the environment's secrets, and must not outlive the agent.
    pub fn input_path(&self) -> &Path {
        &self.link_to_input
    }

    /// Returns an archive in which k6 runs the agent's module. It is for k6's standard input.
    ///
    /// - `template`: the module's source code.
    /// - `placeholders`: texts to replace in the template, such as `'PARTS'`, and their values.
    pub fn with_module(
        &self,
        template: &str,
        placeholders: &[(&str, String)],
    ) -> io::Result<StandardInput> {
        let mut placeholders = placeholders.to_vec();
        placeholders.push((SCRIPT_PLACEHOLDER, literal(&self.script_url)));
        let module = fill_in(template, &placeholders);
        let mut original = &self.file;
        // An earlier call may have read the file to its end.
        original.rewind()?;
        let empty_file = BufWriter::new(unnamed_file(&self.directory)?);
        let copy =
            copy_with_module(BufReader::new(original), &module, &self.script_url, empty_file)?;
        StandardInput::from_file(copy.into_inner()?)
    }
}

/// Skips what a script around k6 has printed before the archive. That begins with its first entry's name, and a zero.
pub fn from_first_entry(output: impl Read) -> io::Result<impl Read> {
    let beginning = format!("{METADATA}\0").into_bytes();
    let mut output = BufReader::new(output);
    let mut text = Vec::new();
    output.read_until(0, &mut text)?;
    if !text.ends_with(&beginning) {
        return Err(io::Error::other("its output has no archive"));
    }
    Ok(io::Cursor::new(beginning).chain(output))
}

/// The command line that starts k6 with the agent's module, which k6 reads from its standard input.
///
/// - `k6`: the user's command.
/// - `action`: k6's subcommand, such as `run`.
/// - `kept_flags`: the flags in the user's command that this k6 process also gets. The others are not needed, because
///   the archive contains the options that they set.
pub fn command_for_module(
    k6: &K6Command,
    archive: &Archive,
    action: &str,
    kept_flags: &[&str],
    added_flags: &[&str],
) -> Vec<OsString> {
    let left_out_flags: Vec<_> = k6
        .flag_names()
        .filter(|flag| !kept_flags.contains(flag))
        .collect();
    let mut command = k6.clone();
    command.set_archive(archive.input_path().into());
    // `with_action` rebuilds the command. Its callback can replace the values of flags, which is not needed here.
    let keep_value = |_flag: &str, _value: &str| None;
    command.with_action(action, added_flags, &left_out_flags.join(" "), keep_value)
}

/// `file:///home/ann/a.js` for `file:///home/nobody/a.js`. None if the script is not in a home directory, or is itself
/// an archive.
fn url_with_user_name(url: &str, script: &Path) -> Option<String> {
    let below_home = url.strip_prefix("file:///home/nobody/")?;
    let user = script.strip_prefix("/home").ok()?.iter().next()?;
    if script
        .extension()
        .is_some_and(|extension| extension == "tar")
    {
        return None;
    }
    let home = Url::from_directory_path(Path::new("/home").join(user)).ok()?;
    Some(format!("{home}{below_home}"))
}

/// Replaces the placeholders in a template, but not in their values, which may be the user's text.
fn fill_in(template: &str, placeholders: &[(&str, String)]) -> String {
    let Some(((placeholder, value), others)) = placeholders.split_first() else {
        return template.to_owned();
    };
    let parts: Vec<_> = template
        .split(placeholder)
        .map(|part| fill_in(part, others))
        .collect();
    parts.join(value)
}

/// Quotes a text as a JavaScript string literal.
pub fn literal(text: &str) -> String {
    json!(text).to_string()
}

/// Copies an archive, but with `module` as the code that k6 runs. The module can import the script.
///
/// In the original, the entry `data` holds the script, and a later entry under the script's own path is a link to it.
/// In the copy, `data` holds the module, and the later entry holds the script.
fn copy_with_module<W: Write>(
    original: impl Read,
    module: &str,
    script_url: &str,
    copy: W,
) -> io::Result<W> {
    let mut original = tar::Archive::new(original);
    let mut copy = tar::Builder::new(copy);
    let mut script = Vec::new();
    for entry in original.entries()? {
        let mut entry = entry?;
        let name = entry.path()?.into_owned();
        match entry.header().entry_type() {
            EntryType::Regular => {
                if name == Path::new(METADATA) {
                    let mut metadata: Value = serde_json::from_reader(entry)?;
                    point_to_agent_module(&mut metadata, script_url);
                    append(&mut copy, &name, &serde_json::to_vec(&metadata)?)?;
                } else if name == Path::new(MAIN_MODULE) {
                    // Save the script for the link that follows.
                    entry.read_to_end(&mut script)?;
                    append(&mut copy, &name, module.as_bytes())?;
                } else {
                    let mut header = entry.header().clone();
                    copy.append_data(&mut header, &name, entry)?;
                }
            }
            // The only link in a k6 archive is the one from the script's path to `data`.
            EntryType::Link => append(&mut copy, &name, &script)?,
            // k6 needs no entries for directories.
            _ => {}
        }
    }
    // `into_inner` writes the end of the archive.
    copy.into_inner()
}

/// Changes `filename`, which k6 treats as the URL of the code in `data`, from the script to the agent's module. The
/// directory stays the same, because the script opens files relative to it.
fn point_to_agent_module(metadata: &mut Value, script_url: &str) {
    let (directory, _script_name) = script_url.rsplit_once('/').unwrap_or_default();
    metadata["filename"] = format!("{directory}/{AGENT_MODULE}").into();
}

fn append(archive: &mut tar::Builder<impl Write>, name: &Path, content: &[u8]) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_size(content.len() as u64);
    header.set_mode(0o644);
    archive.append_data(&mut header, name, content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_may_look_like_a_placeholder() {
        let placeholders = [("'A'", "<'B'>".to_owned()), ("'B'", "<'A'>".to_owned())];
        assert_eq!(fill_in("'A', 'B', 'A'", &placeholders), "<'B'>, <'A'>, <'B'>");
    }
}
