//! Tells a command that is k6 itself, like `nice -n 5 ./my-k6 run script.js`, from a user's command that starts `k6`,
//! like `./entrypoint.sh run script.js`.
//!
//! The agent starts k6 several times, as for `k6 archive`, whereas a user's command must run once. So nothing is run to
//! find out, and in doubt a command is the user's: its k6 then reaches the agent through the `PATH`, or refuses to start.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use crate::k6::posing::{find_real_program, installed_program};
use crate::{Action, K6Command, read_text};

/// Programs that have no steps of their own, and only start another one: with other rights or limits, or in the version
/// that a project has pinned.
const LAUNCHERS: &str = "chrt env ionice nice nohup numactl prlimit setsid stdbuf taskset time timeout \
    chpst doas gosu runuser setpriv su-exec sudo ip nsenter unshare catatonit dumb-init tini \
    aqua asdf conda devbox mamba micromamba mise nix npx pipenv pipx pixi pkgx poetry proto uv uvx";
/// Every build of k6 has this text after a colon, in the tag of one of its options.
const MARK_OF_K6: &[u8] = b"\"K6_SETUP_TIMEOUT\"";
/// A larger file is a binary or data.
const MAX_SCRIPT_BYTES: u64 = 1 << 20;

/// None if the command starts k6 only through a program of the user's, or not at all.
pub fn find_k6(words: &[OsString]) -> Option<K6Command> {
    // The agent must know where k6 writes its files.
    let changes_directory = words.windows(2).any(|pair| pair == ["env", "-C"]);
    if changes_directory {
        return None;
    }
    for (position, word) in words.iter().enumerate() {
        let command = K6Command::with_program(words.to_vec(), position);
        if command.action == Action::Run && is_k6(Path::new(word)) {
            return Some(command);
        }
        let is_user = position > 0 && takes_user(&words[position - 1].to_string_lossy());
        if !is_user && may_have_steps(word) {
            return None;
        }
    }
    None
}

/// Whether a user or a group follows this word. Many are named after a program, as in `sudo -iu node`.
fn takes_user(word: &str) -> bool {
    let is_short_flag = word.starts_with('-') && !word.starts_with("--");
    (is_short_flag && word.ends_with(['u', 'g']))
        || ["--user", "--reuid", "--regid", "gosu", "su-exec"].contains(&word)
}

fn is_k6(program: &Path) -> bool {
    let file = locate(program);
    if !program.ends_with("k6") {
        return file.is_some_and(|file| is_build_of_k6(&file));
    }
    // If the file is missing, the agent reports that.
    file.is_none_or(|file| !begins_with(&file, b"#!") || is_shim(&file))
}

fn is_build_of_k6(file: &Path) -> bool {
    begins_with(file, b"\x7fELF")
        && File::open(file).is_ok_and(|binary| {
            let mut pieces = BufReader::new(binary).split(b':').map_while(Result::ok);
            pieces.any(|piece| piece.starts_with(MARK_OF_K6))
        })
}

/// Whether a script named `k6` only starts k6, as those of version managers and package managers do.
fn is_shim(script: &Path) -> bool {
    let is_installed_k6 = installed_program("k6")
        .is_some_and(|k6| k6.canonicalize().ok() == script.canonicalize().ok());
    let code = read_script(script).unwrap_or_default();
    let commands: Vec<_> = code
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .collect();
    let has_no_steps = commands.split_last().is_some_and(|(last, others)| {
        last.starts_with("exec ") && others.iter().all(|line| changes_nothing(line))
    });
    (is_installed_k6 || script.ends_with("shims/k6") || has_no_steps)
        && !goes_on_after_k6(&commands)
}

/// Whether a line of a shell script only prints a text, or sets an option or a variable.
fn changes_nothing(line: &str) -> bool {
    let line = line.trim_end_matches(">&2");
    let is_simple = !line.contains(['>', ';', '&', '|', '(', '`']);
    is_simple
        && ["echo ", "export ", "set "]
            .iter()
            .any(|word| line.starts_with(word))
}

/// Whether a shell script has another step after the last command that gets its arguments.
fn goes_on_after_k6(commands: &[&str]) -> bool {
    let Some(position) = commands.iter().rposition(|line| line.contains("$@")) else {
        return false;
    };
    let (before, after) = commands[position].rsplit_once("$@").unwrap_or_default();
    let rest = [&[after], &commands[position + 1..]].concat().join(";");
    let is_chained = rest.contains("&&") || rest.contains("||");
    let is_last = !is_chained && !rest.split(';').skip(1).any(is_step);
    !is_last && !before.contains("exec ")
}

/// False for a command that only ends a branch, waits for k6, or returns its exit code.
fn is_step(command: &str) -> bool {
    !matches!(command.split_whitespace().next(), None | Some("fi" | "esac" | "wait" | "exit"))
}

/// Whether a word before k6 names a program or a script, and is neither a launcher nor just an argument of one.
fn may_have_steps(word: &OsStr) -> bool {
    let name = Path::new(word).file_name().unwrap_or_default();
    if LAUNCHERS.split(' ').any(|launcher| name == launcher) {
        return false;
    }
    let text = word.to_string_lossy();
    if text.contains(['/', '.']) {
        locate(Path::new(word)).is_some()
    } else {
        find_real_program(&text).is_some()
    }
}

/// Whether a command uses k6 for something other than running a test here, such as `k6 archive script.js`.
pub fn is_other_command_of_k6(words: &[OsString]) -> bool {
    let is_k6 = Path::new(&words[0])
        .file_name()
        .is_some_and(|name| name == "k6");
    let position_of_k6 = 0;
    let command = K6Command::with_program(words.to_vec(), position_of_k6);
    let only_shows_help = command.flag_names().any(|flag| flag == "help");
    is_k6 && (command.action != Action::Run || only_shows_help)
}

/// Whether this text is in the words up to k6's program, or in that program if it is a shim.
pub fn wrapper_mentions(k6: &K6Command, text: &str) -> bool {
    k6.words[..=k6.program].iter().any(|word| {
        let code = locate(Path::new(word)).and_then(|file| read_script(&file));
        word.to_string_lossy().contains(text) || code.is_some_and(|code| code.contains(text))
    })
}

/// The file that a word names, by its path or on the `PATH`.
pub(crate) fn locate(word: &Path) -> Option<PathBuf> {
    let name = word.to_str().filter(|name| !name.contains('/'));
    let file = name.and_then(find_real_program).unwrap_or(word.into());
    file.is_file().then_some(file)
}

fn read_script(file: &Path) -> Option<String> {
    if fs::metadata(file).ok()?.len() > MAX_SCRIPT_BYTES {
        return None;
    }
    read_text(file).ok()
}

fn begins_with(file: &Path, magic: &[u8]) -> bool {
    let mut first_bytes = vec![0; magic.len()];
    let read = File::open(file).and_then(|mut file| file.read_exact(&mut first_bytes));
    read.is_ok() && first_bytes == magic
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_k6_and_its_launchers_may_run_several_times() {
        let directory = tempfile::tempdir().unwrap();
        let with_steps = "#!/bin/sh\nseed\n/usr/bin/k6 \"$@\" && promote";
        for (name, content) in [
            ("generator", "\x7fELF envconfig:\"K6_SETUP_TIMEOUT\""),
            ("run-k6", "\x7fELF"),
            ("bin/k6", "\x7fELF"),
            ("shims/k6", "#!/bin/sh\nset -e\nexec pyenv exec k6 \"$@\""),
            ("pinned/k6", "#!/bin/sh\n# asdf-plugin: k6\nexec asdf exec k6 \"$@\""),
            ("greeting/k6", "#!/bin/sh\nset -e\necho Using k6 >&2\nexec /opt/k6 \"$@\""),
            ("seeding/k6", "#!/bin/sh\necho seed >>done\nexec /opt/k6 \"$@\""),
            ("plain/shims/k6", "#!/bin/sh\necho \"$@\" >&2\n/opt/k6 \"$@\" 2>&1"),
            ("waiting/shims/k6", "#!/bin/sh\n/opt/k6 \"$@\" &\nwait $!\nexit $?"),
            ("later/shims/k6", "#!/bin/sh\n/opt/k6 \"$@\" &\nwait $! && promote"),
            ("if/shims/k6", "#!/bin/sh\nif a; then\n  a \"$@\"\nelse\n  b \"$@\"\nfi"),
            ("line/shims/k6", "#!/bin/sh\nif a; then a \"$@\"; else b \"$@\"; fi"),
            ("case/shims/k6", "#!/bin/sh\ncase $V in\n1) a \"$@\" ;;\n*) b \"$@\"\n;;\nesac"),
            ("after-if/shims/k6", "#!/bin/sh\nif a; then a \"$@\"; fi; upload"),
            ("npm/shims/k6", "#!/bin/sh\nif true; then\n  exec node k6.js \"$@\"\nfi"),
            ("pip/shims/k6", "#!/usr/bin/python3\nfrom k6 import main\nmain()"),
            ("promoting/shims/k6", with_steps),
            ("uploading/shims/k6", "#!/bin/sh\n/opt/k6 \"$@\"\nupload"),
            ("scripts/k6", with_steps),
            ("logged/k6", "#!/bin/sh\nexec 2>&1\nk6 \"$@\" && promote"),
            ("entry.sh", with_steps),
            ("main.py", "settings = {'timeout':\"K6_SETUP_TIMEOUT\"}"),
        ] {
            let file = directory.path().join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, content).unwrap();
        }
        for (start, position) in [
            ("~/bin/k6", Some(0)),
            ("~/missing/k6", Some(0)),
            ("~/generator --quiet", Some(0)),
            ("~/shims/k6", Some(0)),
            ("~/pinned/k6", Some(0)),
            ("~/greeting/k6", Some(0)),
            ("~/plain/shims/k6", Some(0)),
            ("~/waiting/shims/k6", Some(0)),
            ("~/if/shims/k6", Some(0)),
            ("~/line/shims/k6", Some(0)),
            ("~/case/shims/k6", Some(0)),
            ("~/npm/shims/k6", Some(0)),
            ("~/pip/shims/k6", Some(0)),
            ("nice -n 5 ~/generator", Some(3)),
            ("env A=b/c timeout 1.5m k6", Some(4)),
            ("gosu k6 k6", Some(2)),
            ("sudo -u sh k6", Some(3)),
            ("sudo -iu sh k6", Some(3)),
            ("uv run k6", Some(2)),
            ("~/promoting/shims/k6", None),
            ("~/uploading/shims/k6", None),
            ("~/later/shims/k6", None),
            ("~/after-if/shims/k6", None),
            ("~/run-k6", None),
            ("~/run-k6 k6", None),
            ("~/seeding/k6", None),
            ("~/scripts/k6", None),
            ("~/logged/k6", None),
            ("~/entry.sh", None),
            ("~/main.py", None),
            ("timeout 60 ~/entry.sh k6", None),
            ("uv run ~/main.py k6", None),
            ("sh entry k6", None),
            ("env -C tests k6", None),
            ("k6 cloud", None),
        ] {
            let line = format!("{start} run a.js").replace('~', directory.path().to_str().unwrap());
            let words: Vec<_> = line.split(' ').map(OsString::from).collect();
            assert_eq!(find_k6(&words).map(|k6| k6.program), position, "{start}");
        }
    }
}
