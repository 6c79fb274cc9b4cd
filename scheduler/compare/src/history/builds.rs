//! Joins the runs of a history into builds. A build is one call of `tminus`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;

use chrono::{DateTime, Utc};
use protocol::exit;
use record::{Pipeline, RunId, RunMetadata};
use results::{OutputDirectory, ResultOptions};

use super::build_record::BuildRecord;
use super::{History, PastRun, RunStatus};
use crate::test_id::{
    TestId, owner_name, remove_build_numbers, subject_of_owner, subject_with_name,
};

/// All that a history has stored.
pub struct StoredBuilds {
    /// Oldest first.
    pub runs: Vec<PastRun>,
    /// Oldest first.
    pub records: Vec<BuildRecord>,
}

/// It has a record, or runs, or both.
pub struct Build<'a> {
    /// None before 0.22, and if a `tminus` before 0.25 was killed.
    record: Option<&'a BuildRecord>,
    /// In their order. Empty if none got far enough to have numbers.
    pub runs: Vec<&'a PastRun>,
}

impl StoredBuilds {
    pub fn load(directory: &OutputDirectory, options: &ResultOptions) -> io::Result<Self> {
        let runs = History::load(directory, options)?.runs;
        let mut records = BuildRecord::read_all(&directory.path())?;
        add_history_names(&mut records, &runs);
        Ok(Self { runs, records })
    }

    /// Saves the record of a build whose runs are saved, and returns its file's name. None if it was no news.
    pub fn add(
        &self,
        record: BuildRecord,
        directory: &OutputDirectory,
    ) -> io::Result<Option<String>> {
        let Some(record) = self.as_news(record) else {
            return Ok(None);
        };
        let name = BuildRecord::new_file_name(record.ended_at);
        record.save(&name, directory)?;
        Ok(Some(name))
    }

    /// None if its command only started a test, or only showed a result that an earlier command has recorded.
    fn as_news(&self, mut record: BuildRecord) -> Option<BuildRecord> {
        record.runs.retain(|id| self.count_runs(id) > 0);
        let with_same_runs: Vec<_> = self
            .records
            .iter()
            .filter(|earlier| earlier.runs == record.runs && !earlier.unfinished)
            .collect();
        let are_all_recorded = record
            .runs
            .first()
            .is_some_and(|id| self.count_runs(id) <= with_same_runs.len());
        if let Some(earlier) = with_same_runs.last().filter(|_| are_all_recorded) {
            if earlier.exit_code == record.exit_code {
                return None;
            }
            record.runs.clear();
        }
        (!record.runs.is_empty() || record.exit_code != 0).then_some(record)
    }

    /// Two runs have the same ID if they had the same `--at`, or if a file was copied.
    fn count_runs(&self, id: &RunId) -> usize {
        let started_then = self.runs.iter().filter(|run| run.start_at == id.start_at);
        started_then
            .filter(|run| run.file.tminus.run_id().as_ref() == Some(id))
            .count()
    }

    /// The builds of each Job or command, oldest first. The one that ran last comes first.
    pub fn by_owner(&self) -> Vec<Vec<Build<'_>>> {
        let mut by_owner: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for build in self.builds() {
            by_owner
                .entry(build.test().into_owner())
                .or_default()
                .push(build);
        }
        let mut all: Vec<_> = by_owner.into_values().collect();
        all.sort_by_key(|builds| Reverse(builds.last().map(Build::time)));
        all
    }

    /// Oldest first.
    fn builds(&self) -> Vec<Build<'_>> {
        let mut unlisted: BTreeMap<_, Vec<&PastRun>> = BTreeMap::new();
        for run in &self.runs {
            unlisted
                .entry(run.file.tminus.run_id())
                .or_default()
                .push(run);
        }
        let mut builds: Vec<Build> = Vec::new();
        // A command that takes over a run from another one has the last word on it, once it has ended.
        let mut records: Vec<_> = self.records.iter().rev().collect();
        records.sort_by_key(|record| record.unfinished);
        for record in records {
            if record.unfinished && builds.iter().any(|build| build.has_taken_over(record)) {
                continue;
            }
            let take = |id: &RunId| {
                let candidates = unlisted.get_mut(&Some(id.clone()))?;
                candidates.sort_by_key(|run| {
                    (run.pipeline() == record.pipeline, run.exit_code == record.exit_code)
                });
                candidates.pop()
            };
            let runs: Vec<_> = record.runs.iter().filter_map(take).collect();
            let was_killed_before_saving =
                record.unfinished && record.runs.iter().all(|id| self.count_runs(id) == 0);
            // Otherwise, its runs are a later command's, or the user has removed them.
            if !runs.is_empty() || record.runs.is_empty() || was_killed_before_saving {
                builds.push(Build { record: Some(record), runs });
            }
        }
        builds.reverse();
        builds.extend(builds_without_records(unlisted.into_values().flatten()));
        builds.sort_by_key(Build::time);
        builds
    }
}

/// Gives a record that is named after its build the name that a run would get, because it may have none.
fn add_history_names(records: &mut [BuildRecord], runs: &[PastRun]) {
    let mut tests: Vec<_> = records.iter().map(BuildRecord::test).collect();
    tests.extend(runs.iter().map(|run| run.test.clone()));
    remove_build_numbers(&mut tests.iter_mut().collect::<Vec<_>>());
    for (record, test) in records.iter_mut().zip(&tests) {
        if let Some(name) = test.name_without_number() {
            record.history_name = Some(name);
        }
    }
}

/// `runs`: oldest first.
fn builds_without_records<'a>(runs: impl Iterator<Item = &'a PastRun>) -> Vec<Build<'a>> {
    let mut by_owner: BTreeMap<_, Vec<Build>> = BTreeMap::new();
    for run in runs {
        let builds = by_owner
            .entry((run.test.clone().into_owner(), run.pipeline().link().map(str::to_owned)))
            .or_default();
        match builds.last_mut() {
            Some(build) if build.goes_on_with(run) => build.runs.push(run),
            _ => builds.push(Build { record: None, runs: vec![run] }),
        }
    }
    by_owner.into_values().flatten().collect()
}

impl<'a> Build<'a> {
    /// Whether the next run of its Job or command is a later stage or a further test of this build.
    fn goes_on_with(&self, next: &PastRun) -> bool {
        let last = self.runs[self.runs.len() - 1];
        let is_new_stage = self.runs.iter().all(|run| run.stage != next.stage);
        let is_next_stage = last.is_warm_up() && last.exit_code == 0 && is_new_stage;
        let is_next_test = next.test.number > last.test.number && !last.is_warm_up();
        is_next_stage || is_next_test || next.test.is_sibling(&last.test)
    }

    /// Whether it has finished the run that this record's command was following. A Job has only one run at a time.
    fn has_taken_over(&self, other: &BuildRecord) -> bool {
        let own = self
            .record
            .filter(|own| !own.unfinished && own.subject == other.subject);
        own.is_some_and(|own| (self.time()..=own.ended_at).contains(&other.ended_at))
            && self.is_of_job()
    }

    /// Without a record, the first test that failed speaks for the build, or else the last run.
    fn deciding_run(&self) -> &'a PastRun {
        let failed = self.runs.iter().find(|run| run.exit_code != 0);
        failed.unwrap_or(&self.runs[self.runs.len() - 1])
    }

    /// The start of its first run, or else its end.
    pub fn time(&self) -> DateTime<Utc> {
        let start = self.runs.first().map(|run| run.start_at);
        start
            .or(self.record.map(|record| record.ended_at))
            .unwrap_or_default()
    }

    /// Its Job or command, such as `Job checkout in load-test`, with the name that the history gives it.
    pub fn name(&self) -> String {
        match (self.runs.first(), self.record) {
            (Some(run), _) => subject_of_owner(&run.test_name()),
            (None, Some(BuildRecord { subject, history_name: Some(name), .. })) => {
                subject_with_name(subject, name)
            }
            (None, record) => record.map_or_default(|record| record.subject.clone()),
        }
    }

    /// The name of its Job or command, if the history gives it another.
    pub fn replaced_name(&self) -> Option<&'a str> {
        match self.runs.first() {
            Some(run) => run.replaced_name(),
            None => self
                .record
                .filter(|record| record.history_name.is_some())
                .map(|record| owner_name(&record.subject)),
        }
    }

    pub fn is_of_job(&self) -> bool {
        self.test().is_of_job()
    }

    fn test(&self) -> TestId {
        match self.runs.first() {
            Some(run) => run.test.clone(),
            None => TestId::new(&self.name(), &RunMetadata::default()),
        }
    }

    /// Empty outside a known build server.
    pub fn pipeline(&self) -> Pipeline {
        match self.record {
            Some(record) => record.pipeline.clone(),
            None => self.runs[0].pipeline(),
        }
    }

    /// `--note`. A command of `local` can also set it for its tests alone.
    pub fn note(&self) -> Option<&'a str> {
        let own = self.record.and_then(|record| record.note.as_deref());
        own.or_else(|| self.runs.iter().find_map(|run| run.file.note()))
    }

    pub fn exit_code(&self) -> u8 {
        self.record
            .map_or_else(|| self.deciding_run().exit_code, |record| record.exit_code)
    }

    /// The last line of its log. Empty if an old result lacks it.
    pub fn last_line(&self) -> &'a str {
        match self.record {
            Some(record) => &record.verdict,
            None => &self.deciding_run().file.tminus.verdict,
        }
    }

    pub fn status(&self) -> RunStatus {
        let Some(record) = self.record else {
            return self.deciding_run().status();
        };
        match record.exit_code {
            0 if self
                .runs
                .iter()
                .any(|run| run.status() == RunStatus::Accepted) =>
            {
                RunStatus::Accepted
            }
            0 if record.amber => RunStatus::PassedWithWarnings,
            0 => RunStatus::Passed,
            exit::THRESHOLDS => {
                let failed = self
                    .runs
                    .iter()
                    .find(|run| run.exit_code == exit::THRESHOLDS);
                failed.map_or(RunStatus::ThresholdFailed, |run| run.status())
            }
            code => RunStatus::FailedWith(code),
        }
    }

    /// Whether it is still running, or was killed.
    pub fn is_unfinished(&self) -> bool {
        self.record.is_some_and(|record| record.unfinished)
    }

    pub fn has_never_started(&self) -> bool {
        self.record.is_some_and(BuildRecord::has_never_started)
    }

    /// Whether its verdict is about nothing but a warm-up.
    pub fn has_only_warmed_up(&self) -> bool {
        self.exit_code() == 0 && self.runs.iter().all(|run| run.is_warm_up())
    }
}

#[cfg(test)]
mod tests {
    use results::fixtures;
    use serde_json::json;

    use super::*;

    fn run(job: &str, minute: u32) -> PastRun {
        let fields = json!({
            "subject": format!("Job {job} in shop"), "stage": "main", "startAt": format!("2026-12-22T19:{minute:02}:00Z"), "exitCode": 0,
        });
        PastRun::read(fixtures::run(json!({"tminus": fields}))).unwrap()
    }

    /// Of the Job `a`, whose runs began in these minutes.
    fn record(minute: u32, exit_code: u8, runs: &[u32]) -> BuildRecord {
        BuildRecord {
            subject: "Job a in shop".to_owned(),
            ended_at: run("a", minute).start_at,
            exit_code,
            runs: runs
                .iter()
                .filter_map(|minute| run("a", *minute).file.tminus.run_id())
                .collect(),
            ..BuildRecord::default()
        }
    }

    fn unfinished(minute: u32, runs: &[u32]) -> BuildRecord {
        BuildRecord { unfinished: true, ..record(minute, exit::INCOMPLETE, runs) }
    }

    #[test]
    fn each_call_and_each_old_file_is_a_build() {
        for (case, records, expected) in [
            ("old files", vec![], "b: 0/1; a: 0/1 0/1"),
            ("a warm-up and a test", vec![record(3, 99, &[1, 2])], "b: 0/1; a: 99/2"),
            (
                "no pods came",
                vec![record(3, 0, &[1, 2]), record(9, 75, &[])],
                "a: 0/2 75/0; b: 0/1",
            ),
            ("taken over", vec![record(2, 78, &[1]), record(3, 0, &[1, 2])], "b: 0/1; a: 0/2"),
            ("killed", vec![unfinished(3, &[1, 2])], "b: 0/1; a: 78/2"),
            (
                "killed before its run was saved",
                vec![unfinished(9, &[8])],
                "a: 0/1 0/1 78/0; b: 0/1",
            ),
            (
                "killed while it showed a result again",
                vec![record(3, 0, &[1, 2]), unfinished(4, &[1])],
                "b: 0/1; a: 0/2",
            ),
            (
                "killed while it followed",
                vec![unfinished(2, &[]), record(3, 0, &[1, 2])],
                "b: 0/1; a: 0/2",
            ),
            (
                "killed in the next build",
                vec![record(3, 0, &[1, 2]), unfinished(4, &[])],
                "b: 0/1; a: 0/2 78/0",
            ),
            ("moved away", vec![record(9, 0, &[8])], "b: 0/1; a: 0/1 0/1"),
        ] {
            let stored =
                StoredBuilds { runs: vec![run("a", 1), run("a", 2), run("b", 5)], records };
            let mut tables = Vec::new();
            for builds in stored.by_owner() {
                let rows: Vec<_> = builds
                    .iter()
                    .map(|build| format!("{}/{}", build.exit_code(), build.runs.len()))
                    .collect();
                tables.push(format!("{}: {}", owner_name(&builds[0].name()), rows.join(" ")));
            }
            assert_eq!(tables.join("; "), expected, "{case}");
        }
    }

    #[test]
    fn a_command_that_adds_nothing_is_no_build() {
        let stored = StoredBuilds {
            runs: vec![run("a", 1), run("a", 2), run("a", 3), run("a", 3)],
            records: vec![record(2, 0, &[1]), record(4, 0, &[3]), unfinished(5, &[1, 2])],
        };
        for (case, new, runs) in [
            ("did not wait", record(9, 0, &[8]), None),
            ("failed without numbers", record(9, 107, &[8]), Some(0)),
            ("showed the result again", record(9, 0, &[1]), None),
            ("failed because the result was old", record(9, 64, &[1]), Some(0)),
            ("had the same --at", record(9, 0, &[3]), Some(1)),
            ("went on", record(9, 0, &[1, 2]), Some(2)),
        ] {
            assert_eq!(stored.as_news(new).map(|news| news.runs.len()), runs, "{case}");
        }
    }
}
