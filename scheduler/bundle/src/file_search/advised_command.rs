//! A k6 command for the user to paste, which loads the script as the runners do.

use std::env;

use program::K6Command;
use program::k6_command::FLAGS_NOT_FOR_ARCHIVE;
use program::secret_names::may_be_name_of_secret;
use program::shell_quoted;

/// The flags that change how a script is loaded. `k6 inspect` rejects most others.
const FLAGS_FOR_INSPECT: [&str; 5] =
    ["compatibility-mode", "config", "env", "secret-source", "type"];
/// Stands for a value that may be a secret, because the advice may end up in a pipeline's log.
const HIDDEN: &str = "…";
/// A longer word with digits may be a token.
const MAX_SHOWN_WORD_LEN: usize = 15;

/// `k6 inspect -e STAGE=test a.js`. `variables`: further ones that the runners set, such as `TMINUS_INDEX=0`.
pub fn inspect_command(k6: &K6Command, variables: &[(&str, String)]) -> String {
    let k6 = k6.clone().with_env_flags(variables);
    let left_out: Vec<_> = k6
        .flag_names()
        .filter(|name| !FLAGS_FOR_INSPECT.contains(name))
        .collect();
    command_line(&k6, "inspect", &left_out.join(" "))
}

/// `k6 archive -e STAGE=test --vus=3 a.js`
pub fn archive_command(k6: &K6Command) -> String {
    command_line(k6, "archive", FLAGS_NOT_FOR_ARCHIVE)
}

fn command_line(k6: &K6Command, action: &str, left_out_flags: &str) -> String {
    let words = k6.with_action(action, &[], left_out_flags, |_flag, _value| None);
    let quoted: Vec<_> = words
        .iter()
        .map(|word| word_for_shell(&word.to_string_lossy()))
        .collect();
    quoted.join(" ")
}

fn word_for_shell(word: &str) -> String {
    if let Some(variable) = word.strip_prefix("--env=")
        && let Some((name, value)) = variable.split_once('=')
    {
        let is_from_shell = env::var(name).is_ok_and(|set_here| set_here == value);
        let value = if is_from_shell {
            format!("\"${name}\"")
        } else {
            shown_value(name, value)
        };
        return format!("-e {}={value}", shell_quoted(name));
    }
    match word.split_once('=') {
        Some((flag, value)) if flag.starts_with("--") => {
            format!("{flag}={}", shown_value(flag, value))
        }
        _ => shell_quoted(word),
    }
}

fn shown_value(name: &str, value: &str) -> String {
    if may_be_secret(name, value) {
        HIDDEN.to_owned()
    } else {
        shell_quoted(value)
    }
}

/// Whether a variable or a flag looks like a secret, by its name or its value.
pub fn may_be_secret(name: &str, value: &str) -> bool {
    // A value may have names of its own, as in `--tag token=abc` and `https://shop/?key=abc`.
    let inner_names = value.rsplit_once('=').map_or("", |(names, _value)| names);
    let has_login = value.contains('@');
    let has_token = value
        .split(|char: char| !char.is_alphanumeric() && char != '-')
        .any(is_token);
    may_be_name_of_secret(name) || may_be_name_of_secret(inner_names) || has_login || has_token
}

fn is_token(word: &str) -> bool {
    word.len() > MAX_SHOWN_WORD_LEN && word.contains(|char: char| char.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use program::guessed_k6::read_command;

    use super::*;

    /// The words are separated by `|`.
    fn k6_run(words: &str) -> K6Command {
        read_command(
            format!("k6|run|{words}")
                .split('|')
                .map(OsString::from)
                .collect(),
        )
    }

    #[test]
    fn each_command_gets_the_flags_that_it_knows() {
        let k6 = k6_run("my test.js|-e|STAGE=test|-u|3|-o|json=a|--compatibility-mode=base");
        assert_eq!(
            inspect_command(&k6, &[("TMINUS_INDEX", "0".to_owned())]),
            "k6 inspect -e STAGE=test --compatibility-mode=base -e TMINUS_INDEX=0 'my test.js'"
        );
        assert_eq!(
            archive_command(&k6),
            "k6 archive -e STAGE=test --vus=3 --compatibility-mode=base 'my test.js'"
        );
    }

    #[test]
    fn values_are_quoted_and_secrets_hidden() {
        let path = format!("--env=PATH={}", env::var("PATH").unwrap());
        for (flag, expected) in [
            ("--env=SHOP=https://shop:80/a", "-e SHOP=https://shop:80/a"),
            ("--env=TITLE=it's $5", r#"-e TITLE="it's "'$5'"#),
            (&path, "-e PATH=\"$PATH\""),
            ("--env=DB_PASSWORD=hunter2", "-e DB_PASSWORD=…"),
            ("--env=DB=postgres://me:hunter2@db", "-e DB=…"),
            ("--env=SHOP=https://shop/?key=hunter2", "-e SHOP=…"),
            ("--env=A=9b1deb4d-bbad-4bad", "-e A=…"),
            ("--secret-source=mock=a=hunter2", "--secret-source=…"),
        ] {
            let k6 = k6_run(&format!("a.js|{flag}"));
            assert_eq!(archive_command(&k6), format!("k6 archive {expected} a.js"));
        }
    }
}
