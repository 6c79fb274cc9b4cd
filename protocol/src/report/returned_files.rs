//! The files of one runner's summary that would be deleted with its pod. The runner sends them in a single Lease.

use std::collections::BTreeMap;

use crate::measurements::deflate;
use crate::store::{DataOf, LEASE_CAPACITY};
use crate::{Content, ScriptSummary};

/// Makes an agent send such files. Its value is a JSON list of the directories that outlive the pod.
pub const RETURN_VARIABLE: &str = "TMINUS_RETURN_FILES";

/// All known scripts return fewer than ten.
const MAX_FILES: usize = 20;

/// By their paths in the pod.
#[derive(Debug, Clone, Default)]
pub struct ReturnedFiles(pub BTreeMap<String, Content>);

impl ReturnedFiles {
    /// Returns false if there is no room for it.
    pub fn add(&mut self, path: &str, bytes: Vec<u8>) -> bool {
        let most_bytes = DataOf::Files.most_bytes();
        if self.0.len() >= MAX_FILES || bytes.len() as u64 > most_bytes {
            return false;
        }
        self.0.insert(path.to_owned(), Content::new(bytes));
        let json = self.to_json();
        let fits = json.len() as u64 <= most_bytes
            && deflate(&json).is_ok_and(|packed| packed.len() <= LEASE_CAPACITY);
        if !fits {
            self.0.remove(path);
        }
        fits
    }

    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(&ScriptSummary::Files(self.0.clone())).unwrap_or_default()
    }

    /// Parses what a runner sent, and makes the paths safe to show. None if no agent would have sent this.
    pub fn read(json: &[u8]) -> Option<Self> {
        match ScriptSummary::read(json) {
            ScriptSummary::Files(files) if files.len() <= MAX_FILES => Some(Self(files)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_runner_sends_only_what_fits_into_one_lease() {
        let noise = |bytes: usize| (0..bytes).map(|_| rand::random()).collect::<Vec<u8>>();
        let (first, text) = (noise(100_000), b"<p>".repeat(300_000));
        let mut files = ReturnedFiles::default();
        assert!(files.add("first.png", first.clone()));
        assert!(!files.add("second.png", noise(100_000)));
        assert!(!files.add("zeros", vec![b'0'; 5 << 20]));
        assert!(files.add("a.html", text.clone()));
        let read = ReturnedFiles::read(&files.to_json()).unwrap().0;
        let contents: Vec<_> = read.values().map(|file| file.bytes().unwrap()).collect();
        assert!(contents == [text, first]);
    }

    #[test]
    fn a_runner_cannot_flood_the_directory() {
        let mut files = ReturnedFiles::default();
        for number in 0..=MAX_FILES {
            assert_eq!(files.add(&number.to_string(), Vec::new()), number < MAX_FILES);
        }
        assert!(ReturnedFiles::read(&files.to_json()).is_some());
        files
            .0
            .insert("forged".to_owned(), Content::Text(String::new()));
        assert!(ReturnedFiles::read(&files.to_json()).is_none());
    }
}
