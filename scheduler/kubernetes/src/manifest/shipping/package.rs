//! Packs tminus-agent and a script's files, so that ConfigMaps and Secrets can bring them into pods.

use std::io::{self, Write};
use std::{fs, iter};

use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use flate2::{Compression, GzBuilder};
use model::{Error, on_file};
use ring::digest::{SHA256, digest};

use super::agents::{AgentBinary, Architecture};
use crate::manifest::{Manifest, ScriptFile, random_suffix};

/// How many bytes of an archive go into one object. It could hold 1 MiB, but each upload must finish before this
/// program's 12 s timeout. On a slow uplink of 700 kbit/s, a part of this size takes 7 s.
const PART_SIZE: usize = 450_000;
/// The maximum size of both archives together. Kubernetes stores them in etcd, which is small.
pub const MAX_MEGABYTES: usize = 18;

/// An agent binary that is larger than this must be a debug build, because a release build is much smaller.
const MAX_RELEASE_AGENT_BYTES: usize = 20_000_000;

/// The archive's directory for the agents. Each is named after the output of `uname -m` on its nodes.
pub const AGENTS: &str = "agents";
/// The name of an agent whose architecture is unknown.
pub const ANY_MACHINE: &str = "any";

/// What `run` sends to the pods of a Job.
#[derive(Clone)]
pub struct Package {
    /// The prefix of the parts' names.
    name: String,
    /// The agent, and the script's files if a cluster refuses Secrets.
    pub(crate) in_config_maps: Archive,
    /// The script's files. `None` if the user provides a manifest, or if a cluster refuses Secrets.
    pub(crate) in_secrets: Option<Archive>,
}

/// A compressed tar archive.
#[derive(Clone)]
pub struct Archive {
    content: Vec<u8>,
    /// Its checksum, as `sha256sum` prints it. The pods verify it, so that someone who can replace a part cannot swap
    /// the archive for their own.
    pub sha256: String,
}

/// As much of an archive as goes into one object.
pub struct Part<'a> {
    /// The object's name. It is also the key in that object, and so the name of a file in the pod, which joins the
    /// parts in the order of these names.
    pub name: String,
    pub content: &'a [u8],
}

impl Package {
    /// Packs the agent's binaries and the files of the manifest's script.
    pub fn new(agents: &[AgentBinary], manifest: &Manifest) -> Result<Self, Error> {
        let agent = pack_agents(agents)?;
        let files = if manifest.script_files.is_empty() {
            None
        } else {
            Some(pack_files(&manifest.script_files)?)
        };
        let size = agent.content.len() + files.as_ref().map_or(0, |files| files.content.len());
        if size > MAX_MEGABYTES * 1_000_000 {
            return Err(too_large_error(agents, manifest, size));
        }
        Ok(Self {
            name: new_name(manifest.name()),
            in_config_maps: agent,
            in_secrets: files,
        })
    }

    /// The same package for the Job's next run. Its parts get new names, because Kubernetes may still be deleting the
    /// old ones.
    pub fn for_next_run(&self, job: &str) -> Self {
        Self { name: new_name(job), ..self.clone() }
    }

    /// The same files, all in ConfigMaps. They share one archive with the agent, and so need as few as possible.
    pub fn without_secrets(&self, job: &str) -> Result<Self, Error> {
        let mut builder = Archive::builder();
        for archive in iter::once(&self.in_config_maps).chain(&self.in_secrets) {
            let copied = archive.copy_into(&mut builder);
            copied.map_err(on_file("the package"))?;
        }
        let in_config_maps = Archive::from_builder(builder)?;
        Ok(Self { name: new_name(job), in_config_maps, in_secrets: None })
    }

    pub(crate) fn parts_in_config_maps(&self) -> Vec<Part<'_>> {
        self.in_config_maps.parts(&self.name)
    }

    pub(crate) fn parts_in_secrets(&self) -> Vec<Part<'_>> {
        match &self.in_secrets {
            Some(files) => files.parts(&format!("{}-files", self.name)),
            None => Vec::new(),
        }
    }
}

impl Archive {
    fn builder() -> tar::Builder<GzEncoder<Vec<u8>>> {
        // The checksum is in the Job, where more people can read it. It must not let them test guesses of a password.
        let salt = format!("{:032x}", rand::random::<u128>());
        tar::Builder::new(
            GzBuilder::new()
                .comment(salt)
                .write(Vec::new(), Compression::default()),
        )
    }

    fn from_builder(builder: tar::Builder<GzEncoder<Vec<u8>>>) -> Result<Self, Error> {
        // Finish the tar stream, and then the gzip stream around it.
        let compressed = builder.into_inner().and_then(GzEncoder::finish);
        let content = compressed.map_err(on_file("the package"))?;
        Ok(Self { sha256: sha256_in_hex(&content), content })
    }

    fn copy_into(&self, builder: &mut tar::Builder<impl Write>) -> io::Result<()> {
        let mut archive = tar::Archive::new(GzDecoder::new(self.content.as_slice()));
        for entry in archive.entries()? {
            let entry = entry?;
            let mut header = entry.header().clone();
            let path = entry.path()?.into_owned();
            builder.append_data(&mut header, path, entry)?;
        }
        Ok(())
    }

    fn parts(&self, prefix: &str) -> Vec<Part<'_>> {
        self.content
            .chunks(PART_SIZE)
            .enumerate()
            .map(|(number, content)| Part { name: format!("{prefix}-{number:02}"), content })
            .collect()
    }
}

fn pack_agents(agents: &[AgentBinary]) -> Result<Archive, Error> {
    let mut builder = Archive::builder();
    for agent in agents {
        // The pod uses the agent that is named after its node's architecture.
        let machine = agent
            .architecture
            .map_or(ANY_MACHINE, Architecture::machine);
        let name = format!("{AGENTS}/{machine}");
        append_file(&mut builder, &name, &agent.content).map_err(on_file(&agent.path))?;
    }
    Archive::from_builder(builder)
}

fn pack_files(files: &[ScriptFile]) -> Result<Archive, Error> {
    let mut builder = Archive::builder();
    for file in files {
        let content = fs::read(&file.path).map_err(on_file(&file.path))?;
        // A pod unpacks the archive into `/tminus`, so these files end up in `/tminus/files`.
        let name = format!("files/{}", file.relative_path);
        append_file(&mut builder, &name, &content).map_err(on_file(&file.path))?;
    }
    Archive::from_builder(builder)
}

/// The error for a package that is too large. It blames an agent if one is a debug build, and otherwise the script.
fn too_large_error(agents: &[AgentBinary], manifest: &Manifest, size: usize) -> Error {
    for agent in agents {
        if agent.content.len() > MAX_RELEASE_AGENT_BYTES {
            return Error::Usage(format!(
                "{} is too large to send ({} MB), probably because it is a debug build: build it with `make build`, \
                 and set its path with --agent",
                agent.path.display(),
                agent.content.len() / 1_000_000
            ));
        }
    }
    Error::Usage(format!(
        "the script's files and tminus-agent take up {:.1} MB when compressed, but only {MAX_MEGABYTES} MB are allowed: put \
        large files into an image (--image) or a volume. The largest: {}",
        size as f64 / 1e6,
        manifest.largest_files()
    ))
}

fn sha256_in_hex(content: &[u8]) -> String {
    let checksum = digest(&SHA256, content);
    checksum
        .as_ref()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// A name that no other package has. `job`: the name of the Job.
fn new_name(job: &str) -> String {
    format!("{job}-tminus-{}", random_suffix())
}

/// Adds a file to the archive.
fn append_file(
    archive: &mut tar::Builder<impl Write>,
    name: &str,
    content: &[u8],
) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_size(content.len() as u64);
    // Every container must be able to read the files and run the agent, whatever user it runs as.
    header.set_mode(0o755);
    archive.append_data(&mut header, name, content)
}
