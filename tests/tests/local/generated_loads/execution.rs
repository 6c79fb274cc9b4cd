//! Runs a generated test, and collects what it has left behind.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use serde_json::Value;
use tminus_tests::{Local, Process, Run, Target};

use super::load_plan::LoadPlan;
use super::pairs::Way;

pub struct Execution {
    pub code: i32,
    pub output: String,
    /// The path and the time of each request that arrived at the target.
    pub requests: Vec<(String, Instant)>,
    pub summary: Value,
    markdown: String,
    page: String,
    junit: String,
}

impl Execution {
    /// `latency`: how long the target takes to answer a path.
    pub fn run(plan: &LoadPlan, latency: fn(&str) -> Duration) -> Self {
        if plan.way == Way::StartedTwice {
            return Self::start_twice(plan, latency);
        }
        let local = Local::with_latency(latency);
        let mut command = local.command(&[], "");
        command
            .args(plan.options_of_runners())
            .args(plan.options_of_test());
        let scripts = plan.write(local.directory.path());
        if plan.way == Way::InCommand {
            command.args(["--", "sh", "-c", &format!("k6 run {}", scripts[0].display())]);
        } else {
            command.args(scripts);
        }
        Self::collect(
            Process::start(&mut command),
            &local.target,
            &local.directory.path().join("out"),
        )
    }

    /// Starts the agents by hand. The result is that of a second `tminus start`, which is given none of the gates.
    fn start_twice(plan: &LoadPlan, latency: fn(&str) -> Duration) -> Self {
        let target = Target::start("127.0.0.1:0", latency).unwrap();
        let run = Run { target, ..Run::default() };
        let script = plan.write(run.directory.path()).remove(0);
        let mut agents = Vec::new();
        for index in 0..plan.runners {
            let mut options = plan.options_of_runners();
            options.extend(["--index".to_owned(), index.to_string()]);
            agents.push(run.agent_with(
                &script,
                &format!("runner-{}", index + 1),
                &words(&options),
            ));
        }
        let runners = plan.runners.to_string();
        let common = ["--runners", &runners, "--lead", "1s", "--wait"];
        let mut first = plan.options_of_test();
        first.extend(plan.skip_first());
        let mut first = run.start(&[&common, &words(&first)[..]].concat());
        let code_of_first = first.code();
        // As if it had been killed at the last moment. It leaves no such mark after an error.
        let _ = fs::remove_file(run.directory.path().join("r/published/main.delivered"));

        let results: PathBuf = run.directory.path().join("out");
        let second = run.start(&[&common[..], &["--results", &results.to_string_lossy()]].concat());
        let execution = Self::collect(second, &run.target, &results.join("main"));
        assert_eq!(code_of_first, execution.code, "{}\n{}", first.output(), execution.output);
        execution
    }

    fn collect(mut tminus: Process, target: &Target, results: &Path) -> Self {
        let code = tminus.code();
        let output = tminus.exact_output();
        let read = |name| {
            let content = fs::read_to_string(results.join(name));
            content.unwrap_or_else(|error| panic!("{name}: {error}\n{output}"))
        };
        Self {
            code,
            requests: target.all_requests(),
            summary: serde_json::from_str(&read("summary.json")).unwrap(),
            markdown: unescaped(&read("summary.md")),
            page: unescaped(&read("report.html")),
            junit: unescaped(&read("junit.xml")),
            output,
        }
    }

    /// The published start time, on the clock of `requests`.
    pub fn start_time(&self) -> Instant {
        let published: DateTime<Utc> = self.summary["tminus"]["startAt"]
            .as_str()
            .unwrap()
            .parse()
            .unwrap();
        Instant::now() - (Utc::now() - published).to_std().unwrap()
    }

    pub fn verdict(&self) -> &str {
        self.summary["tminus"]["verdict"].as_str().unwrap()
    }

    /// The exit code, the last line and all four files must have the same verdict.
    pub fn check_agreement(&self) {
        let Self { code, markdown, page, junit, .. } = self;
        let verdict = self.verdict();
        let is_amber = self.summary["tminus"]["amber"] == true;
        assert!(is_amber || *code != 0 || !verdict.contains(", but "), "{verdict}");
        let (mark, beginning, colour) = match code {
            0 if is_amber => ("!", "passed".to_owned(), "doubtful"),
            0 => ("✓", "passed".to_owned(), "passed"),
            _ => ("✗", format!("failed with exit code {code}"), "failed"),
        };
        assert!(verdict.starts_with(&beginning), "{code}: {verdict}");
        assert_eq!(self.summary["tminus"]["exitCode"], *code);

        let last_line = self
            .output
            .trim_end()
            .lines()
            .last()
            .unwrap_or_default()
            .trim();
        assert!(last_line.starts_with(mark) && last_line.ends_with(verdict), "{last_line}");
        assert!(last_line.chars().count() <= 200, "{last_line}");
        let heading = markdown.lines().next().unwrap_or_default();
        assert!(heading.contains(mark) && heading.ends_with(verdict), "{heading}");
        let coloured = format!(r#"<b class="{colour}">{verdict}</b>"#);
        assert!(page.contains(&coloured), "the page is not {colour}: {verdict}");
        assert!(junit.contains(&format!(r#"name="verdict" value="{verdict}""#)), "{junit}");
        assert_eq!(junit.contains("<failure"), *code != 0, "{junit}");
    }
}

fn words(options: &[String]) -> Vec<&str> {
    options.iter().map(String::as_str).collect()
}

fn unescaped(text: &str) -> String {
    text.replace("&lt;", "<")
        .replace("&gt;", ">")
        .replace("&apos;", "'")
}
