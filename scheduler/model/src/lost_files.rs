//! The files of the runners' summaries that are deleted with their pods, because they could not be sent.

use std::collections::BTreeSet;

use protocol::ReportedEnd;

/// A path counts once, however many runners have lost it.
#[derive(Debug, Clone, Default)]
pub struct LostFiles {
    /// Those that the runners have named.
    pub paths: BTreeSet<String>,
    /// The largest loss of a runner that could not name all its files.
    most_of_one_runner: Option<usize>,
}

impl LostFiles {
    pub fn add_runner(&mut self, end: &ReportedEnd) {
        self.paths.extend(end.lost_files.iter().cloned());
        self.most_of_one_runner = self.most_of_one_runner.max(end.lost_file_count);
    }

    pub fn count(&self) -> usize {
        self.paths.len().max(self.most_of_one_runner.unwrap_or(0))
    }

    /// Whether the runners name different paths, and not all, so that there may be more than [`count`](Self::count).
    pub fn may_be_more(&self) -> bool {
        self.most_of_one_runner.is_some() && self.paths.len() > ReportedEnd::MAX_LOST_FILES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_without_a_name_are_counted_too() {
        for (of_runners, count, may_be_more) in [
            ([0..0, 0..0], 0, false),
            ([0..20, 10..30], 30, false),
            ([0..180, 0..0], 180, false),
            ([0..180, 0..180], 180, false),
            ([0..180, 500..530], 180, true),
            ([0..21, 500..521], 40, true),
        ] {
            let mut lost = LostFiles::default();
            for numbers in of_runners.clone() {
                let mut end = ReportedEnd::default();
                end.set_lost_files(numbers.map(|number: u32| number.to_string()).collect());
                lost.add_runner(&end);
            }
            assert_eq!((lost.count(), lost.may_be_more()), (count, may_be_more), "{of_runners:?}");
        }
    }
}
