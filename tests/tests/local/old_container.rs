//! Docker before 20.10.10 answers newer system calls with EPERM. glibc then cannot start a thread, while musl can.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::libc::{self, sock_filter, sock_fprog};
use tminus_tests::{Local, Process, program, script};

const FIRST_NEW_SYSTEM_CALL: u32 = 424;

/// Gives this process and its children the seccomp filter of such a container.
fn forbid_new_system_calls() -> io::Result<()> {
    let instruction = |code: u32, jf, k| sock_filter { code: code as u16, jt: 0, jf, k };
    let mut filter = [
        // Load the call's number, and skip the refusal if that is an old one.
        instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        instruction(libc::BPF_JMP | libc::BPF_JGE, 1, FIRST_NEW_SYSTEM_CALL),
        instruction(libc::BPF_RET, 0, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32),
        instruction(libc::BPF_RET, 0, libc::SECCOMP_RET_ALLOW),
    ];
    let rules = sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    nix::sys::prctl::set_no_new_privs()?;
    let mode = libc::c_ulong::from(libc::SECCOMP_MODE_FILTER);
    // SAFETY: the kernel only reads `rules` and `filter`, which outlive the call.
    let result = unsafe { libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const rules) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

fn run_in_old_container(mut command: Command) -> (i32, String) {
    // SAFETY: the function only makes system calls.
    unsafe { command.pre_exec(forbid_new_system_calls) };
    let mut process = Process::start(&mut command);
    (process.code(), process.output())
}

#[test]
fn a_program_that_cannot_start_a_thread_gives_advice() {
    let local = Local::default();
    let options = "--runners 1 DURATION=1s";
    let (code, output) = run_in_old_container(local.command(&[&script("load.js")], options));
    assert!(code == 0 || output.contains("update Docker"), "{output}");
    assert!(!output.contains("panicked"), "{output}");

    let mut clock = Command::new(program("tminus-agent"));
    clock.args(["clock", "--ntp", "localhost:1"]);
    let (code, output) = run_in_old_container(clock);
    assert_eq!(code, 71, "{output}");
}
