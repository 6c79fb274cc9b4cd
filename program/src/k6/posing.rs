//! Lets this program pose as `k6` on the `PATH` of a command such as `npm run load`. Whatever starts `k6` there then
//! starts this program instead, with the arguments meant for k6.

use std::ffi::OsString;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

/// These programs can start k6 in a container, out of reach. This program poses as them too, so that it can refuse
/// such a command.
const CONTAINER_PROGRAMS: [&str; 3] = ["docker", "nerdctl", "podman"];
/// Where an image keeps its real k6, if a link to the agent has taken its path (docs/entrypoint-scripts.md).
pub const MOVED_K6_DIRECTORY: &str = "/opt/k6";
/// This environment variable keeps a k6 that bypasses this program, for example as `/opt/k6`, from running the test
/// without tminus. It is set to [`K6_IS_OUT_OF_REACH`]. k6 accepts only `true` or `false` there, so it refuses to
/// start, and prints the message.
const GUARD: &str = "K6_PAUSED";
pub const K6_IS_OUT_OF_REACH: &str = "tminus needs k6 to be started as `k6`, without a path, and with no other k6 \
    before its own on the PATH: add k6's directory at the end of the PATH, or before tminus starts";
/// The beginning of [`K6_IS_OUT_OF_REACH`], which a log may have wrapped or cut.
pub const NEEDS_PLAIN_NAME: &str = "tminus needs k6 to be started as `k6`";
/// No guard holds against a command that drops the environment. Its run has no test, and fails.
pub const UNSEEN_LOAD: &str =
    "If it starts k6 behind `sudo` or `env -i`, that k6 has sent its load without tminus";

/// Makes a command find this program as `k6`, and keeps any other k6 from running a test.
///
/// `directory`: where to put the links to this program. If that fails, only the guard against other k6s is set.
pub fn pose_as_k6_in(command: &mut Command, directory: &Path) -> io::Result<()> {
    command.env(GUARD, K6_IS_OUT_OF_REACH);
    create_links(directory)?;
    let old_path = env::var_os("PATH").unwrap_or_default();
    let mut directories = vec![directory.to_owned()];
    directories.extend(env::split_paths(&old_path));
    command.env("PATH", env::join_paths(directories).map_err(io::Error::other)?);
    Ok(())
}

fn create_links(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    let this_program = env::current_exe()?;
    let mut names = vec!["k6"];
    // Do not pretend that Docker is installed where it is not.
    for name in CONTAINER_PROGRAMS {
        if find_real_program(name).is_some() {
            names.push(name);
        }
    }
    for name in names {
        // An existing link is fine, because an earlier call may have created it.
        if let Err(error) = symlink(&this_program, directory.join(name))
            && error.kind() != io::ErrorKind::AlreadyExists
        {
            return Err(error);
        }
    }
    Ok(())
}

/// The program that this one poses as: `k6` for `k6 run script.js`. None if the command line is meant for this one.
///
/// A command line such as `k6 -- /opt/my-k6 run script.js` is meant for the agent too. `tminus run` writes it into a
/// manifest that starts k6 by its path.
pub fn program_posed_as(words: &[OsString]) -> Option<String> {
    let name = Path::new(words.first()?).file_name()?.to_str()?;
    let was_moved = !name.contains("tminus") && Path::new(MOVED_K6_DIRECTORY).join(name).is_file();
    let is_replaced = name == "k6" || was_moved || CONTAINER_PROGRAMS.contains(&name);
    let is_meant_for_agent = words.get(1).is_some_and(|word| word == "--");
    (is_replaced && !is_meant_for_agent).then(|| name.to_owned())
}

/// The link through which this program was started. Neither its arguments nor its environment need to show that.
#[cfg(target_os = "linux")]
pub fn path_of_link() -> Option<PathBuf> {
    use std::ffi::{CStr, OsStr};
    use std::os::unix::ffi::OsStrExt;

    // The safe `linux_execfn` of rustix needs `/proc` on an older kernel, and panics without it.
    // SAFETY: Linux gives each process the path that was passed to `execve`, as a C string that is never freed.
    let path = unsafe {
        let address = libc::getauxval(libc::AT_EXECFN) as *const libc::c_char;
        CStr::from_ptr(address.as_ref()?)
    };
    Some(OsStr::from_bytes(path.to_bytes()).into())
}

/// Runners need Linux, so nothing poses as k6 elsewhere.
#[cfg(not(target_os = "linux"))]
pub fn path_of_link() -> Option<PathBuf> {
    None
}

/// Lets the real k6 start.
///
/// # Safety
/// No other thread may be running, because this changes the environment.
pub unsafe fn remove_guard() {
    if env::var(GUARD).is_ok_and(|value| value == K6_IS_OUT_OF_REACH) {
        // SAFETY: the caller guarantees it.
        unsafe { env::remove_var(GUARD) };
    }
}

/// What to tell the user if a command would start k6 in a container, as `docker run grafana/k6` does.
pub fn mistake_with_container(command: &[OsString]) -> Option<String> {
    let is_container_program = |word: &OsString| {
        let name = Path::new(word).file_name().unwrap_or_default();
        CONTAINER_PROGRAMS.iter().any(|program| name == *program)
    };
    let position = command.iter().position(is_container_program)?;
    let mut words_after = command[position + 1..].iter();
    if !words_after.any(|word| word.to_string_lossy().contains("k6")) {
        return None;
    }
    let program = command[position].display();
    Some(format!(
        "{program} would start k6 in a container, where tminus cannot reach it: install k6 on this machine, or copy \
         it out of the image with `{program} cp $({program} create grafana/k6):/usr/bin/k6 .`, and start that copy"
    ))
}

/// Finds the program of this name that comes after this one on the `PATH`, or else the first one. An earlier one may be
/// another copy of this program, which would start this one again.
pub fn find_real_program(name: &str) -> Option<PathBuf> {
    find_among(name, env::split_paths(&env::var_os("PATH")?))
}

/// The same, but also where images have k6, because a script may have replaced the `PATH`.
pub fn installed_program(name: &str) -> Option<PathBuf> {
    let mut directories: Vec<_> = env::var_os("PATH")
        .iter()
        .flat_map(env::split_paths)
        .collect();
    directories.extend([MOVED_K6_DIRECTORY, "/usr/bin"].map(PathBuf::from));
    find_among(name, directories.into_iter())
}

fn find_among(name: &str, directories: impl Iterator<Item = PathBuf>) -> Option<PathBuf> {
    let mut paths: Vec<_> = directories.map(|directory| directory.join(name)).collect();
    let own_position = paths.iter().position(|path| is_this_program(path));
    paths.rotate_left(own_position.unwrap_or(0));
    paths
        .into_iter()
        .find(|path| path.is_file() && !is_this_program(path))
}

fn is_this_program(path: &Path) -> bool {
    // These two are usually the same file. They differ under an emulator such as QEMU, where /proc/self/exe opens the
    // emulator, and only `current_exe` leads to this program.
    let running_file = FileId::from_path(Path::new("/proc/self/exe"));
    let this_program = env::current_exe()
        .ok()
        .and_then(|path| FileId::from_path(&path));
    let file = FileId::from_path(path);
    file.is_some() && (file == running_file || file == this_program)
}

/// Identifies a file, whatever path leads to it.
#[derive(PartialEq)]
struct FileId {
    device: u64,
    inode: u64,
}

impl FileId {
    /// None if there is no such file.
    fn from_path(path: &Path) -> Option<Self> {
        let file = fs::metadata(path).ok()?;
        Some(Self { device: file.dev(), inode: file.ino() })
    }
}
