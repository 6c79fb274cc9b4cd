//! Finds out whether requests failed because the runner could not open more connections. The target never got them.

use protocol::{RunnerShortage, Shortage};

/// The operating system's errors when a program cannot open more connections, in the wording that k6 uses.
const ERRORS: [(&str, Shortage); 4] = [
    ("cannot assign requested address", Shortage::Ports),
    // With k6's option `--local-ips`.
    ("address already in use", Shortage::Ports),
    // On macOS.
    ("can't assign requested address", Shortage::Ports),
    ("too many open files", Shortage::OpenFiles),
];

/// What the runner was short of if a request failed with this error. None if the error is not about the runner.
pub fn shortage_of_error(error: &str) -> Option<Shortage> {
    for (words, shortage) in ERRORS {
        if error.contains(words) {
            return Some(shortage);
        }
    }
    None
}

/// How many requests failed because the runner could not open a connection for them.
#[derive(Debug, Clone, Default)]
pub struct MissingConnections {
    requests: u64,
    /// What the runner lacked when the latest of these requests failed. None if none has failed.
    shortage: Option<Shortage>,
}

impl MissingConnections {
    /// Counts one request that failed because of this shortage.
    pub fn count(&mut self, shortage: Shortage) {
        self.requests += 1;
        self.shortage = Some(shortage);
    }

    /// What the runner was short of. None if most failed requests have another reason.
    ///
    /// `failed`: how many requests failed for any reason.
    pub fn shortage(&self, failed: u64) -> Option<RunnerShortage> {
        let shortage = self.shortage?;
        let explains_half_of_failures = 2 * self.requests >= failed;
        if !explains_half_of_failures {
            return None;
        }
        // `shortage` is displayed as "reached its limit of open files", or as "ran out of ports".
        let advice = if shortage == Shortage::OpenFiles {
            "Raise it (ulimit -n)"
        } else {
            "Use more pods or machines, or have k6 reuse its connections"
        };
        let sentence =
            format!("{shortage}, so some requests failed without reaching the target. {advice}");
        Some(RunnerShortage::new(shortage, sentence))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_runner_that_can_open_no_connection_is_short_of_something() {
        let no_port = "dial tcp 10.0.0.2:80: connect: cannot assign requested address";
        let no_file = "dial tcp 10.0.0.2:80: socket: too many open files";
        let refused = "dial: connection refused";
        for (errors, expected) in [
            (&[no_port, no_port, refused][..], Some("ran out of ports")),
            (&[no_file, no_port, no_file], Some("reached its limit of open files")),
            (&[no_port, refused, refused], None),
            (&[refused], None),
            (&[], None),
        ] {
            let mut missing = MissingConnections::default();
            for error in errors {
                if let Some(shortage) = shortage_of_error(error) {
                    missing.count(shortage);
                }
            }
            let sentence = missing
                .shortage(errors.len() as u64)
                .map(|shortage| shortage.sentence);
            assert_eq!(sentence.is_some(), expected.is_some(), "{sentence:?}");
            let sentence = sentence.unwrap_or_default();
            assert!(sentence.starts_with(expected.unwrap_or_default()), "{sentence}");
        }
    }
}
