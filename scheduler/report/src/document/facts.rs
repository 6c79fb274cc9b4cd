//! Lists the circumstances of a test for its reports: the hosts, the version of k6, the commit, and so on.

use std::collections::BTreeSet;

use program::units::number_text;
use record::RunMetadata;

use crate::wording::common::values::memory_text;

/// Something that the user should know about a test, such as `k6` with the text `v2.2.0`.
pub struct Fact {
    /// Also the name of a property in `junit.xml`, so it must not change.
    pub name: &'static str,
    pub text: String,
    /// Whether the text is a URL to link to.
    pub is_link: bool,
}

/// The facts that are short enough for a terminal.
pub fn short_facts(run_metadata: &RunMetadata) -> Vec<Fact> {
    let mut facts = Vec::new();
    add_if_known(&mut facts, "hosts", run_metadata.hosts.join(", "));
    add_if_known(&mut facts, "k6", joined(&run_metadata.k6_versions));
    facts
}

/// All facts, for the result files.
pub fn facts(run_metadata: &RunMetadata) -> Vec<Fact> {
    let pipeline = &run_metadata.pipeline;
    let mut facts = Vec::new();
    add_if_known(&mut facts, "note", run_metadata.note.clone().unwrap_or_default());
    facts.extend(short_facts(run_metadata));
    add_if_known(&mut facts, "limits of a runner", limits(run_metadata));
    add_if_known(&mut facts, "variables", joined(&run_metadata.variables));
    add_if_known(&mut facts, "commit", pipeline.commit.clone().unwrap_or_default());
    if let Some(address) = &pipeline.address {
        let is_link = pipeline.link().is_some();
        facts.push(Fact { name: "pipeline", text: address.clone(), is_link });
    }
    facts
}

/// `text`: empty if the fact is unknown.
fn add_if_known(facts: &mut Vec<Fact>, name: &'static str, text: String) {
    if !text.is_empty() {
        facts.push(Fact { name, text, is_link: false });
    }
}

fn joined(texts: &BTreeSet<String>) -> String {
    let list: Vec<&str> = texts.iter().map(String::as_str).collect();
    list.join(", ")
}

/// Each runner's CPU and memory limits, such as `0.5 CPUs, 512Mi`.
fn limits(run_metadata: &RunMetadata) -> String {
    let mut limits = Vec::new();
    if let Some(millicores) = run_metadata.cpu_limit {
        limits.push(format!("{} CPUs", number_text(millicores as f64 / 1e3)));
    }
    if let Some(bytes) = run_metadata.memory_limit {
        limits.push(memory_text(bytes as f64));
    }
    limits.join(", ")
}
