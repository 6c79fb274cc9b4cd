//! What the agent must know about a test before k6 runs it.
//!
//! The options come from the script, a config file, variables and flags, and only k6 knows how it combines them. So the
//! agent reads them in the archive that `k6 archive` makes of the test.

use std::env;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, PipeReader, PipeWriter, Read, Seek, Write};
use std::path::{Path, PathBuf, absolute};
use std::process::Command;

use anyhow::bail;
use load::{ScriptLoad, uneven_split};
use nix::sys::signal::Signal;
use nix::sys::stat::{Mode, fchmod};
use program::k6_command::FLAGS_NOT_FOR_ARCHIVE;
use program::{K6Command, StandardInput, decode, signals, unnamed_file};
use protocol::measurements::UnevenSplit;
use protocol::{AddedThreshold, RepeatedNumber, exit};
use serde_json::Value;
use tar::Entry;
use tracing::warn;

use super::added_thresholds::{add_thresholds, thresholds_on_metrics};
use super::archive::{Archive, MAIN_MODULE, METADATA, from_first_entry};
use super::declared_trends::DeclaredTrends;
use super::parser_process::find_uses;
use super::script_uses::{DataUses, Modules, ScriptUses};
use crate::agent_options::Variables;
use crate::k6::log::k6_error::K6Error;
use crate::k6::summary_export::EXPORT_VARIABLE;

/// The variable that decides whether a script can read k6's environment variables. By default, it can in `k6 run`, and
/// cannot in `k6 archive`.
const ENVIRONMENT_SWITCH: &str = "K6_INCLUDE_SYSTEM_ENV_VARS";
/// The beginning of k6's error for an unknown flag. The flag's name follows.
const UNKNOWN_FLAG: &str = "unknown flag: --";

/// What is known about a test.
#[derive(Debug, Default)]
pub struct ScriptFacts {
    /// The options that k6 uses, and the thresholds that the user added. Null if k6 cannot provide them.
    pub options: Value,
    /// The load that `options` ask for.
    pub load: ScriptLoad,
    /// Such as `2.2.0`. Empty if it is unknown.
    pub k6_version: String,
    /// This field and the next eight are those of [`ScriptUses`].
    pub has_handle_summary: bool,
    pub has_setup: bool,
    pub has_teardown: bool,
    pub uses_instance: bool,
    pub uses_test_fail: bool,
    pub uses_abort: bool,
    pub changes_summary: bool,
    pub needs_runner_index: bool,
    pub trends: DeclaredTrends,
    data_uses: DataUses,
    /// Whether `K6_SUMMARY_EXPORT` is in the script's `__ENV`.
    pub sees_export_variable: bool,
    /// The size of the code, and of the opened files unless the script shares them between its VUs.
    pub bytes_in_each_vu: u64,
    /// The size of the opened files.
    bytes_of_files: u64,
    /// The files that the script opens, or tries to. Only their names are reliable, not their directories.
    pub opened: Vec<PathBuf>,
    /// The name of the script's file, without its directory. None if it is unknown, as with `k6 run -`.
    pub file_name: Option<String>,
    /// Of the code, whatever its files are called, and in whatever order they come. None if the code is unknown.
    pub checksum: Option<u64>,
    /// The script with its files and options, as `k6 archive` packed them. None if that failed, or if there is no disk
    /// space for the archive.
    pub archive: Option<Archive>,
    /// The error, if k6 could not read the test. The other fields are then only defaults.
    pub unknown_because: Option<String>,
}

impl ScriptFacts {
    /// Whether setup() should run.
    pub fn wants_setup(&self) -> bool {
        self.has_setup && self.options["noSetup"] != true
    }

    /// A number by which the script picks data, and that repeats in each runner. None if the script tells the runners
    /// apart.
    pub fn repeated_number(&self, is_split: bool, has_index: bool) -> Option<RepeatedNumber> {
        let repeats = |number: &RepeatedNumber| !(is_split && number.is_unique_with_split());
        let repeated = self.data_uses.picking_numbers.iter().copied().find(repeats);
        repeated.filter(|_| !(self.data_uses.reads_runner_index && has_index))
    }

    pub fn summary_reads_index(&self) -> bool {
        self.data_uses.summary_reads_index
    }

    /// What goes wrong if this many runners split the load. None if nothing does.
    pub fn uneven_split(&self, runners: u32) -> Option<UnevenSplit> {
        uneven_split(&self.load, runners.into(), &self.data_uses.numbers_over_runners)
    }

    fn set_uses(&mut self, uses: ScriptUses) {
        self.has_handle_summary = uses.handle_summary;
        self.has_setup = uses.setup;
        self.has_teardown = uses.teardown;
        self.uses_instance = uses.instance;
        self.uses_test_fail = uses.test_fail;
        self.uses_abort = uses.abort;
        self.changes_summary = uses.changes_summary;
        self.needs_runner_index = uses.data.needs_runner_index;
        if !uses.data.shares_files {
            self.bytes_in_each_vu += self.bytes_of_files;
        }
        self.trends = uses.trends;
        self.opened
            .extend(uses.opened.into_iter().map(PathBuf::from));
        self.data_uses = uses.data;
    }

    /// The archive, or why there is none.
    pub fn require_archive(&self) -> io::Result<&Archive> {
        match (&self.archive, &self.unknown_because) {
            (Some(archive), _) => Ok(archive),
            (None, Some(reason)) => Err(io::Error::other(format!("`k6 archive` failed: {reason}"))),
            (None, None) => {
                Err(io::Error::other("there was not enough disk space for the test's archive"))
            }
        }
    }
}

/// Makes k6 read the test. Errors in the script are only logged here, because `k6 run` shows them later.
///
/// - `added`: the thresholds that the user adds to the script's.
/// - `directory`: for temporary files.
pub fn read(
    k6: &K6Command,
    variables: &Variables,
    standard_input: &StandardInput,
    added: &[AddedThreshold],
    directory: &Path,
) -> ScriptFacts {
    match pack_and_read(k6, variables, standard_input, directory) {
        Ok(mut script) => {
            if let Some(archive) = &mut script.archive
                && let Some(Ok(path)) = k6.script().map(absolute)
            {
                archive.restore_user_name(&path);
            }
            if k6.switch("no-thresholds") == Some(true) {
                // The user wants k6 to ignore the script's thresholds.
                script.options["thresholds"] = Value::Null;
            }
            let on_metrics = thresholds_on_metrics(
                added,
                &with_variables(k6, variables),
                script.archive.as_ref(),
            );
            add_thresholds(&mut script.options, &on_metrics);
            // Since v2.1, the option `vus` can override `scenarios`.
            if !is_older_than(&script.k6_version, 2, 1) {
                let_vus_replace_scenarios(&mut script.options);
            }
            script.load = ScriptLoad::from_options(&script.options);
            script
        }
        Err(reason) => {
            warn!("the script's options are unknown: {reason}");
            // Assume that the script has a setup(), because that cannot be ruled out.
            ScriptFacts {
                has_setup: true,
                unknown_because: Some(reason),
                ..ScriptFacts::default()
            }
        }
    }
}

/// Makes k6 pack the test, and reads the archive. Fails with k6's reason.
fn pack_and_read(
    k6: &K6Command,
    variables: &Variables,
    standard_input: &StandardInput,
    directory: &Path,
) -> Result<ScriptFacts, String> {
    // The names of the flags that `k6 archive` does not get, separated by spaces.
    let mut left_out_flags = FLAGS_NOT_FOR_ARCHIVE.to_owned();
    // Use `/dev/stdout` instead of the usual `-`, because k6 before 0.52 would treat `-` as a file name.
    let to_stdout = ["--archive-out", "/dev/stdout"];
    loop {
        let keep_value = |_flag: &str, _value: &str| None;
        let words = k6.with_action("archive", &to_stdout, &left_out_flags, keep_value);
        let reason = match run_archive_command(&words, variables, standard_input, directory) {
            Ok(script) => return Ok(script),
            Err(error) => error.to_string(),
        };
        // `k6 archive` of a newer k6 may reject more flags than `FLAGS_NOT_FOR_ARCHIVE` lists. Try again without the
        // rejected flag: one that `k6 archive` does not know cannot affect the archive.
        let Some(flag) = rejected_flag(&reason, k6) else {
            return Err(reason);
        };
        if left_out_flags.split(' ').any(|left_out| left_out == flag) {
            // A wrapper around k6 adds this flag itself, so another attempt would fail in the same way.
            return Err(reason);
        }
        left_out_flags = format!("{left_out_flags} {flag}");
    }
}

/// The flag in the user's command that an error from k6 rejects as unknown. None for any other error.
fn rejected_flag<'a>(error: &'a str, k6: &K6Command) -> Option<&'a str> {
    let (_, after_message) = error.split_once(UNKNOWN_FLAG)?;
    let flag = after_message.trim();
    let is_users_flag = k6.flag_names().any(|name| name == flag);
    is_users_flag.then_some(flag)
}

/// Runs `k6 archive`, and reads its output. If k6 fails, the error is the last line of its log.
fn run_archive_command(
    words: &[OsString],
    variables: &Variables,
    standard_input: &StandardInput,
    directory: &Path,
) -> anyhow::Result<ScriptFacts> {
    let mut log = unnamed_file(directory)?;
    let (mut pipe, stdout) = pipe_for_any_user()?;
    let mut command = Command::new(&words[0]);
    command
        .args(&words[1..])
        .envs(variables.iter().cloned())
        // Override the user's setting, because the error is read from k6's standard error below.
        .env("K6_LOG_OUTPUT", "stderr")
        // The input is empty unless the script itself comes from there, as in `k6 run -`.
        .stdin(standard_input.or_nothing()?)
        .stdout(stdout)
        .stderr(log.try_clone()?);
    if env::var_os(ENVIRONMENT_SWITCH).is_none() {
        // Let the script see the environment as it will in `k6 run`, because its options may depend on it.
        command.env(ENVIRONMENT_SWITCH, "true");
    }
    signals::end_with_parent(&mut command, Signal::SIGKILL);
    let mut child = command.spawn()?;
    // The command holds the pipe's other end, so reading would never reach the end.
    drop(command);
    // Check this result only after k6 exits. If k6 failed, its log explains more than a read error does.
    let read = from_first_entry(&mut pipe).and_then(|archive| read_archive(archive, directory));
    // Close the pipe. Otherwise, k6 would wait forever if the archive was not read to its end.
    drop(pipe);
    let status = child.wait()?;
    if status.success() {
        // Only now that k6 has given its memory back.
        let (mut script, modules) = read?;
        script.set_uses(find_uses(&modules));
        return Ok(script);
    }
    let mut bytes = Vec::new();
    log.rewind()?;
    log.read_to_end(&mut bytes)?;
    let log_text = String::from_utf8_lossy(&bytes);
    let last_line = log_text.lines().rfind(|line| !line.trim().is_empty());
    let Some(last_line) = last_line else {
        bail!("k6 archive failed");
    };
    bail!(K6Error::from_line(last_line, exit::code_of(status)).log_words_of_script())
}

/// k6 opens its end again as `/dev/stdout`, and may be another user, as with `sudo -u load k6 run`. The pipe has no name,
/// so no other process can reach it.
fn pipe_for_any_user() -> io::Result<(PipeReader, PipeWriter)> {
    let (reader, writer) = io::pipe()?;
    // Some sandboxes cannot do this, which matters only for another user.
    let _ = fchmod(&writer, Mode::from_bits_truncate(0o666));
    Ok((reader, writer))
}

/// Reads an archive while k6 writes it, and keeps a copy.
fn read_archive(archive: impl Read, directory: &Path) -> io::Result<(ScriptFacts, Modules)> {
    let mut script = ScriptFacts::default();
    let mut script_url = String::new();
    let mut modules = Modules::default();
    let mut reader = CopyingReader { from: archive, copy: unnamed_file(directory).ok() };
    for entry in tar::Archive::new(&mut reader).entries()? {
        let entry = entry?;
        let name = entry.path()?.into_owned();
        if name == Path::new(METADATA) {
            let mut metadata: Value = serde_json::from_reader(entry)?;
            script.k6_version = text(&metadata["k6version"]);
            script.options = metadata["options"].take();
            script.sees_export_variable = metadata["env"][EXPORT_VARIABLE].is_string();
            script_url = text(&metadata["filename"]);
            script.file_name = file_name_in(&script_url);
        } else if is_code(&name) {
            let code = read_all(entry)?;
            script.bytes_in_each_vu += code.len() as u64;
            // The main module is also in the archive as a link, which is empty.
            if !code.is_empty() {
                script.checksum = Some(script.checksum.unwrap_or(0).wrapping_add(fnv_1a(&code)));
            }
            let list = if name.starts_with("https") {
                &mut modules.remote
            } else {
                &mut modules.own
            };
            list.push(decode(&code).text);
        } else {
            script.bytes_of_files += entry.size();
            if entry.header().entry_type().is_file() {
                script.opened.push(name);
            }
        }
    }
    // Copies of one script may differ in the data that they open.
    script.checksum = script
        .checksum
        .map(|sum| sum.wrapping_add(script.bytes_of_files));
    // Read to the very end, so that the copy also gets the empty blocks that end a tar file.
    io::copy(&mut reader, &mut io::sink())?;
    if let Some(copy) = reader.copy {
        script.archive = Archive::new(copy, script_url, directory).ok();
    }
    Ok((script, modules))
}

/// Histories store this hash, so it must never change, as those of the standard library may.
pub fn fnv_1a(bytes: &[u8]) -> u64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x100_0000_01b3;
    bytes
        .iter()
        .fold(OFFSET_BASIS, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(PRIME))
}

/// `a.js` for `https://example.com/load/a.js?token=secret`. None for standard input, and for a pipe as in `/dev/fd/63`.
fn file_name_in(url: &str) -> Option<String> {
    let without_query = url.split(['?', '#']).next()?;
    let name = without_query.rsplit('/').next()?;
    let is_stream = name == "-" || url.starts_with("file:///dev/");
    (!name.is_empty() && !is_stream).then(|| name.to_owned())
}

/// A reader that also writes everything it reads to a file, like `tee`.
struct CopyingReader<R> {
    from: R,
    /// None if the file could not be created or written, for example on a full disk. Reading continues without it.
    copy: Option<File>,
}

impl<R: Read> Read for CopyingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.from.read(buffer)?;
        if let Some(copy) = &mut self.copy
            && copy.write_all(&buffer[..length]).is_err()
        {
            self.copy = None;
        }
        Ok(length)
    }
}

/// Changes the options to what k6 really runs. Since v2.1, k6 ignores `scenarios` if `vus` is set without `iterations`,
/// `duration` or `stages`. It then runs one iteration per VU.
fn let_vus_replace_scenarios(options: &mut Value) {
    let vus = options["vus"].clone();
    let is_set = |name: &str| !options[name].is_null();
    if is_set("vus") && !is_set("iterations") && !is_set("duration") && !is_set("stages") {
        options["scenarios"] = Value::Null;
        options["iterations"] = vus;
    }
}

/// Whether a k6 version, such as `2.2.0`, is older than `major.minor`. False if it is unknown.
pub fn is_older_than(version: &str, major: u32, minor: u32) -> bool {
    let mut numbers = version.split('.').map(str::parse::<u32>);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(own_major)), Some(Ok(own_minor))) => (own_major, own_minor) < (major, minor),
        _ => false,
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Whether an archive entry contains JavaScript or TypeScript.
fn is_code(name: &Path) -> bool {
    let extension = name.extension().unwrap_or_default().to_string_lossy();
    name == Path::new(MAIN_MODULE) || ["js", "mjs", "cjs", "ts"].contains(&extension.as_ref())
}

fn read_all(mut entry: Entry<impl Read>) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    entry.read_to_end(&mut content)?;
    Ok(content)
}

/// Returns a command whose script can read the agent's `variables`. They usually reach it through the environment. If
/// the user hides that with `--include-system-env-vars=false`, they are added as `--env` flags.
pub fn with_variables(k6: &K6Command, variables: &Variables) -> K6Command {
    let sees_environment = k6.switch("include-system-env-vars") != Some(false);
    if sees_environment {
        k6.clone()
    } else {
        k6.clone().with_env_flags(variables)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::k6::script::module_reader::Code;

    #[test]
    fn only_vus_alone_replace_the_scenarios() {
        let by_rate = json!({"shop": {"executor": "constant-arrival-rate"}});
        for (options, iterations) in [
            (json!({"vus": 10, "scenarios": by_rate}), json!(10)),
            (json!({"vus": 10}), json!(10)),
            (json!({"scenarios": by_rate}), Value::Null),
            (json!({"vus": 10, "iterations": 30}), json!(30)),
            (json!({"vus": 10, "duration": "1s"}), Value::Null),
        ] {
            let mut changed = options.clone();
            let_vus_replace_scenarios(&mut changed);
            assert_eq!(changed["iterations"], iterations, "{options}");
        }
    }

    #[test]
    fn a_number_repeats_unless_k6_or_the_script_makes_it_unique() {
        use RepeatedNumber::{IdInTest, IterationInInstance, Vu};
        for (code, is_split, expected) in [
            ("users[__VU - 1]", true, Some(Vu)),
            ("users[__VU - 1] // not TMINUS_INDEX", false, Some(Vu)),
            ("users[vu.idInTest] // not __VU", true, None),
            ("users[vu.idInTest]", false, Some(IdInTest)),
            ("rows[scenario.iterationInInstance]", true, Some(IterationInInstance)),
            ("rows[exec.vu.iterationInInstance]", false, None),
            ("console.log(__VU, vu.idInTest)", false, None),
            ("users[__ENV.TMINUS_INDEX][__VU]", false, None),
            ("__ENV.MAX__VUS", false, None),
            ("if (__VU === 0) prepare()", false, None),
        ] {
            let modules = Modules { own: vec![code.to_owned()], remote: Vec::new() };
            let mut script = ScriptFacts::default();
            script.set_uses(ScriptUses::new(&modules, Code::add_module));
            assert_eq!(script.repeated_number(is_split, true), expected, "{code}");
        }
    }

    #[test]
    fn an_unknown_version_is_not_old() {
        for (version, expected) in
            [("0.43.1", true), ("0.44.0", false), ("2.2.0", false), ("", false)]
        {
            assert_eq!(is_older_than(version, 0, 44), expected, "{version}");
        }
    }
}
