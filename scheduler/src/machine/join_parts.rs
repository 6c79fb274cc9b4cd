//! Brings the [parts](protocol::parts) that the runners have written to the paths that the user named. The parts then
//! stay beside the logs, as in `parts/samples.runner-2.json` for `--out json=samples.json`.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use protocol::parts::{Format, PartsDirectory, RunnerFiles, modified, resolve};
use protocol::without_setup_data;
use results::OutputDirectory;
use serde::de::DeserializeOwned;
use tempfile::TempDir;

use super::local_agent::LocalAgent;

const KEPT_PARTS: &str = "parts";

/// The parts of one stage.
pub struct Parts {
    pub directory: PartsDirectory,
    logs: OutputDirectory,
    /// Where k6 writes. It is new, so that nothing there is from an earlier run.
    written: TempDir,
}

/// What one k6 has written for one of the user's paths, or was going to.
struct Part {
    runner: String,
    script: Option<String>,
    format: Format,
    /// It may be the user's path itself. If k6 has written a whole summary there, this is the list that names it.
    file: PathBuf,
    is_written: bool,
    /// Whether it has the metrics of all runners of its script.
    is_whole: bool,
    /// Whether the script opens the user's path, as one does that keeps the numbers of earlier nights there.
    is_opened: bool,
    /// Whether the path is meant for this runner, if no other names it.
    may_be_own: bool,
    /// Whether it is a runner's file of handleSummary(), and the call for the whole test has returned its own.
    is_overruled: bool,
}

type PartsByPath = BTreeMap<PathBuf, Vec<Part>>;

impl Parts {
    /// `directory`: a new one among those that the agents share. `logs` must exist, and have an absolute path.
    pub fn create(directory: PathBuf, logs: &OutputDirectory) -> io::Result<Self> {
        // With `--results` elsewhere, nothing else has removed them.
        delivery::remove_earlier_results(&logs.join(KEPT_PARTS), &[]);
        fs::create_dir(&directory)?;
        let directory = PartsDirectory(directory);
        let written = TempDir::with_prefix_in(".parts-", logs.path())?;
        symlink(written.path(), directory.parts())?;
        Ok(Self { directory, logs: logs.clone(), written })
    }

    /// Returns the lines for the user. `is_complete`: whether each k6 has come to its summary.
    pub fn join(mut self, agents: &[LocalAgent], is_complete: bool) -> Vec<String> {
        let mut by_path = PartsByPath::new();
        for agent in agents {
            self.add_parts(agent, &mut by_path);
        }
        let listed: Vec<_> = agents
            .iter()
            .filter(|agent| self.list(agent).is_some())
            .map(|agent| (&*agent.runner, agent.script.as_deref()))
            .collect();
        // A single runner has parts because its summary includes the time of `--skip-first`.
        let may_use_only_part = is_complete && agents.len() > 1;
        let mut lines = Vec::new();
        let mut taken_names = BTreeSet::new();
        for (path, parts) in &by_path {
            let chosen = choose_report(path, parts, &by_path, &listed, may_use_only_part);
            match self.write(path, parts, chosen, &mut taken_names) {
                Ok(_line) if chosen.is_none() && is_whole_elsewhere(parts, &by_path) => {}
                Ok(line) => lines.extend(line),
                Err(error) => {
                    self.written.disable_cleanup(true);
                    let (path, parts) = (shown(path), shown(self.written.path()));
                    lines.push(format!(
                        "warning: cannot write {path}: {error}. Its parts are in {parts}"
                    ));
                }
            }
        }
        lines
    }

    pub fn prints_samples(&self, agent: &LocalAgent) -> bool {
        self.list(agent).is_some_and(|list| list.prints_samples)
    }

    /// None if the runner has not come to its k6.
    fn list(&self, agent: &LocalAgent) -> Option<RunnerFiles> {
        read_json(&self.directory.list(&agent.runner))
    }

    fn add_parts(&self, agent: &LocalAgent, by_path: &mut PartsByPath) {
        let Some(list) = self.list(agent) else { return };
        let mut add = |path: PathBuf, format, file, is_written, is_whole, is_overruled| {
            let (runner, script) = (agent.runner.to_string(), agent.script.clone());
            let is_opened = list.opened_names.iter().any(|name| path.ends_with(name));
            let parts = by_path.entry(path).or_default();
            // As in k6, `--summary-export` replaces the script's file of that name.
            if !parts
                .iter()
                .any(|part| part.runner == runner && part.is_whole == is_whole)
            {
                parts.push(Part {
                    runner,
                    script,
                    format,
                    file,
                    is_written,
                    is_whole,
                    is_opened,
                    may_be_own: list.has_own_paths,
                    is_overruled,
                });
            }
        };
        for named in list.files {
            let path = PathBuf::from(named.path);
            let is_written = match &named.part {
                Some(part) => part.exists(),
                None => modified(&path) != named.modified_before,
            };
            add(path.clone(), named.format, named.part.unwrap_or(path), is_written, false, false);
        }
        let has_whole_summary = self
            .directory
            .summary_mark(agent.script.as_deref())
            .exists();
        for is_whole in [false, true] {
            let summary_list = self.directory.summary_list(&agent.runner, is_whole);
            let paths: Vec<String> = read_json(&summary_list).unwrap_or_default();
            let is_overruled = has_whole_summary && !is_whole;
            for (number, path) in paths.iter().enumerate() {
                let path = resolve(list.working_directory.as_ref(), path);
                let part = summary_list.with_added_extension(number.to_string());
                if is_whole && agent.script.is_none() {
                    add(path, Format::Report, summary_list.clone(), true, is_whole, is_overruled);
                } else if owner(&part) == owner(&summary_list) {
                    // Whoever has chosen the path must be the user who then writes there.
                    add(path, Format::Report, part, true, is_whole, is_overruled);
                }
            }
        }
    }

    /// Fills one of the user's paths, and keeps its parts. Returns a line for the user, if there is anything to say.
    fn write(
        &self,
        path: &Path,
        parts: &[Part],
        chosen: Option<&Part>,
        taken_names: &mut BTreeSet<String>,
    ) -> io::Result<Option<String>> {
        let is_moved = |part: &&Part| part.is_written && part.file != path;
        let Some(first) = parts.iter().find(is_moved) else {
            return Ok(None);
        };
        let own_parts = parts
            .iter()
            .filter(|part| part.is_written && !part.is_whole);
        let mut keep_all = || -> io::Result<Vec<String>> {
            own_parts
                .clone()
                .map(|part| self.keep(path, part, taken_names))
                .collect()
        };
        if first.format != Format::Report {
            let has_old_samples = first.format != Format::Log
                && !parts
                    .iter()
                    .any(|part| part.is_written && part.file == path);
            let sources = parts
                .iter()
                .filter(is_moved)
                .map(|part| File::open(&part.file));
            let sources: Vec<_> = sources.collect::<io::Result<_>>()?;
            keep_all()?;
            append(path, sources, first.format, has_old_samples)?;
            let what = if first.format == Format::Log { "log" } else { "samples" };
            return Ok(Some(format!("the {what} of all runners: {}", shown(path))));
        }
        let written = match chosen {
            // k6 has written it if it could. Otherwise, this fails for the same reason.
            Some(part) if part.is_whole && part.script.is_none() => {
                run_as_owner(r#"test -w "$1" || true >>"$1""#, &part.file, path)
            }
            Some(part) => run_as_owner(r#"cat "$0" >"$1""#, &part.file, path),
            // Plain k6 would not have touched it either.
            None if parts.iter().all(|part| part.is_overruled) => Ok(()),
            // An earlier run's file goes only if plain k6 could have replaced it.
            None => run_as_owner(r#"true >"$1" && rm "$1""#, &first.file, path),
        };
        let (path, kept) = (shown(path), keep_all()?.join(", "));
        Ok(match (written, chosen) {
            (Err(error), _) if kept.is_empty() => {
                Some(format!("warning: cannot write {path}: {error}"))
            }
            (Err(error), _) => {
                Some(format!("warning: cannot write {path}: {error}. Each runner's own: {kept}"))
            }
            (Ok(()), None) => Some(format!(
                "{path} is not written, because no k6 has it for the whole test. Each runner's own: {kept}"
            )),
            (Ok(()), Some(part)) if !part.is_whole && own_parts.count() > 1 => Some(format!(
                "{path} is only that of {}, and stays because the script opens it. Each runner's own: {kept}",
                part.runner
            )),
            (Ok(()), Some(_)) => None,
        })
    }

    /// Gives a part its lasting name, and returns its path for the user.
    fn keep(&self, path: &Path, part: &Part, taken: &mut BTreeSet<String>) -> io::Result<String> {
        let users_name = path.file_name().unwrap_or_default().to_string_lossy();
        let (stem, extensions) =
            users_name.split_at(users_name.find('.').unwrap_or(users_name.len()));
        let mut name = format!("{stem}.{}{extensions}", part.runner);
        while !taken.insert(name.clone()) {
            name.insert(0, '_');
        }
        let kept = self.logs.join(KEPT_PARTS);
        delivery::add_own_file(&kept, &name, || {
            if part.file == path {
                return io::copy(&mut File::open(path)?, &mut kept.create_file(&name)?).map(drop);
            }
            let written = OutputDirectory::named_by_user(self.written.path().to_owned());
            let written_name = part.file.file_name().unwrap_or_default();
            // No agent could remove this, because the user's path may get the same part, with all its bytes.
            if let Some(summary) = summary_without_setup_data(part) {
                kept.write(&name, &summary)?;
                return written.remove(written_name);
            }
            written.rename(written_name, &kept, name.as_ref())
        })?;
        Ok(shown(&kept.path().join(name)))
    }
}

/// Lets the agents go on that wait for the files.
impl Drop for Parts {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.directory.0);
    }
}

/// None unless the part is a report in JSON. A link is not followed, because k6 may be another user.
fn summary_without_setup_data(part: &Part) -> Option<Vec<u8>> {
    if part.format != Format::Report || part.file.is_symlink() {
        return None;
    }
    without_setup_data(&fs::read(&part.file).ok()?)
}

/// The part that belongs at a path whose parts cannot be joined. None if none has the whole content of that path.
///
/// `runners`: those that have come to their k6, with their scripts.
fn choose_report<'a>(
    path: &Path,
    parts: &'a [Part],
    by_path: &PartsByPath,
    runners: &[(&str, Option<&str>)],
    may_use_only_part: bool,
) -> Option<&'a Part> {
    let script = parts[0].script.as_deref();
    let has_own_path = |runner: &str| {
        let mut only_parts = by_path.values().filter_map(|parts| only_part(parts));
        only_parts.any(|part| part.runner == runner)
    };
    let of_script: Vec<_> = runners
        .iter()
        .filter(|(_, other)| *other == script)
        .collect();
    // Otherwise, a path that only one runner has is for a file that the others happened not to write.
    let do_paths_differ =
        of_script.len() > 1 && of_script.iter().all(|(runner, _)| has_own_path(runner));
    let is_of_one_script = parts.iter().all(|part| part.script.as_deref() == script);
    let whole = parts.iter().find(|part| part.is_whole && is_of_one_script);
    let is_meant = |part: &&Part| {
        let is_only_by_design = part.may_be_own && (do_paths_differ || may_use_only_part);
        part.is_written && (is_only_by_design || has_name(path, &part.runner))
    };
    let own = only_part(parts).filter(is_meant);
    let chosen = if do_paths_differ { own.or(whole) } else { whole.or(own) };
    // The script's next run needs its data.
    let is_needed = |part: &&Part| part.is_opened && part.is_written && !part.is_overruled;
    chosen.or(parts.iter().find(is_needed))
}

/// Neither a workspace such as `/actions-runner-1` counts, nor `shop-2` in `shop-2030-01-31.html`.
fn has_name(path: &Path, runner: &str) -> bool {
    let here = env::current_dir().unwrap_or_default();
    let shared = path
        .iter()
        .zip(&here)
        .take_while(|(one, other)| one == other)
        .count();
    let below: PathBuf = path.iter().skip(shared).collect();
    let text = below.to_string_lossy();
    text.split(runner)
        .skip(1)
        .any(|after| !after.starts_with(char::is_numeric))
}

/// Whether handleSummary() has given the whole test's file another name than this runner's, as with the time in it.
fn is_whole_elsewhere(parts: &[Part], by_path: &PartsByPath) -> bool {
    let Part { runner, script, .. } = &parts[0];
    let is_new_name = |others: &Vec<Part>| {
        others
            .iter()
            .any(|other| other.is_whole && other.script == *script)
            && !others
                .iter()
                .any(|other| !other.is_whole && other.runner == *runner)
    };
    parts.iter().all(|part| part.is_overruled) && by_path.values().any(is_new_name)
}

/// None unless exactly one runner has this path.
fn only_part(parts: &[Part]) -> Option<&Part> {
    let mut own = parts.iter().filter(|part| !part.is_whole);
    own.next().filter(|_| own.next().is_none())
}

/// `replaces`: whether the runner that has kept the path has not come to empty it.
fn append(path: &Path, parts: Vec<File>, format: Format, replaces: bool) -> io::Result<()> {
    let mut joined = File::options().append(true).create(true).open(path)?;
    if replaces {
        joined.set_len(0)?;
    }
    let is_compressed = path.extension() == Some("gz".as_ref());
    parts
        .into_iter()
        .try_for_each(|part| format.append(part, &mut joined, is_compressed))
}

/// Runs a shell line with a part and the user's path, which are both absolute. Root may have started k6 as another user,
/// and must then change only what that k6 could.
fn run_as_owner(line: &str, part: &Path, path: &Path) -> io::Result<()> {
    let (user, group) = owner(part).ok_or(io::ErrorKind::NotFound)?;
    let mut shell = Command::new("/bin/sh");
    let is_root = owner("/proc/self".as_ref()).is_some_and(|(own_user, _group)| own_user == 0);
    if is_root {
        shell.uid(user).gid(group);
    }
    let output = shell.args(["-c", line]).args([part, path]).output()?;
    if output.status.success() {
        return Ok(());
    }
    let message = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(message.trim().rsplit(": ").next().unwrap_or_default()))
}

fn owner(file: &Path) -> Option<(u32, u32)> {
    let metadata = file.symlink_metadata().ok()?;
    Some((metadata.uid(), metadata.gid()))
}

fn read_json<T: DeserializeOwned>(file: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(file).ok()?).ok()
}

fn shown(path: &Path) -> String {
    let here = env::current_dir().unwrap_or_default();
    path.trim_prefix(here).display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a path, and its writer: `a1` is a runner of the script `a`, and `a*` has the metrics of all those.
    /// Returns the writer whose part goes to the first path.
    fn chosen(files: &str, runners: &str, may_be_own: bool, is_complete: bool) -> Option<String> {
        let mut by_path = PartsByPath::new();
        for (path, writer) in files.split(' ').filter_map(|word| word.split_once('=')) {
            by_path.entry(path.into()).or_default().push(Part {
                runner: writer.to_owned(),
                script: Some(writer[..1].to_owned()),
                format: Format::Report,
                file: PathBuf::new(),
                is_written: true,
                is_whole: writer.ends_with('*'),
                is_opened: false,
                may_be_own,
                is_overruled: false,
            });
        }
        let runners: Vec<_> = runners
            .split(' ')
            .map(|name| (name, Some(&name[..1])))
            .collect();
        let path = Path::new(files.split_once('=').unwrap().0);
        let part = choose_report(path, &by_path[path], &by_path, &runners, is_complete);
        part.map(|part| part.runner.clone())
    }

    #[test]
    fn a_path_gets_the_whole_test_unless_each_runner_has_its_own() {
        for (files, runners, is_complete, expected) in [
            ("x=a1 x=a2 x=a*", "a1 a2", true, Some("a*")),
            ("x=a1 x=a2", "a1 a2", true, None),
            ("x=a1 y=a2 x=a*", "a1 a2", true, Some("a1")),
            ("x=a1 y=a2", "a1 a2", false, Some("a1")),
            ("x=a1 x=a2 y=a3", "a1 a2 a3", true, None),
            // Only one runner has found something to report.
            ("x=a2 x=a*", "a1 a2", true, Some("a*")),
            ("x=a2", "a1 a2", true, Some("a2")),
            // The other one was killed.
            ("x=a2", "a1 a2", false, None),
            ("x=a1 x=a*", "a1", false, Some("a*")),
            ("x=a1 x=a2 x=a* y=b1 y=b*", "a1 a2 b1", true, Some("a*")),
            ("x=a1 x=a* x=b1 x=b*", "a1 b1", true, None),
        ] {
            assert_eq!(chosen(files, runners, true, is_complete).as_deref(), expected, "{files}");
        }
    }

    #[test]
    fn a_path_is_a_runners_only_by_design() {
        for (files, expected) in [
            ("x=a1 y=a2", None),
            ("x=a2", None),
            ("x=a2 x=a* y=a1", Some("a*")),
            ("of-a1/x=a1 of-a1/x=a* of-a2/x=a2", Some("a1")),
            ("a1.txt=a1", Some("a1")),
            ("a1.txt=a1 a1.txt=a2", None),
            ("a1900.txt=a1 a1901.txt=a2", None),
        ] {
            assert_eq!(chosen(files, "a1 a2", false, true).as_deref(), expected, "{files}");
        }
    }

    #[test]
    fn the_name_of_the_workspace_is_not_that_of_a_runner() {
        let here = env::current_dir().unwrap();
        let workspace = here.file_name().unwrap().to_str().unwrap();
        assert!(!has_name(&here.join("x"), workspace));
        assert!(has_name(&here.join(workspace).join("x"), workspace));
    }
}
