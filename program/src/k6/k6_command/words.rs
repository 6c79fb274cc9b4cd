//! Sorts the words of a k6 command line into flags and arguments, in the same way as k6 does. The *program* is the word
//! that names the binary, such as `k6` or `/usr/bin/k6`.

/// The flags of k6 v1 to v2.4 that need no value, such as `--quiet`. They can have one only after a `=`, as in
/// `--quiet=false`. Every other flag without a `=` uses the next word as its value, unless it [`is_new_switch`].
const SWITCHES: [&str; 24] = [
    "discard-response-bodies",
    "help",
    "http-debug",
    "http-debug-redact",
    "include-system-env-vars",
    "insecure-skip-tls-verify",
    "linger",
    "log-ns-timestamps",
    "new-machine-readable-summary",
    "no-color",
    "no-connection-reuse",
    "no-setup",
    "no-summary",
    "no-teardown",
    "no-thresholds",
    "no-usage-report",
    "no-vu-connection-reuse",
    "once",
    "paused",
    "profiling-enabled",
    "quiet",
    "throw",
    "verbose",
    "version",
];

/// The other flags of their `k6 run`.
const FLAGS_WITH_VALUE: &str = "address batch batch-per-host blacklist-ip block-hostnames compatibility-mode config \
    console-output dns duration env execution-segment execution-segment-sequence features iterations local-ips \
    log-format log-output max-redirects min-iteration-duration out rps scenario secret-source stage summary-export \
    summary-mode summary-time-unit summary-trend-stats system-tags tag traces-output type user-agent vus";

/// k6's flags that also have a one-letter form: `-e A=1` is `--env A=1`.
const LETTERS: [(char, &str); 15] = [
    ('a', "address"),
    ('c', "config"),
    ('d', "duration"),
    ('e', "env"),
    ('h', "help"),
    ('i', "iterations"),
    ('l', "linger"),
    ('o', "out"),
    ('p', "paused"),
    ('q', "quiet"),
    ('s', "stage"),
    ('t', "type"),
    ('u', "vus"),
    ('v', "verbose"),
    ('w', "throw"),
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flag {
    /// The long name, such as `env`.
    pub name: String,
    /// None for a switch without a value, such as `--quiet`.
    pub value: Option<String>,
}

/// The words after k6's program, sorted into flags and arguments.
#[derive(Debug)]
pub struct Words {
    pub flags: Vec<Flag>,
    /// The positions of the words that are neither a flag nor a flag's value, such as `run` and the script.
    pub argument_positions: Vec<usize>,
    /// The position of a `--`. k6 treats every word after it as an argument.
    pub end_of_flags: Option<usize>,
}

impl Words {
    /// Reads the words after k6's program, which is at the position `program`.
    ///
    /// `more_switches`: the names of switches in addition to those known here.
    pub fn read(words: &[String], program: usize, more_switches: &[String]) -> Self {
        let is_switch = |name: &str| {
            SWITCHES.contains(&name) || more_switches.iter().any(|switch| switch == name)
        };
        let mut flags = Vec::new();
        let mut argument_positions = Vec::new();
        let mut end_of_flags = None;
        let mut remaining_words = words.iter().enumerate().skip(program + 1);
        while let Some((position, word)) = remaining_words.next() {
            // A `-` alone is an argument, and means that the script comes from standard input.
            let is_argument = end_of_flags.is_some() || !word.starts_with('-') || word == "-";
            if is_argument {
                argument_positions.push(position);
            } else if word == "--" {
                end_of_flags = Some(position);
            } else {
                flags.extend(flags_in(word));
                let is_before_subcommand = argument_positions.is_empty();
                // Only the last flag in a word can lack its value, which is then the next word.
                if let Some(last_flag) = flags.last_mut()
                    && last_flag.value.is_none()
                    && !is_switch(&last_flag.name)
                    && let Some(next_word) = words.get(position + 1)
                    && !is_new_switch(&last_flag.name, next_word, is_before_subcommand)
                {
                    last_flag.value = Some(next_word.clone());
                    remaining_words.next();
                }
            }
        }
        Self { flags, argument_positions, end_of_flags }
    }
}

/// Whether a flag seems to be a switch of a newer k6. If `run` were taken for its value, the test would start without
/// tminus. If `-e` were taken for it, the secret after `-e` would stay in the Job.
fn is_new_switch(name: &str, next_word: &str, is_before_subcommand: bool) -> bool {
    let may_hide_subcommand = is_before_subcommand
        && (next_word == "run" || next_word == "cloud" || next_word.starts_with('-'));
    !is_known(name) && (may_hide_subcommand || is_flag_of_k6(next_word))
}

/// Whether a word such as `--vus` or `-u` is a flag of `k6 run`.
pub fn is_flag_of_k6(word: &str) -> bool {
    word.starts_with('-')
        && flags_in(word)
            .first()
            .is_some_and(|flag| is_known(&flag.name))
}

fn is_known(name: &str) -> bool {
    SWITCHES.contains(&name) || FLAGS_WITH_VALUE.split(' ').any(|known| known == name)
}

/// The first word after a program that is neither a flag nor a flag's value, such as `run`. This may be wrong if the
/// program is not k6, because other programs have other flags.
pub fn first_argument(words: &[String], program: usize) -> Option<&str> {
    for position in Words::read(words, program, &[]).argument_positions {
        let argument = &words[position];
        // Skip a shell variable, as in `k6 $OPTIONS run a.js`, because it may expand to flags.
        if !argument.starts_with('$') {
            return Some(argument);
        }
    }
    None
}

/// The flags in one word. There can be several in their one-letter form: `-qd10s` is `-q -d 10s`.
fn flags_in(word: &str) -> Vec<Flag> {
    let Some(long) = word.strip_prefix("--") else {
        let without_dash = &word[1..];
        return flags_of_letters(without_dash);
    };
    let flag = match long.split_once('=') {
        Some((name, value)) => Flag { name: name.to_owned(), value: Some(value.to_owned()) },
        None => Flag { name: long.to_owned(), value: None },
    };
    vec![flag]
}

/// The flags in a word such as `-qd10s`. `letters` is the word without its `-`.
fn flags_of_letters(letters: &str) -> Vec<Flag> {
    let mut flags = Vec::new();
    let mut remaining_letters = letters.chars();
    while let Some(letter) = remaining_letters.next() {
        let name = long_name(letter);
        let rest = remaining_letters.as_str();
        let value = if let Some(after_equals_sign) = rest.strip_prefix('=') {
            // `-e=A=1`
            Some(after_equals_sign)
        } else if SWITCHES.contains(&name.as_str()) || rest.is_empty() {
            // `-q`, or `-e` with its value in the next word
            None
        } else {
            // `-eA=1`
            Some(rest)
        };
        flags.push(Flag { name, value: value.map(str::to_owned) });
        if value.is_some() {
            // The value is the rest of the word.
            break;
        }
    }
    flags
}

/// The long name of a one-letter flag: `env` for `e`.
fn long_name(letter: char) -> String {
    for (known, name) in LETTERS {
        if known == letter {
            return name.to_owned();
        }
    }
    // k6 does not know this letter either. Keep it, so that k6 can reject it.
    letter.to_string()
}
