//! The kinds of objects in which a script's files can reach the pods.

/// It decides who can read the files, and so which of them may be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Carrier {
    Secrets,
    /// For `--dry-run`, and for a cluster that refuses Secrets. All runners and the role `view` can read them.
    ConfigMaps,
}
