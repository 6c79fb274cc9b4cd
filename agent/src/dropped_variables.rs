//! `tminus run --agent none` starts the agent from `/bin/sh` (`start_agent.sh`). If that is dash, it drops variables with
//! names such as `api-key`. So the shell first has the agent pack them into one variable that it keeps.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::parent_id;
use std::{env, fs};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

const PACKED: &str = "TMINUS_DROPPED_VARIABLES";

/// The variables that this process's parent was started with, but has not passed on.
pub fn pack() -> String {
    let of_parent = fs::read(format!("/proc/{}/environ", parent_id())).unwrap_or_default();
    let dropped: Vec<_> = variables_in(&of_parent)
        .filter(|(name, _value)| env::var_os(name).is_none())
        .flat_map(|(name, value)| [name.as_bytes(), b"=", value.as_bytes(), b"\0"].concat())
        .collect();
    BASE64_STANDARD.encode(dropped)
}

/// # Safety
/// No other thread may be running, because this changes the environment.
pub unsafe fn restore() {
    let packed = env::var(PACKED).unwrap_or_default();
    let dropped = BASE64_STANDARD.decode(packed).unwrap_or_default();
    // SAFETY: the caller guarantees it.
    unsafe {
        env::remove_var(PACKED);
        for (name, value) in variables_in(&dropped) {
            env::set_var(name, value);
        }
    }
}

fn variables_in(environment: &[u8]) -> impl Iterator<Item = (&OsStr, &OsStr)> {
    environment.split(|byte| *byte == 0).filter_map(|entry| {
        let mut parts = entry.splitn(2, |byte| *byte == b'=').map(OsStr::from_bytes);
        parts
            .next()
            .filter(|name| !name.is_empty())
            .zip(parts.next())
    })
}
