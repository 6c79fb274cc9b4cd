//! `tminus`. The library has all of its code.

use std::process::ExitCode;

fn main() -> ExitCode {
    tminus_scheduler::main()
}
