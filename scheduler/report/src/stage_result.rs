//! The result of a stage that is over: a warm-up, or a test.

use model::StageKind;
use program::{Output, warn_once};
use protocol::{ReturnedFiles, RunnerName, ScriptSummary};
use record::summary_file::SummaryFile;
use results::{Finding, OutputDirectory, Summary, Verdict};
use screen::Stream;

use crate::document::{Document, TargetParts, run_document};
use crate::junit::junit_file::Suite;
use crate::text::{self, MetricForm};
use crate::wording::judging::verdict::fitted_verdict;
use crate::{Deliverable, Pages, Printed, json, junit, verdict};

const ALREADY_FINISHED: &str =
    "this test had already finished. A new one needs a new Job, or with --store a new --run";

pub struct StageResult {
    pub summary: Summary,
    pub target: TargetParts,
    /// False if it never started, because an earlier stage has failed.
    pub was_followed: bool,
    /// Whether its verdict is the command's.
    pub is_last: bool,
    /// Whether the user's command takes standard output for that of k6.
    pub is_output_of_k6: bool,
    /// What each script's handleSummary() returned. The only script of a test has no name.
    pub script_summaries: Vec<(Option<String>, ScriptSummary)>,
    /// What each runner has sent from its pod.
    pub returned_files: Vec<(RunnerName, ReturnedFiles)>,
    /// Names the logs that contain more than the terminal has shown.
    pub logs: Option<String>,
    /// The history that is to keep it. None if it has no place there, or is already there.
    pub history: Option<OutputDirectory>,
}

impl From<Summary> for StageResult {
    /// For a stage that was not followed.
    fn from(summary: Summary) -> Self {
        Self {
            summary,
            target: TargetParts::default(),
            was_followed: false,
            is_last: false,
            is_output_of_k6: false,
            script_summaries: Vec::new(),
            returned_files: Vec::new(),
            logs: None,
            history: None,
        }
    }
}

impl Deliverable for StageResult {
    type Error = !;

    fn verdict(&self) -> Verdict {
        self.summary.verdict()
    }

    fn last_line(&self) -> String {
        verdict(&self.summary)
    }

    fn document(&self) -> Document {
        run_document::document(&self.summary, &self.target)
    }

    fn junit(&self) -> Vec<Suite> {
        junit::suites(&self.summary)
    }

    fn json(&self) -> SummaryFile {
        json::summary_file(&self.summary, &self.target)
    }

    fn log(&self, pages: &Pages, output: Output) -> Vec<Printed> {
        if !self.was_followed {
            let mut log = pages.paths();
            if self.is_last {
                let line = fitted_verdict(&self.summary);
                let above = text::marked_lines(&line.above, Stream::Error.window());
                log.push(Printed::Lines(Stream::Error, above));
                log.push(Printed::verdict(Stream::Error, self.verdict(), &line.text));
            }
            return log;
        }
        let mut log = self.remarks();
        if output == Output::Json {
            log.extend(pages.paths());
            log.push(Printed::json(self.json()));
            return log;
        }
        let (stream, form) = self.stream_and_form();
        let text = text::render(&self.summary, &self.target, form, stream.window());
        log.push(Printed::Lines(stream, text.measurements));
        // The paths belong on the last screen, but the verdict stays the last line.
        log.extend(pages.paths());
        if pages.report.is_some() || pages.history.is_some() {
            log.push(Printed::Remark(String::new()));
        }
        log.push(Printed::Lines(stream, text.outcome));
        // If an earlier stage did not start, the run's verdict follows at once, with the same reason.
        if self.is_last || self.summary.start_at.is_some() {
            log.push(Printed::Lines(stream, text.verdict));
        }
        log
    }

    fn fail_as_not_saved(&mut self, why: String) -> Result<(), !> {
        if self.was_followed {
            self.summary.findings.push(Finding::NotSaved(why));
        } else {
            // It has failed anyway.
            warn_once(why);
        }
        Ok(())
    }
}

impl StageResult {
    fn remarks(&self) -> Vec<Printed> {
        let summary = &self.summary;
        let mut remarks = Vec::new();
        if let Some(logs) = &self.logs {
            remarks.push(Printed::Remark(format!("full output of k6 and the script: {logs}")));
        }
        if summary.is_old && summary.kind == StageKind::Main && !summary.verdict().has_failed() {
            remarks.push(Printed::Remark(ALREADY_FINISHED.to_owned()));
        }
        remarks
    }

    /// As in `k6 run a.js | jq`, nothing may follow the summary that k6 or the script has printed.
    fn stream_and_form(&self) -> (Stream, MetricForm) {
        let summary = &self.summary;
        let has_k6_printed = summary.shows_k6 || summary.measured().is_none();
        let has_script_printed = self.script_summaries.iter().any(|(_script, returned)| {
            matches!(returned, ScriptSummary::Files(files) if files.contains_key("stdout"))
        });
        if !self.is_output_of_k6 {
            (Stream::Output, MetricForm::Table)
        } else if has_k6_printed || has_script_printed || summary.kind != StageKind::Main {
            (Stream::Error, MetricForm::Table)
        } else {
            (Stream::Output, MetricForm::LikeK6)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use results::{fixtures, summarize_not_started};

    use super::*;
    use crate::finding_lists::problems;

    /// In one line, however wide the terminal is.
    fn log_of(result: &StageResult) -> String {
        let mut text = String::new();
        for printed in result.log(&Pages::default(), Output::Text) {
            if let Printed::Lines(_stream, lines) = printed {
                text += &screen::plain_text(&lines);
                text.push(' ');
            }
        }
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_log_has_the_whole_reason_why_a_warm_up_did_not_start() {
        for words in 1..50 {
            let reason = format!("{}raise it", "why ".repeat(words));
            let mut outcome = fixtures::outcome(vec![fixtures::not_started("a", 107, &reason)]);
            outcome.plan = None;
            outcome.error = Some(model::Error::Impossible);
            let warm_up = StageResult { was_followed: true, ..fixtures::summary(&outcome).into() };
            let earlier = [Rc::new(fixtures::summary(&outcome))];
            outcome.runners.clear();
            outcome.error = None;
            let main = summarize_not_started(&outcome, &earlier);
            let main = StageResult { is_last: true, ..main.into() };

            let log = format!("{} {}", log_of(&warm_up), log_of(&main));
            assert!(log.contains(&reason), "{log}");
            // A search for the limit prints only this.
            let problem = &problems(&main.summary)[0];
            assert!(problem.contains(&reason), "{problem}");
        }
    }
}
