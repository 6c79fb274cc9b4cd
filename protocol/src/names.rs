//! The names of runners and of test stages, such as a warm-up and the main test. Each has its own type, so that the
//! compiler rejects one in place of the other.

use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

use crate::report::clean::clean_text;

/// The maximum length of an object's name in Kubernetes.
const MAX_NAME_LENGTH: usize = 253;

/// Whether a name is safe to use in a file name, and safe to print.
fn is_valid_name(name: &str) -> bool {
    let is_hidden_or_parent_directory = name.starts_with('.');
    !name.is_empty()
        && name.len() <= MAX_NAME_LENGTH
        && !is_hidden_or_parent_directory
        && !name.contains('/')
        && is_safe_to_print(name)
}

/// `clean_text` removes line breaks and control characters, so it leaves a safe name unchanged.
fn is_safe_to_print(name: &str) -> bool {
    clean_text(name) == name
}

/// Defines a type that wraps a `String`, with the doc comment that is written before its name.
macro_rules! name_type {
    ($(#[$documentation:meta])* $name:ident) => {
        $(#[$documentation])*
        #[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(String);

        impl $name {
            pub fn new(name: impl Into<String>) -> Self {
                Self(name.into())
            }

            /// Whether this is a valid name: it is neither empty nor too long, and contains no `/`, no `.` at its
            /// beginning, and no control characters.
            pub fn is_valid(&self) -> bool {
                is_valid_name(&self.0)
            }
        }

        impl Deref for $name {
            type Target = str;

            fn deref(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                // Unlike `write_str`, `pad` respects a width such as `{name:20}`.
                f.pad(&self.0)
            }
        }

        impl From<&str> for $name {
            fn from(name: &str) -> Self {
                Self::new(name)
            }
        }
    };
}

name_type! {
    /// The name of a test stage, such as a warm-up.
    StageName
}
name_type! {
    /// A runner's name: its pod's name, or one such as `runner-1` if all runners are on one machine.
    RunnerName
}

impl StageName {
    /// The stage that a runner belongs to by default.
    pub fn main() -> Self {
        Self::new(crate::MAIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_leave_its_directory_or_its_line() {
        for valid in ["main", "warm-up_2.1", "load-0-x7k2p", "Füße 2"] {
            assert!(StageName::new(valid).is_valid(), "{valid}");
        }
        let long = "a".repeat(300);
        for invalid in ["", ".", "..", "../../etc", "/etc", "a/b", "a\nb", "\u{1b}[1m", &long] {
            assert!(!StageName::new(invalid).is_valid(), "{invalid}");
            assert!(!RunnerName::new(invalid).is_valid(), "{invalid}");
        }
    }
}
