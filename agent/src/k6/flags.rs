//! Asks k6 which of its flags are switches, meaning that they take no value. A newer k6 may have switches that the
//! agent does not know.

use std::process::{Command, Stdio};

use nix::sys::signal::Signal;
use program::{K6Command, signals};

/// Finds the script in the user's command even if the command contains a switch that only a newer k6 knows. In
/// `k6 run --new script.js`, this program treats the script as the value of `--new` until k6 says otherwise.
pub fn with_script_found(command: K6Command) -> K6Command {
    // Ask k6 only if necessary, because it takes about 30 ms.
    if !command.may_have_unknown_switch() {
        return command;
    }
    let words = command.help_of_run();
    let mut help_command = Command::new(&words[0]);
    help_command.args(&words[1..]).stdin(Stdio::null());
    signals::end_with_parent(&mut help_command, Signal::SIGKILL);
    match help_command.output() {
        Ok(output) => {
            let help_text = String::from_utf8_lossy(&output.stdout);
            // This parses the command's words again, now with the installed k6's switches.
            command.with_switches(switches(&help_text))
        }
        // The caller will notice that k6 cannot be run.
        Err(_) => command,
    }
}

/// The names of all switches in the output of `k6 run --help`.
fn switches(help: &str) -> Vec<String> {
    let mut switches = Vec::new();
    for line in help.lines() {
        // A line that defines a flag begins with it, or with its short form: `-q, --quiet`. If more text comes before
        // the `--`, the line is a description that only mentions a flag.
        let Some((before_flag, definition)) = line.split_once("--") else {
            continue;
        };
        let is_description = before_flag.trim().len() > "-q,".len();
        if is_description {
            continue;
        }
        // If a flag takes a value, its type follows after a single space: `vus int   number of virtual users`. A switch
        // is followed by several spaces, so the split gives an empty type: `quiet   disable progress updates`.
        let mut words = definition.split(' ');
        let name = words.next().unwrap_or_default();
        let type_of_value = words.next().unwrap_or_default();
        // A flag such as `http-debug string[="headers"]` counts as a switch, because it never consumes the next word.
        let is_value_optional = type_of_value.contains("[=");
        if type_of_value.is_empty() || is_value_optional {
            switches.push(name.to_owned());
        }
    }
    switches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_flags_without_a_value_are_switches() {
        let help = "\
  -u, --vus int                      number of virtual users (default 1)
      --http-debug string[=\"headers\"] log all HTTP requests and responses. To include the
                                     body use '--http-debug=full'
      --once                         run a single iteration
      --traces-output string         possible values are none,otel[=host:port]
  -q, --quiet                        disable progress updates
";
        assert_eq!(switches(help), ["http-debug", "once", "quiet"]);
    }
}
