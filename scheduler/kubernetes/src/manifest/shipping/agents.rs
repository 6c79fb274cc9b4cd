//! The tminus-agent binaries that are shipped with a Job, one per node architecture.

use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs};

use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::{Api, Client};
use model::Error;
use tokio::time::timeout;

use crate::manifest::{Manifest, pod_spec};
use crate::{JobOptions, client};

/// How long to wait for the API server to list the nodes.
const LIST_NODES_TIMEOUT: Duration = Duration::from_secs(5);

/// A node architecture for which tminus-agent is released.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Architecture {
    Amd64,
    Arm64,
}

impl Architecture {
    const ALL: [Self; 2] = [Self::Amd64, Self::Arm64];

    /// The name that Kubernetes and releases use.
    fn name(self) -> &'static str {
        match self {
            Self::Amd64 => "amd64",
            Self::Arm64 => "arm64",
        }
    }

    /// What `uname -m` prints on such a node.
    pub fn machine(self) -> &'static str {
        match self {
            Self::Amd64 => "x86_64",
            Self::Arm64 => "aarch64",
        }
    }

    /// The architecture that a binary was built for. `None` if it is unsupported, or if this is not a binary.
    pub fn from_program(content: &[u8]) -> Option<Self> {
        // In an ELF header, bytes 18 and 19 identify the machine.
        if !content.starts_with(b"\x7fELF") {
            return None;
        }
        match content.get(18..20)? {
            [0x3e, 0] => Some(Self::Amd64),
            [0xb7, 0] => Some(Self::Arm64),
            _ => None,
        }
    }
}

/// A tminus-agent binary on this machine.
pub struct AgentBinary {
    pub path: PathBuf,
    pub content: Vec<u8>,
    /// `None` if unknown. The agent is then used for all nodes.
    pub architecture: Option<Architecture>,
}

impl Manifest {
    /// Reads the agents that the Job's nodes may need. If the user specifies one with `--agent`, it is the only one.
    ///
    /// `program`: the agent from `--agent`, or else the one that `tminus local` would use.
    pub async fn read_agents(
        &self,
        options: &JobOptions,
        program: PathBuf,
    ) -> Result<Vec<AgentBinary>, Error> {
        let main_agent = read_agent(program);
        if options.agent.is_some() {
            return Ok(vec![main_agent?]);
        }
        let mut agents = Vec::new();
        let mut main_agent_error = None;
        match main_agent {
            Ok(agent) => agents.push(agent),
            Err(error) => main_agent_error = Some(error),
        }
        for architecture in Architecture::ALL {
            let is_covered = agents
                .iter()
                .any(|agent| agent.architecture == Some(architecture));
            // The agents for other architectures are optional, so a missing file is not an error.
            if !is_covered && let Ok(agent) = read_agent(path_beside_this_program(architecture)) {
                agents.push(agent);
            }
        }
        // Fail only if there is no agent at all. A release for macOS has agents for the nodes, but none for macOS.
        if agents.is_empty()
            && let Some(error) = main_agent_error
        {
            return Err(error);
        }
        // Each agent adds megabytes to the upload, so leave out those that no node needs.
        if agents.len() > 1 {
            let needed = self.architectures_of_nodes(options).await;
            agents.retain(|agent| match agent.architecture {
                Some(architecture) => needed.contains(&architecture),
                // Any node may need an agent whose architecture is unknown.
                None => true,
            });
        }
        Ok(agents)
    }

    /// The architectures of the clusters' nodes, and those that the Job names, because an autoscaler may add such nodes
    /// later. All architectures if none can be determined.
    async fn architectures_of_nodes(&self, options: &JobOptions) -> Vec<Architecture> {
        let mut clients = Vec::new();
        // Errors are ignored here, because `run` reports a wrong `--context` or kubeconfig before it creates the Job.
        for cluster in options.clusters.each().unwrap_or_default() {
            match client(&cluster).await {
                Ok(client) => clients.push(client),
                Err(_) => return Architecture::ALL.to_vec(),
            }
        }
        // Search the whole pod as text, because a node selector, an affinity or a toleration can name an architecture.
        let pod_as_text = pod_spec(&self.job).to_string();
        let mut architectures = Vec::new();
        for architecture in Architecture::ALL {
            let quoted_name = format!("\"{}\"", architecture.name());
            let mut is_needed = pod_as_text.contains(&quoted_name);
            for client in &clients {
                if !is_needed {
                    is_needed = may_have_nodes(client, architecture).await;
                }
            }
            if is_needed {
                architectures.push(architecture);
            }
        }
        if architectures.is_empty() {
            Architecture::ALL.to_vec()
        } else {
            architectures
        }
    }
}

/// Whether a cluster has nodes with this architecture. Also true if its nodes cannot be listed.
async fn may_have_nodes(client: &Client, architecture: Architecture) -> bool {
    let nodes = Api::<Node>::all(client.clone());
    let label = format!("kubernetes.io/arch={}", architecture.name());
    let first_node = ListParams::default().labels(&label).limit(1);
    match timeout(LIST_NODES_TIMEOUT, nodes.list_metadata(&first_node)).await {
        Ok(Ok(list)) => !list.items.is_empty(),
        Ok(Err(_refused)) => true,
        Err(_too_late) => true,
    }
}

/// Where a release keeps the agent for an architecture: next to `tminus`, with a name such as `tminus-agent-arm64`.
fn path_beside_this_program(architecture: Architecture) -> PathBuf {
    // Resolve symbolic links, because this program is started through a link if it is installed as a kubectl plugin.
    let this_program = env::current_exe()
        .and_then(fs::canonicalize)
        .unwrap_or_default();
    this_program.with_file_name(format!("tminus-agent-{}", architecture.name()))
}

fn read_agent(path: PathBuf) -> Result<AgentBinary, Error> {
    match fs::read(&path) {
        Ok(content) => {
            let architecture = Architecture::from_program(&content);
            Ok(AgentBinary { path, content, architecture })
        }
        Err(error) => Err(Error::Agent { program: path, error }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_tells_its_architecture() {
        let program = |machine: [u8; 2]| [&b"\x7fELF\x02\x01\x01"[..], &[0; 11], &machine].concat();
        for (content, architecture) in [
            (program([0x3e, 0]), Some(Architecture::Amd64)),
            (program([0xb7, 0]), Some(Architecture::Arm64)),
            (program([0xf3, 0]), None),
            (b"#!/bin/sh".to_vec(), None),
            (b"\x7fELF".to_vec(), None),
        ] {
            assert_eq!(Architecture::from_program(&content), architecture, "{content:?}");
        }
    }
}
