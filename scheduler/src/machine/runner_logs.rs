//! The output of the runners of `tminus local`. Each runner's complete output goes to its own log file.
//!
//! A runner is an agent (a tminus-agent process) with the k6 that it started. The agent's two output streams go to
//! temporary files, and this module merges them into the log:
//! - standard output contains k6's standard output,
//! - standard error contains k6's log, and the agent's own log as JSON lines.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::{env, mem};

use program::k6_log::without_stop_by_agent;
use program::terminal_text::{is_progress, plain_text};
use serde::Deserialize;
use serde_json::Value;

/// Starts each terminal control sequence.
const ESCAPE: u8 = 0x1b;

/// Reads one runner's two temporary files, and writes its log.
pub struct RunnerOutput {
    /// The log file that the user reads.
    log: File,
    stdout: GrowingFile,
    stderr: GrowingFile,
    /// Whether the user wants the agent's lines as JSON (`TMINUS_LOG_FORMAT=json`).
    wants_json: bool,
}

/// What k6 has written since the last call of [`RunnerOutput::copy_to_log`].
pub struct NewLines {
    /// k6's standard output.
    pub stdout: Vec<u8>,
    /// What k6 logged, for instance for the script's `console.log()`.
    pub logged_by_k6: Vec<u8>,
}

/// The two files that an agent writes to.
pub struct Streams {
    pub stdout: File,
    pub stderr: File,
}

impl RunnerOutput {
    /// Creates two unnamed temporary files. Returns their reader, and the files for the runner's agent to write to.
    ///
    /// - `log`: the runner's empty log.
    /// - `directory`: the directory with the logs. The temporary files go there too, because they need as much room.
    pub fn create(log: File, directory: &Path) -> io::Result<(Self, Streams)> {
        let streams = Streams {
            stdout: tempfile::tempfile_in(directory)?,
            stderr: tempfile::tempfile_in(directory)?,
        };
        let output = Self {
            log,
            stdout: GrowingFile::new(&streams.stdout)?,
            stderr: GrowingFile::new(&streams.stderr)?,
            wants_json: env::var("TMINUS_LOG_FORMAT").is_ok_and(|format| format == "json"),
        };
        Ok((output, streams))
    }

    /// Copies new lines to the runner's log, and returns k6's lines.
    pub fn copy_to_log(&mut self) -> NewLines {
        let stdout = self.stdout.new_lines();
        let mut logged_by_k6 = Vec::new();
        let mut text_to_log = without_terminal_effects(&stdout);
        let stderr = self.stderr.new_lines();
        for line in stderr.split_inclusive(|byte| *byte == b'\n') {
            let Some(agent_line) = AgentLine::read(line) else {
                // k6 wrote this line.
                text_to_log.extend(line);
                logged_by_k6.extend(line);
                continue;
            };
            if self.wants_json {
                text_to_log.extend(line);
            } else {
                text_to_log.extend(agent_line.text().bytes());
            }
        }
        // If the disk is full, the test continues without its log.
        let _ = self.log.write_all(&text_to_log);
        NewLines { stdout, logged_by_k6: without_stop_by_agent(&logged_by_k6) }
    }

    /// Logs and returns the text after the last line break in k6's standard output. Call this after k6 exits.
    pub fn take_unfinished_line(&mut self) -> Vec<u8> {
        let line = mem::take(&mut self.stdout.unfinished_line);
        // If the disk is full, the user still sees the line on the terminal.
        let _ = self.log.write_all(&line);
        line
    }

    /// All lines of k6's standard output once more, without their line breaks. Call this after the agent exits.
    pub fn whole_stdout(&mut self) -> io::Result<impl Iterator<Item = Vec<u8>>> {
        self.stdout.file.rewind()?;
        Ok(BufReader::new(&self.stdout.file)
            .split(b'\n')
            .map_while(Result::ok))
    }
}

/// Removes what k6 adds to its output for a terminal: colours and progress bars.
fn without_terminal_effects(stdout: &[u8]) -> Vec<u8> {
    let mut text = Vec::new();
    for line in stdout.split_inclusive(|byte| *byte == b'\n') {
        if is_progress(line) {
            continue;
        }
        if line.contains(&ESCAPE) {
            let plain_line = plain_text(&String::from_utf8_lossy(line));
            text.extend(plain_line.bytes());
        } else {
            text.extend(line);
        }
    }
    text
}

/// A file that another process is still writing to.
struct GrowingFile {
    file: File,
    /// Where the next read begins. The file's own position cannot be used, because the writing process shares it.
    read_position: u64,
    /// The beginning of a line that was not complete yet.
    unfinished_line: Vec<u8>,
}

impl GrowingFile {
    fn new(file: &File) -> io::Result<Self> {
        Ok(Self { file: file.try_clone()?, read_position: 0, unfinished_line: Vec::new() })
    }

    /// Returns the lines that were completed since the last call.
    fn new_lines(&mut self) -> Vec<u8> {
        let mut lines = mem::take(&mut self.unfinished_line);
        let mut buffer = [0; 8192];
        // Read to the end of the file. If reading fails, the next call continues from the same position.
        while let Ok(length) = self.file.read_at(&mut buffer, self.read_position)
            && length > 0
        {
            lines.extend(&buffer[..length]);
            self.read_position += length as u64;
        }
        let end_of_complete_lines = match lines.iter().rposition(|byte| *byte == b'\n') {
            Some(last_line_break) => last_line_break + 1,
            None => 0,
        };
        self.unfinished_line = lines.split_off(end_of_complete_lines);
        lines
    }
}

/// A line of the agent's own log. Only the agent writes JSON with these fields.
#[derive(Deserialize)]
struct AgentLine {
    timestamp: String,
    level: String,
    /// The field `message` contains the text. Others may contain details, such as `runner`.
    fields: BTreeMap<String, Value>,
}

impl AgentLine {
    /// Parses a line. `None` if k6 wrote it.
    fn read(line: &[u8]) -> Option<Self> {
        // Check the first byte before parsing, because k6 may log a great many lines.
        if line.starts_with(b"{") {
            serde_json::from_slice(line).ok()
        } else {
            None
        }
    }

    /// The line in readable form: `2026-12-21T06:53:27.189123Z  INFO ready`
    fn text(mut self) -> String {
        let message_field = self.fields.remove("message").unwrap_or_default();
        let message = message_field.as_str().unwrap_or_default();
        let mut text = format!("{} {:>5} {message}", self.timestamp, self.level);
        for (name, value) in self.fields {
            text += &format!(" {name}={value}");
        }
        text + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_the_agent_is_told_from_those_of_k6() {
        let line = br#"{"timestamp":"2026-12-21T06:53:27Z","level":"INFO","fields":{"message":"ready","a":1}}"#;
        let line = AgentLine::read(line).unwrap();
        assert_eq!(line.text(), "2026-12-21T06:53:27Z  INFO ready a=1\n");
        let line_of_k6 =
            br#"{"level":"info","msg":"a","source":"console","time":"2026-12-21T06:53:27Z"}"#;
        assert!(AgentLine::read(line_of_k6).is_none());
    }
}
