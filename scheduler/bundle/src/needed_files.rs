//! Finds the files that are sent to the pods with a script.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::{env, thread};

use clap::Args;
use model::{Error, check};
use program::{K6Command, check_threads, warn_once};
use tracing::info;

use crate::absolute_without_dots;
use crate::file_checks::carrier::Carrier;
use crate::file_checks::project::{Project, Refusal, real_path};
use crate::file_checks::secret::{has_private_key, has_private_key_in_archive};
use crate::file_search::advised_command::{archive_command, inspect_command};
use crate::file_search::code::ScriptCode;
use crate::file_search::flag_files::{paths_of_flags, secret_source_files};
use crate::file_search::packed_by_k6::{self, NotListed, variables_of_first_runner};
use crate::parsed_code::archived_code::variables_of_archive;
use crate::parsed_code::read_variables::Effect;

/// The stack size of the thread that searches the script's code. Only the part that is used takes up memory.
const STACK_SIZE: usize = 512 * 1024 * 1024;

#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "The script's files")]
pub struct BundleOptions {
    /// Send this file to the runners even if it contains a password, key or token
    #[arg(long, value_name = "FILE", conflicts_with = "files")]
    pub allow_file: Vec<PathBuf>,
    /// Do not let k6 download extensions (k6/x/…) from the internet
    #[arg(long)]
    pub no_extensions: bool,
    /// List the files that are sent with SCRIPT
    #[arg(short, long, conflicts_with = "files")]
    pub verbose: bool,
}

/// What a script needs from this machine.
pub struct Bundle {
    /// The absolute paths of the script, of all files that it needs, and of that of `--config`.
    pub files: BTreeSet<PathBuf>,
    /// Those of the files of `--secret-source`.
    pub secret_files: Vec<PathBuf>,
    /// The environment variables that the script may read.
    pub variables: BTreeMap<String, Effect>,
    /// Why the runners will probably not be able to load the script, and the command that shows more.
    pub load_problem: Option<String>,
    /// The error if the files go into ConfigMaps. `None` if they may.
    pub refusal_in_config_maps: Option<String>,
}

/// Finds what a script needs. Fails if one of its files must not be copied to the cluster.
///
/// - `k6`: the command that runs the script.
/// - `runners`: the number of runners. The script can read it, and may choose its files by it.
/// - `kubeconfig_files`: the files that give this machine access to a cluster.
/// - `carrier`: what the files are meant to travel in. An error says who could read a file there.
pub async fn find_files(
    script: &Path,
    k6: &K6Command,
    runners: usize,
    options: &BundleOptions,
    kubeconfig_files: &[PathBuf],
    carrier: Carrier,
) -> Result<Bundle, Error> {
    let script = absolute_without_dots(script)?;
    let mut files_named_by_user: BTreeSet<_> = paths_of_flags(k6)
        .into_iter()
        .filter(|path| path.is_file())
        .map(absolute_without_dots)
        .collect::<Result<_, _>>()?;
    let mut allowed_files = BTreeSet::new();
    for path in &options.allow_file {
        let mistake = format!("--allow-file {}: there is no such file", path.display());
        check(path.is_file(), mistake)?;
        allowed_files.insert(absolute_without_dots(path)?);
    }
    files_named_by_user.extend(allowed_files.clone());
    // The project is the script's repository, or else its directory. It decides which files may be sent.
    let mut project = Project::for_script(&script, kubeconfig_files);
    project.named_by_user = files_named_by_user.clone();
    let secret_files = secret_source_files(k6)?;
    for file in &secret_files {
        check_file(file, &project, carrier)?;
        files_named_by_user.remove(file);
    }

    if is_archive(&script) {
        // k6 says what is wrong with a damaged archive.
        let variables = with_large_stack(|| Ok(variables_of_archive(&script).unwrap_or_default()))?;
        // It contains all that its script needs.
        let mut files = files_named_by_user;
        files.insert(script);
        check_files(&files, &project, &allowed_files, carrier)?;
        let refusal_in_config_maps = refusal_of_ignored_file(&files, &project);
        return Ok(Bundle {
            files,
            secret_files,
            variables,
            load_problem: None,
            refusal_in_config_maps,
        });
    }

    let code = ScriptCode::new(&script, &project, k6);
    // `k6 archive` runs the script's init code, which shows the files that it opens, by relative or absolute paths.
    let listed_by_k6 = packed_by_k6::read_files(k6, &script, runners).await;
    let is_accepted_by_k6 = listed_by_k6.is_ok();
    let is_rejected_by_k6 = matches!(listed_by_k6, Err(NotListed::Rejected(_)));
    let mut unsent_files = BTreeSet::new();
    let mut files = match listed_by_k6 {
        Ok(read_by_k6) => {
            for file in &read_by_k6.absolute {
                // This file is not sent, but check it anyway. A malicious script could read a secret from it, and leak
                // the secret through its choice of which other files to open.
                check_file(file, &project, carrier)?;
                warn_once(format!(
                    "the script opens {} by an absolute path, so it was not sent: use a relative path, unless the \
                     image contains this file",
                    file.display()
                ));
                // Even with `--allow-file`, sending it is useless, because it would get another path in the pods.
                files_named_by_user.remove(file);
            }
            unsent_files = read_by_k6.absolute;
            let mut files = read_by_k6.relative;
            // k6 ran the script as the first runner does. In the other runners, the script may open other files.
            files.extend(with_large_stack(|| code.files_of_other_runners(&files))?);
            files
        }
        Err(error) => {
            info!(
                "k6 did not list the script's files, so tminus searches the code for them: {error}"
            );
            with_large_stack(|| code.opened_files())?
        }
    };
    let facts = with_large_stack(|| code.facts(&files))?;
    if !options.no_extensions {
        warn_of_extensions(&facts.extensions);
    }
    // On this machine, k6 may not download anything, and lacks the pods' files. So it rejects such a script even if it
    // is right.
    let loads_only_in_pod =
        facts.imports_urls || !facts.extensions.is_empty() || facts.opens_file_of_pod;
    if !is_accepted_by_k6 && facts.may_open_other_files {
        warn_of_guessed_files(k6, facts.imports_urls);
    }
    let mut load_problem = facts.mistake.filter(|_| !is_accepted_by_k6);
    if load_problem.is_none() && is_rejected_by_k6 && !loads_only_in_pod {
        load_problem = Some("k6 rejects it here, with only the variables of -e".to_owned());
    }
    let mut set_by_runner = variables_of_first_runner(runners).to_vec();
    set_by_runner.retain(|(name, _value)| facts.variables.contains_key(*name));
    let load_problem = load_problem
        .map(|problem| format!("{problem}: try `{}`", inspect_command(k6, &set_by_runner)));
    let opened_source = secret_files
        .iter()
        .find(|file| files.contains(*file) && !allowed_files.contains(*file));
    files.extend(files_named_by_user);
    check_files(&files, &project, &allowed_files, carrier)?;
    let refusal_in_config_maps = match opened_source {
        Some(file) => Some(refusal_of_secret_source(file)),
        None => refusal_of_ignored_file(files.union(&unsent_files), &project),
    };
    Ok(Bundle {
        files,
        secret_files,
        variables: facts.variables,
        load_problem,
        refusal_in_config_maps,
    })
}

/// Whether a file is from `k6 archive`. Like k6, this goes by its content.
fn is_archive(script: &Path) -> bool {
    // The header of a tar file has this text at this position.
    const MAGIC: &[u8; 5] = b"ustar";
    const POSITION: u64 = 257;
    let mut bytes = [0; MAGIC.len()];
    let read = File::open(script).and_then(|file| file.read_exact_at(&mut bytes, POSITION));
    read.is_ok() && bytes == *MAGIC
}

/// Warns that k6 did not list the script's files, and that searching the code may have missed some.
fn warn_of_guessed_files(k6: &K6Command, imports_urls: bool) {
    let why = if imports_urls {
        "k6 may not download its modules here"
    } else {
        "no k6 on this machine has loaded it"
    };
    warn_once(format!(
        "the list of files to send may be incomplete (--verbose shows it), because the script computes a path or hands \
         one on, and {why}. To send all files and modules: `{}`, then run archive.tar instead of the script",
        archive_command(k6)
    ));
}

/// Fails if one of the files must not be copied to the cluster, and warns of those from outside the project.
///
/// `allowed_files`: those of `--allow-file`. No other file is sent with a private key, not even that of `--config`.
fn check_files(
    files: &BTreeSet<PathBuf>,
    project: &Project,
    allowed_files: &BTreeSet<PathBuf>,
    carrier: Carrier,
) -> Result<(), Error> {
    let mut outside_project = Vec::new();
    for file in files {
        check_file(file, project, carrier)?;
        let has_key = if is_archive(file) {
            // k6 says what is wrong with a damaged archive.
            has_private_key_in_archive(file).unwrap_or(false)
        } else {
            has_private_key(file)
        };
        if has_key && !allowed_files.contains(&real_path(file)) {
            return Err(Error::Usage(refusal_text(
                file,
                &Refusal::HasPrivateKey,
                project,
                carrier,
            )));
        }
        if !project.contains(file) {
            outside_project.push(file.display().to_string());
        }
    }
    if !outside_project.is_empty() {
        warn_once(format!(
            "the script uses files from outside {}, and its runners can read them: {}",
            project.directory.display(),
            outside_project.join(", ")
        ));
    }
    Ok(())
}

/// Warns of the extensions that k6 downloads from the internet in each pod, because they are third-party code.
fn warn_of_extensions(extensions: &BTreeSet<String>) {
    if !extensions.is_empty() {
        let names: Vec<&str> = extensions.iter().map(String::as_str).collect();
        warn_once(format!(
            "the runners download k6 extensions from the internet, unless their image contains them: {}. \
             --no-extensions prevents that",
            names.join(", ")
        ));
    }
}

/// Runs `work` on a thread with a large stack. Searching a script's code is recursive, and generated code may be deeply
/// nested.
fn with_large_stack<T: Send>(work: impl FnOnce() -> Result<T, Error> + Send) -> Result<T, Error> {
    check_threads().map_err(Error::Usage)?;
    thread::scope(|scope| {
        let builder = thread::Builder::new().stack_size(STACK_SIZE);
        let worker = builder.spawn_scoped(scope, work).expect("there is memory");
        worker.join().expect("the work does not panic")
    })
}

/// Fails if a file must not be copied to the cluster.
fn check_file(file: &Path, project: &Project, carrier: Carrier) -> Result<(), Error> {
    match project.refusal(file) {
        Some(why) => Err(Error::Usage(refusal_text(file, &why, project, carrier))),
        None => Ok(()),
    }
}

/// The error for the first file that git ignores, and that must not be in a ConfigMap.
fn refusal_of_ignored_file<'a>(
    files: impl IntoIterator<Item = &'a PathBuf>,
    project: &Project,
) -> Option<String> {
    files.into_iter().find_map(|file| {
        let why = project.refusal_in_config_map(file)?;
        Some(refusal_text(file, &why, project, Carrier::ConfigMaps))
    })
}

fn refusal_of_secret_source(file: &Path) -> String {
    let path = file.display();
    format!(
        "the script opens {path}, so that file of --secret-source would also be in a ConfigMap: read it only with \
         k6/secrets, or add --allow-file {path}"
    )
}

fn refusal_text(file: &Path, why: &Refusal, project: &Project, carrier: Carrier) -> String {
    let further_advice = if is_archive(file) && carrier == Carrier::ConfigMaps {
        " Then run the script itself, because k6 opens no file outside an archive."
    } else if project.contains(file) {
        ""
    } else {
        " Copy test data next to the script."
    };
    let (advice, readers) = match carrier {
        Carrier::Secrets => (
            "",
            "it then goes into a Secret. The script can read it, and so can anyone who may read Secrets or create pods \
             in the namespace. If the cluster refuses that Secret, `run` warns, and uses a ConfigMap, which all runners \
             and the role `view` can read",
        ),
        Carrier::ConfigMaps => (
            ": put a secret into a Secret that --pod mounts, and open it by a path that only the pods have, as with \
             open(__ENV.KEY || './client.key') and -e KEY=/keys/client.key",
            "all runners in the namespace can then read it, and so can anyone who may read ConfigMaps there",
        ),
    };
    // Suggest the path without links, because `--allow-file` does not cover a link's target.
    let real_file = real_path(file);
    let working_directory = env::current_dir().unwrap_or_default();
    let short_path = real_file.strip_prefix(working_directory);
    format!(
        "the script reads {}, {why}. It was not sent{advice}.{further_advice}\n\
         To send it anyway: --allow-file {} ({readers})",
        file.display(),
        short_path.unwrap_or(&real_file).display()
    )
}
