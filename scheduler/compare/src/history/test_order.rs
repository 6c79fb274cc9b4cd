//! The order of the tests in a history. The Job or command that ran last comes first, with its tests in the order in
//! which it runs them.
//!
//! The times of the tests' last runs do not give that order, because a build that fails leaves out its later tests.

use protocol::MAIN;

use super::PastRun;

/// Sorts by its fields, from the first to the last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    /// The position of the newest test of the same Job or command.
    owner: usize,
    /// How many newer tests have taken its place there, for example with another script or in the other mode.
    successors: usize,
    /// In its suite. Each test of a local command can have a warm-up of its own.
    number: usize,
    stage: StageRank,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum StageRank {
    WarmUp,
    /// A stage with a name of the user's, and the position of its first run in the history.
    Named(Option<usize>),
    Main,
}

impl Rank {
    /// - `last`: the last run of the test.
    /// - `newer`: the last run of each test that has run since, newest first.
    /// - `all`: the runs of all tests, oldest first.
    pub(super) fn new(last: &PastRun, newer: &[&PastRun], all: &[PastRun]) -> Self {
        let newest_of_owner = newer
            .iter()
            .position(|run| run.test.has_same_owner(&last.test));
        Self {
            owner: newest_of_owner.unwrap_or(newer.len()),
            successors: newer
                .iter()
                .filter(|run| have_same_place(run, last))
                .count(),
            number: last.test.number,
            stage: stage_rank(last, all),
        }
    }
}

fn stage_rank(run: &PastRun, all: &[PastRun]) -> StageRank {
    if run.is_warm_up() {
        StageRank::WarmUp
    } else if stage_name(run) == MAIN {
        StageRank::Main
    } else {
        StageRank::Named(all.iter().position(|other| have_same_stage(other, run)))
    }
}

fn have_same_place(one: &PastRun, other: &PastRun) -> bool {
    have_same_stage(one, other) && one.test.number == other.test.number
}

fn have_same_stage(one: &PastRun, other: &PastRun) -> bool {
    one.test.has_same_owner(&other.test) && stage_name(one) == stage_name(other)
}

/// A search runs instead of the main stage.
fn stage_name(run: &PastRun) -> &str {
    let is_search = run.file.tminus.limit.is_some();
    if is_search { MAIN } else { &run.stage }
}

#[cfg(test)]
mod tests {
    use results::fixtures;
    use serde_json::json;

    use crate::history::{PastRun, TestHistory};

    /// `word`: `JOB/STAGE/NUMBER/SCRIPT`
    fn run(word: &str) -> PastRun {
        let parts: Vec<_> = word.split('/').collect();
        let [job, stage, number, script] = parts.try_into().unwrap();
        let subject =
            model::name_in_suite(&format!("Job {job} in shop"), number.parse().unwrap(), script);
        let limit = (stage == "find-limit").then(|| json!({"unit": "VUs"}));
        let file = fixtures::file(json!({"tminus": {
            "subject": subject, "stage": stage, "startAt": "2026-12-22T19:00:00Z", "exitCode": 0, "limit": limit,
            "tested": {"scripts": [script], "order": {}},
        }}));
        PastRun::read(file).unwrap()
    }

    #[test]
    fn the_tests_of_a_job_are_in_the_order_in_which_it_runs_them() {
        for (oldest_first, expected) in [
            ("j/warmup/1/w j/main/1/a j/main/2/b j/main/3/c", "w a b c"),
            ("j/warm-up/1/v j/main/1/a j/warm-up/2/w j/main/2/b", "v a w b"),
            // The last build ended early.
            ("j/warmup/1/w j/main/1/a j/main/2/b j/warmup/1/w j/main/1/a", "w a b"),
            ("j/seed/1/s j/login/1/l j/main/1/a j/seed/1/s", "s l a"),
            // The Job has changed.
            ("j/load/1/a j/warmup/1/w j/load/1/a", "w a"),
            ("j/main/1/a j/main/2/b j/main/1/b j/main/2/a", "b a"),
            ("j/main/1/a j/main/2/b j/main/3/c j/main/1/a j/main/2/x j/main/3/c", "a x c b"),
            ("j/find-limit/1/f j/main/1/a", "a f"),
            // Two Jobs ran at the same time.
            ("j/main/1/a k/main/1/x j/main/2/b k/main/2/y", "x y a b"),
        ] {
            let runs: Vec<_> = oldest_first.split(' ').map(run).collect();
            let tests = TestHistory::for_all_tests(&runs);
            let scripts: Vec<_> = tests
                .iter()
                .flat_map(|test| test.last_run().file.scripts())
                .collect();
            assert_eq!(scripts.join(" "), expected, "{oldest_first}");
        }
    }
}
