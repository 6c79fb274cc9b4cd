//! Each `k6 run` in a command of `local` is a process of its own. It asks `tminus local` for its earlier runs, so that
//! only one process parses the history, however many tests there are.

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use record::RunRecord;
use results::{Mismatch, ResultOptions};
use serde::{Deserialize, Serialize};

use super::History;
use crate::runs::baseline::{Baseline, Baselines};
use crate::runs::lasting_gains::LastingGains;
use crate::runs::sent_file;
use crate::values::ValueName;

/// `tminus local` may have been paused.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Serialize, Deserialize)]
struct Question {
    /// The command can give one of its tests other options through variables.
    history: Option<OsString>,
    allowed_change: Option<f64>,
    #[serde(with = "sent_file")]
    now: Arc<RunRecord>,
}

#[derive(Serialize, Deserialize)]
struct Answer {
    runs: Vec<Baseline>,
    ruled_out: Vec<Mismatch>,
    gains: Vec<(ValueName, Option<DateTime<Utc>>)>,
}

/// The earlier runs of `now`, from the process that listens on this socket.
pub fn ask(socket: &Path, options: &ResultOptions, now: &RunRecord) -> io::Result<Baselines> {
    let question = Question {
        history: options.history.clone().map(OsString::from),
        allowed_change: options.baseline_fail,
        now: Arc::new(now.clone()),
    };
    let mut stream = UnixStream::connect(socket)?;
    stream.set_write_timeout(Some(ANSWER_TIMEOUT))?;
    stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
    stream.write_all(&serde_json::to_vec(&question)?)?;
    stream.shutdown(Shutdown::Write)?;
    let mut json = Vec::new();
    stream.read_to_end(&mut json)?;
    let Answer { runs, ruled_out, gains } = serde_json::from_slice(&json)?;
    Ok(Baselines {
        ruled_out,
        gains: LastingGains(gains.into_iter().collect()),
        ..runs.into()
    })
}

/// What `tminus local` sends back to a test. `options`: its own.
pub fn answer_test(question: &[u8], options: &ResultOptions) -> io::Result<Vec<u8>> {
    let Question { history, allowed_change, now } = serde_json::from_slice(question)?;
    let directory = options
        .history_directory()
        .filter(|_| options.history.clone().map(OsString::from) == history)
        .ok_or_else(|| io::Error::other("the test has another history"))?;
    let Baselines { runs, ruled_out, gains, .. } =
        History::load(&directory, options)?.earlier_runs(&now, allowed_change);
    Ok(serde_json::to_vec(&Answer {
        runs,
        ruled_out,
        gains: gains.0.into_iter().collect(),
    })?)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use results::{OutputDirectory, fixtures};
    use serde_json::json;

    use super::*;

    #[test]
    fn the_runs_of_each_release_and_of_k6_arrive_unchanged() {
        let with_unit = json!({"metrics": {"wait": {"type": "trend", "contains": "time", "values": {"med": 9}}}});
        let of_k6 = RunRecord::parse(with_unit.to_string().into(), Path::new("k6")).unwrap();
        assert!(!of_k6.tminus.run.units.is_empty());
        let mut files = vec![Arc::new(of_k6), Arc::new(fixtures::run(json!({})))];
        let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released");
        for release in fs::read_dir(released).unwrap() {
            let path = release.unwrap().path().join("history");
            if path.exists() {
                let history = History::read(&OutputDirectory::named_by_user(path), None).unwrap();
                files.extend(history.runs.into_iter().map(|run| run.file));
            }
        }
        assert!(files.len() > 20);
        for file in files {
            let sent = Baseline::from_history(file);
            let json = serde_json::to_vec(&sent).unwrap();
            let arrived: Baseline = serde_json::from_slice(&json).unwrap();
            // Parsing can move the last digit of a number.
            assert_eq!(format!("{arrived:.6?}"), format!("{sent:.6?}"));
        }
    }
}
