//! Explains why a program could not be started. The kernel calls a script missing if only its interpreter is.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::path::Path;

use crate::decode;
use crate::k6::find_k6::locate;

/// Linux reads no more of a `#!` line.
const MAX_FIRST_LINE: u64 = 256;

pub fn why_it_cannot_run(program: &OsStr, error: &io::Error) -> String {
    let name = program.to_string_lossy();
    let line = first_line(&name).filter(|_| error.kind() == ErrorKind::NotFound);
    match line.as_deref().and_then(mistake_in_first_line) {
        Some(mistake) => format!("{name}: {mistake}"),
        None => format!("{name}: {error}"),
    }
}

/// Whether a file is a script for another interpreter than k6.
pub fn is_other_script(file: &Path) -> bool {
    let line = first_line(&file.to_string_lossy()).unwrap_or_default();
    (line.starts_with("#!") && !line.contains("k6")) || file.extension() == Some("sh".as_ref())
}

fn first_line(program: &str) -> Option<String> {
    let file = File::open(locate(program.as_ref())?).ok()?;
    let mut line = Vec::new();
    BufReader::new(file.take(MAX_FIRST_LINE))
        .read_until(b'\n', &mut line)
        .ok()?;
    Some(decode(&line).text)
}

fn mistake_in_first_line(line: &str) -> Option<String> {
    let interpreter = line.strip_prefix("#!")?.split_whitespace().next()?;
    if line.ends_with("\r\n") {
        return Some("its #! line has a Windows line end (CRLF): save the file with LF".to_owned());
    }
    let is_missing = locate(interpreter.as_ref()).is_none();
    is_missing.then(|| format!("its #! line names {interpreter}, which is not installed"))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_script_that_exists_is_not_called_missing() {
        let script = tempfile::NamedTempFile::new().unwrap();
        for (code, expected) in [
            ("#!/bin/sh\r\nk6 run a.js\r\n", "(CRLF)"),
            ("#! /no/bash -e\nk6 run a.js\n", "names /no/bash, which"),
            ("#!/bin/sh\n", "not found"),
        ] {
            fs::write(&script, code).unwrap();
            let said = why_it_cannot_run(script.path().as_os_str(), &ErrorKind::NotFound.into());
            assert!(said.contains(expected), "{code:?}: {said}");
        }
    }
}
