//! A runner's script, k6 version, variables and resource limits, for comparing its result with others.

use program::url_text::file_name_of_segment;
use serde::{Deserialize, Serialize};

use crate::report::clean::{clean_count, clean_texts};

/// How many variable names are kept when a result is read. A forged result could contain any number of them.
const MAX_VARIABLES: usize = 50;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MadeWith {
    /// Such as `2.2.0`. Empty if it is unknown.
    pub k6_version: String,
    /// The name of the script's file, without its directory. None if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub script: Option<String>,
    /// The names of the variables that the script gets with `-e`. Their values are omitted, because they may be secret.
    pub variables: Vec<String>,
    /// In thousandths of a CPU. None if there is no limit.
    pub cpu_limit: Option<u64>,
    /// In bytes. None if there is no limit.
    pub memory_limit: Option<u64>,
}

impl MadeWith {
    /// Makes the texts from a runner safe to show, and its numbers safe to calculate with.
    pub(super) fn clean(&mut self) {
        self.variables.truncate(MAX_VARIABLES);
        clean_texts([&mut self.k6_version]);
        self.script = self.script.as_deref().map(file_name_of_segment);
        clean_texts(self.script.as_mut());
        clean_texts(&mut self.variables);
        self.cpu_limit = self.cpu_limit.map(clean_count);
        self.memory_limit = self.memory_limit.map(clean_count);
    }
}
