//! Reads the scripts in a command such as `./entrypoint.sh run a.js`, to see how they start k6. Trying them out would
//! repeat their steps, such as a login.
//!
//! This only looks at words, in any language. When in doubt, it says that a script may bypass the `PATH`: that script
//! is then tried out, whereas a k6 that is out of reach would not run at all.

use std::env;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use super::guessed_k6::is_named_like_k6;
use super::guessed_k6::shell_line::{line_of_shell, only_prints, program_of};
use super::guessed_k6::shell_words::{ShellCommand, split_commands};
use super::k6_command::{K6Command, to_strings};
use super::posing::{find_real_program, is_this_program};
use crate::comments::has_name;

/// A file with one of these extensions is a script even without `#!`.
const SCRIPT_EXTENSIONS: [&str; 4] = ["sh", "bash", "py", "rb"];
/// A larger file is a binary or data.
const MAX_SCRIPT_BYTES: u64 = 1 << 20;
/// How many files are read for one script, including those that it starts.
const MAX_FILES: usize = 20;
/// These give the program that they start another `PATH`.
const OTHER_USER_PROGRAMS: [&str; 4] = ["sudo", "su", "doas", "runuser"];

#[derive(Default)]
pub struct WrapperScript {
    /// For the user. A shell line may contain secrets, so it is not its own name.
    pub name: String,
    /// Whether the command finds it on the `PATH`, as it does a tool such as `npx`.
    is_on_path: bool,
    directory: PathBuf,
    /// Its own commands and those of the scripts that it names, except for those that only print.
    commands: Vec<ShellCommand>,
}

impl WrapperScript {
    /// The script files and the shell line among these words.
    pub fn all_in(words: &[String]) -> Vec<Self> {
        let shell_line = line_of_shell(words);
        let scripts = words.iter().enumerate().filter_map(|(position, word)| {
            if Some(position) == shell_line {
                Some(Self::from_code("the shell line", word, Path::new(".")))
            } else {
                Self::from_file(word)
            }
        });
        scripts.collect()
    }

    /// A command as a script of one line, because it can bypass the `PATH` in the same ways: `sudo ./run.sh`.
    pub fn from_words(mut words: Vec<String>) -> Self {
        words.push("$@".to_owned());
        Self {
            commands: vec![ShellCommand { words, ..ShellCommand::default() }],
            ..Self::default()
        }
    }

    fn from_file(word: &str) -> Option<Self> {
        if Path::new(word).ends_with("k6") {
            // Version managers install k6 as such a script.
            return None;
        }
        let file = locate(word).filter(|file| is_script(file))?;
        let script = Self::from_code(word, &read_code(&file)?, file.parent()?);
        Some(Self { is_on_path: file != Path::new(word), ..script })
    }

    fn from_code(name: &str, code: &str, directory: &Path) -> Self {
        let mut script = Self {
            name: name.to_owned(),
            directory: directory.to_owned(),
            ..Self::default()
        };
        script.add_code(code, &mut Vec::new());
        script
    }

    fn add_code(&mut self, code: &str, read_files: &mut Vec<PathBuf>) {
        for mut command in split_commands(code) {
            if only_prints(&command) {
                continue;
            }
            command.words.retain(|word| !is_message(word));
            let interpreted = interpreted_file(&command);
            for name in names_in(&command) {
                if read_files.len() < MAX_FILES
                    && let Some(file) = self.find_script(&name, interpreted)
                    && !read_files.contains(&file)
                    && let Some(other_code) = read_code(&file)
                {
                    read_files.push(file);
                    self.add_code(&other_code, read_files);
                }
            }
            self.commands.push(command);
        }
    }

    /// The script that a name in a command refers to. A bare name, such as `aws`, is a tool and is not read.
    fn find_script(&self, name: &str, interpreted: Option<&String>) -> Option<PathBuf> {
        if interpreted.is_some_and(|word| word.ends_with(name)) {
            return self.find_file(name);
        }
        if !name.contains(['/', '.']) {
            return None;
        }
        self.find_file(name).filter(|file| is_script(file))
    }

    /// Whether it starts the `k6` on the `PATH`.
    pub fn calls_k6(&self) -> bool {
        self.commands.iter().any(names_k6)
    }

    /// Whether it is an entrypoint that ends in the likes of `exec "$@"`, if its arguments are a command.
    pub fn is_entrypoint(&self) -> bool {
        !self.is_on_path || self.commands.iter().any(passes_arguments)
    }

    /// Whether it may start another k6 than the first one on the `PATH` that it was given.
    pub fn may_bypass_path(&self) -> bool {
        for command in &self.commands {
            let may_start_k6 = names_k6(command) || passes_arguments(command);
            let names_other_k6 = names_in(command).iter().any(|name| self.is_other_k6(name));
            let reorders_path = command.words.iter().any(|word| self.may_put_k6_first(word));
            if names_other_k6
                || self.starts_path_of_k6(command)
                || reorders_path
                || (may_start_k6 && drops_path(command))
            {
                return true;
            }
        }
        false
    }

    /// Whether a command starts a path that cannot be looked at now, such as `$TOOLS/k6`, or a `./k6` that the script
    /// downloads. A path that is only named may be a directory.
    fn starts_path_of_k6(&self, command: &ShellCommand) -> bool {
        started_words(command).into_iter().any(|word| {
            let assignment = format!("{}=", word.trim_matches(['$', '{', '}']));
            let all_words = self.commands.iter().flat_map(|other| &other.words);
            let values = all_words.filter_map(|other| other.strip_prefix(&assignment));
            values.chain([word]).any(|path| {
                let (_directory, name) = path.rsplit_once('/').unwrap_or_default();
                let may_be_k6 = name == "k6" || (name.contains('$') && passes_arguments(command));
                may_be_k6 && !is_plain_k6(path)
            })
        })
    }

    /// True for a file `/opt/k6` and a binary `my-k6`, but not for `k6.log`, a directory or a URL.
    fn is_other_k6(&self, name: &str) -> bool {
        let is_program = |file: PathBuf| file.ends_with("k6") || is_binary(&file);
        is_named_like_k6(name) && !is_plain_k6(name) && self.find_file(name).is_some_and(is_program)
    }

    /// True for `PATH=/opt:$PATH` if there is an `/opt/k6`, or if only the script knows that directory.
    fn may_put_k6_first(&self, word: &str) -> bool {
        let Some(directories) = word.strip_prefix("PATH=") else {
            // Another language may set it, as in `os.environ["PATH"]`.
            return word != "PATH" && !word.contains(['$', ' ']) && has_name(word, "PATH");
        };
        let home = env::var("HOME").unwrap_or_default();
        let expanded = directories
            .replace(['{', '}'], "")
            .replace("$HOME", &home)
            .replace("$PWD", ".");
        for directory in expanded.split(':') {
            if directory == "$PATH" {
                return false;
            }
            if directory.contains('$') || self.is_other_k6(&format!("{directory}/k6")) {
                return true;
            }
        }
        true
    }

    /// A path may depend on where the script is, as in `$(dirname "$0")/lib.sh`.
    fn find_file(&self, name: &str) -> Option<PathBuf> {
        let beside_script = self.directory.join(name.trim_start_matches('/'));
        locate(name).or(beside_script.is_file().then_some(beside_script))
    }
}

/// All that may name a program or a file: `k6` is among those of `${K6:-k6}`, and so is the value of that variable.
fn names_in(command: &ShellCommand) -> Vec<String> {
    let is_separator = |char: char| !char.is_alphanumeric() && !"/._-$".contains(char);
    let line = command.words.join(" ").replace(":-", " ");
    let mut names = Vec::new();
    for part in line.split(is_separator) {
        let (variable, name) = match part.strip_prefix('$') {
            Some(rest) => rest.split_at(rest.find('/').unwrap_or(rest.len())),
            None => (part, part),
        };
        names.push(name.to_owned());
        names.extend(env::var(variable));
    }
    names
}

fn names_k6(command: &ShellCommand) -> bool {
    names_in(command).iter().any(|name| is_plain_k6(name))
}

/// An image may have the agent at k6's path, which is then as good as the name.
fn is_plain_k6(name: &str) -> bool {
    name == "k6" || (is_named_like_k6(name) && is_this_program(Path::new(name)))
}

fn passes_arguments(command: &ShellCommand) -> bool {
    command.words.iter().any(|word| has_all_arguments(word))
}

fn has_all_arguments(word: &str) -> bool {
    ["$@", "$*", "${@"].iter().any(|all| word.contains(all))
}

fn drops_path(command: &ShellCommand) -> bool {
    let words = &command.words;
    let changes_user = words
        .iter()
        .any(|word| OTHER_USER_PROGRAMS.contains(&word.as_str()));
    changes_user || words.windows(2).any(|pair| pair == ["env", "-i"])
}

/// The program of a command, and what that may start in turn: `$BIN` in `timeout 600 $BIN --quiet "$@"`.
fn started_words(command: &ShellCommand) -> Vec<&str> {
    let words = command.words.iter().map(String::as_str);
    let mut started: Vec<_> = words.filter(|word| !word.contains('=')).collect();
    let arguments = started
        .iter()
        .position(|word| *word == "run" || has_all_arguments(word));
    started.truncate(arguments.unwrap_or(0));
    started.push(program_of(command));
    started
}

/// True for `starting k6`, but not for code in quotes, such as `k6 run a.js`.
fn is_message(word: &str) -> bool {
    word.contains(' ') && !word.contains(['$', '/', '=']) && !word.contains("k6 run")
}

/// The file in `source .env` or `node run.js`, which is code whatever its name.
fn interpreted_file(command: &ShellCommand) -> Option<&String> {
    let is_interpreter = |word: &&String| matches!(word.as_str(), "." | "source" | "node");
    command
        .words
        .iter()
        .skip_while(|word| !is_interpreter(word))
        .nth(1)
}

/// Whether any of these texts is in the words up to k6's program, or in a script that one of them names.
pub fn wrapper_mentions(k6: &K6Command, texts: &[&str]) -> bool {
    let has_text = |code: &str| texts.iter().any(|text| code.contains(text));
    to_strings(&k6.words[..=k6.program]).iter().any(|word| {
        let code = locate(word).and_then(|file| read_code(&file));
        has_text(word) || code.is_some_and(|code| has_text(&code))
    })
}

/// The file that a word names, by its path or on the `PATH`.
pub fn locate(word: &str) -> Option<PathBuf> {
    let on_path = if word.contains('/') { None } else { find_real_program(word) };
    Some(on_path.unwrap_or(word.into())).filter(|file| file.is_file())
}

fn read_code(file: &Path) -> Option<String> {
    if fs::metadata(file).ok()?.len() > MAX_SCRIPT_BYTES {
        return None;
    }
    crate::read_text(file).ok()
}

fn is_script(file: &Path) -> bool {
    let extension = file.extension().unwrap_or_default();
    SCRIPT_EXTENSIONS.iter().any(|known| extension == *known) || begins_with(file, b"#!")
}

pub fn is_binary(file: &Path) -> bool {
    begins_with(file, b"\x7fELF")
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
    fn only_a_script_that_surely_calls_the_k6_on_the_path_is_trusted_with_it() {
        let directory = tempfile::tempdir().unwrap();
        let here = directory.path();
        for (file, content) in [
            ("by-name.sh", "k6 \"$@\"; . ./by-name.sh"),
            ("by-path", "#!/bin/sh\n/opt/bin/k6 \"$@\""),
            (".env", "export PATH=$TOOLS:$PATH"),
            ("run.js", "spawnSync('k6', process.argv.slice(2));"),
            ("my-k6", "\x7fELF"),
            ("k6", "\x7fELF"),
        ] {
            fs::write(here.join(file), content).unwrap();
        }
        for (code, is_trusted) in [
            (r#"login && exec k6 "$@""#, true),
            ("k6 \\\n  run \"$2\" | tee /tmp/k6.log", true),
            (r#"BIN=${BIN_OF_K6:-k6}; "$BIN" "$@""#, true),
            (r#"out=$("$(command -v k6)" "$@")"#, true),
            (r#"eval "k6 $*" # not /usr/bin/k6"#, true),
            (r#"mkdir /tmp/k6-results; k6 "$@"; aws s3 cp a s3://bucket/k6"#, true),
            (r#"sudo sysctl -p; PATH="/no/tools:${PATH}:HERE" k6 "$@""#, true),
            (r#"subprocess.run(["k6", *sys.argv[1:]])"#, true),
            (r#". "$(dirname "$0")/by-name.sh""#, true),
            (r#"$DIR/by-name.sh "$@""#, true),
            (r#"IMAGE=grafana/k6; mkdir -p results/k6; k6 "$@""#, true),
            (r#"PATH="$PWD/node_modules/.bin:$PATH"; export PATH; node run.js "$@""#, true),
            (r#"OUT=$PWD/results/k6; mkdir -p "$OUT"; k6 "$@" --out "$OUT""#, true),
            (r#"k6 "$@" || die "not on the PATH, see https://k6.io/docs""#, true),
            (r#"k6 version; BIN=$TOOLS/bin/k6; timeout 9 ${BIN} -q "$@""#, false),
            (r#". ./.env; k6 "$@""#, false),
            (r#"log "Starting k6"; $BIN "$@""#, false),
            (r#"k6 version; exec ./bin/k6-$(uname -m) "$@""#, false),
            (r#"k6 version; BIN="$TOOLS/bin/k6"; "$BIN" "$@""#, false),
            (r#"os.environ["PATH"] = tools; call(["k6"] + arguments)"#, false),
            (r#"echo starting k6; exec /opt/generator "$@""#, false),
            (r#"log "starting k6"; exec "$TOOLS/k6" "$@""#, false),
            (r#"k6 version; "$DIR/my-k6" "$@""#, false),
            (r#"k6 version; ./by-path "$@""#, false),
            (r#"export PATH=HERE:$PATH; k6 "$@""#, false),
            (r#"export PATH=$PWD:$PATH; k6 "$@""#, false),
            (r#"sudo -u load k6 "$@""#, false),
            (r#"env -i k6 "$@""#, false),
        ] {
            let code = code.replace("HERE", &here.to_string_lossy());
            let script = WrapperScript::from_code("run.sh", &code, here);
            assert_eq!(script.calls_k6() && !script.may_bypass_path(), is_trusted, "{code}");
        }
    }
}
