//! Packs tminus-agent and a script's files, so that ConfigMaps can bring them into pods.

use std::fs;
use std::io::{self, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use model::{Error, on_file};
use ring::digest::{SHA256, digest};

use super::agents::{AgentBinary, Architecture};
use crate::manifest::{Manifest, random_suffix};

/// How many bytes of the archive go into one ConfigMap. It could hold 1 MiB, but each upload must finish before this
/// program's 12 s timeout. On a slow uplink of 700 kbit/s, a part of this size takes 7 s.
const PART_SIZE: usize = 450_000;
/// The maximum number of parts. Kubernetes stores them in etcd, which is small.
const MAX_PARTS: usize = 40;
pub const MAX_MEGABYTES: usize = MAX_PARTS * PART_SIZE / 1_000_000;

/// An agent binary that is larger than this must be a debug build, because a release build is much smaller.
const MAX_RELEASE_AGENT_BYTES: usize = 20_000_000;

/// The archive's directory for the agents. Each is named after the output of `uname -m` on its nodes.
pub const AGENTS: &str = "agents";
/// The name of an agent whose architecture is unknown.
pub const ANY_MACHINE: &str = "any";

/// A compressed tar archive with the agent and a script's files. Several ConfigMaps bring it into the pods.
#[derive(Clone)]
pub struct Package {
    /// The prefix of the ConfigMaps' names.
    name: String,
    archive: Vec<u8>,
    /// The archive's checksum, as `sha256sum` prints it. The pods verify it, so that someone who can change ConfigMaps
    /// cannot swap the archive for their own.
    pub sha256: String,
}

impl Package {
    /// Packs the agent's binaries and the files of the manifest's script.
    pub fn new(agents: &[AgentBinary], manifest: &Manifest) -> Result<Self, Error> {
        let gzip = GzEncoder::new(Vec::new(), Compression::default());
        let mut builder = tar::Builder::new(gzip);
        for agent in agents {
            // The pod uses the agent that is named after its node's architecture.
            let machine = agent
                .architecture
                .map_or(ANY_MACHINE, Architecture::machine);
            let name = format!("{AGENTS}/{machine}");
            append_file(&mut builder, &name, &agent.content).map_err(on_file(&agent.path))?;
        }
        for file in &manifest.script_files {
            let content = fs::read(&file.path).map_err(on_file(&file.path))?;
            // A pod unpacks the archive into `/tminus`, so these files end up in `/tminus/files`.
            let name = format!("files/{}", file.relative_path);
            append_file(&mut builder, &name, &content).map_err(on_file(&file.path))?;
        }
        // Finish the tar stream, and then the gzip stream around it.
        let compressed = builder.into_inner().and_then(GzEncoder::finish);
        let archive = compressed.map_err(on_file("the package"))?;

        if archive.len() > MAX_PARTS * PART_SIZE {
            return Err(too_large_error(agents, manifest, archive.len()));
        }
        let sha256 = sha256_in_hex(&archive);
        Ok(Self { name: new_name(manifest.name()), archive, sha256 })
    }

    /// The same package for the Job's next run. Its ConfigMaps get new names, because Kubernetes may still be deleting
    /// the old ones.
    pub fn for_next_run(&self, job: &str) -> Self {
        Self { name: new_name(job), ..self.clone() }
    }

    /// Each ConfigMap's name, and its part of the archive. A pod joins the parts in the order of these names.
    pub fn parts(&self) -> Vec<(String, &[u8])> {
        self.archive
            .chunks(PART_SIZE)
            .enumerate()
            .map(|(number, content)| (format!("{}-{number:02}", self.name), content))
            .collect()
    }
}

/// The error for an archive that is too large. It blames an agent if one is a debug build, and otherwise the script.
fn too_large_error(agents: &[AgentBinary], manifest: &Manifest, archive_size: usize) -> Error {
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
        archive_size as f64 / 1e6,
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
