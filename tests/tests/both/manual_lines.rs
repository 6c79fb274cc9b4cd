//! Finds the `tminus` command lines of a manual, and makes one for each piece of YAML that it shows.

use std::fs;
use std::path::Path;

/// Command lines that a sentence shortens, and what a reader types for them.
const SHORTENED: [(&str, &str); 6] = [
    ("tminus --skip-first", "tminus local script.js --skip-first 1s"),
    ("tminus completion SHELL", "tminus completion bash"),
    ("tminus run --pod", "tminus run script.js --pod examples/volume.yaml"),
    ("tminus setup --context NAME", "tminus setup -n load-test --context eu"),
    ("tminus setup --egress …", "tminus setup -n load-test --egress shop,10.1.0.0/16"),
    ("tminus setup --observe shop", "tminus setup -n load-test --observe shop"),
];

pub struct ManualLine {
    pub page: String,
    /// For a shell. It begins with `tminus`.
    pub command: String,
    /// The content of `shown.yaml`, if the command names that file.
    pub yaml: String,
}

impl ManualLine {
    pub fn new(page: &str, command: &str) -> Self {
        let shortened = SHORTENED.iter().find(|(short, _)| *short == command);
        let whole = shortened.map_or(command, |(_, whole)| whole);
        Self { page: page.to_owned(), command: whole.to_owned(), yaml: String::new() }
    }
}

/// The lines of `README.md`, `docs/` and `examples/` in a directory.
pub fn manual_lines(root: &Path) -> Vec<ManualLine> {
    let mut paths = vec![root.join("README.md")];
    for directory in ["docs", "examples"] {
        let files = fs::read_dir(root.join(directory)).unwrap();
        paths.extend(files.map(|file| file.unwrap().path()));
    }
    paths.sort();
    let example_job = fs::read_to_string(root.join("examples/job.yaml")).unwrap();
    let mut lines = Vec::new();
    for path in paths {
        let page = path.strip_prefix(root).unwrap().to_str().unwrap();
        let (_, extension) = page.rsplit_once('.').unwrap();
        if extension == "png" {
            continue;
        }
        let text = fs::read_to_string(&path).unwrap().replace("\\\n", "");
        let parts = if extension == "md" {
            parts(&text)
        } else {
            vec![(extension, &*text)]
        };
        for (language, part) in parts {
            let commands = commands(language, part);
            lines.extend(
                commands
                    .iter()
                    .map(|command| ManualLine::new(page, command)),
            );
            // That page's YAML is for build servers. `tools/check-recipes.sh` checks it.
            if language == "yaml" && page != "docs/pipelines.md" {
                lines.push(line_for_yaml(page, part.to_owned(), &example_job));
            }
        }
    }
    // Far fewer would mean that the search is broken.
    assert!(lines.len() >= 60, "{} lines", lines.len());
    lines
}

/// The language and the text of each code block, and of the `md` between them.
fn parts(markdown: &str) -> Vec<(&str, &str)> {
    let parts = markdown.split("```").enumerate();
    parts
        .map(|(index, part)| {
            if index % 2 == 0 {
                ("md", part)
            } else {
                part.split_once('\n').unwrap()
            }
        })
        .collect()
}

fn commands(language: &str, text: &str) -> Vec<String> {
    let mut commands = Vec::new();
    let mut is_image_of_tminus = false;
    for line in text.lines().map(str::trim) {
        let is_prose = matches!(language, "md" | "json") || line.starts_with(['#', '/']);
        let is_output = matches!(language, "console" | "text") && !line.starts_with("$ ");
        if is_prose {
            let code_spans = line.split('`').skip(1).step_by(2);
            commands.extend(code_spans.flat_map(commands_in_span));
        } else if let Some(image) = line.strip_prefix("image: ") {
            is_image_of_tminus = image.contains("tminus-scheduler");
        } else if is_image_of_tminus && let Some(list) = line.strip_prefix("args:") {
            commands.push(format!("tminus{}", list.replace(['[', ']'], "").replace(", ", " ")));
        } else if !is_output {
            commands.extend(commands_in_code(line));
        }
    }
    commands
}

fn commands_in_span(span: &str) -> Vec<String> {
    if span.starts_with("--pod '") {
        return vec![format!("tminus run script.js {span}")];
    }
    let mut commands = commands_in_code(span);
    // `tminus run` alone is the name of a command.
    commands.retain(|command| command.split(' ').count() > 2 || command.contains(" -"));
    commands
}

/// Cuts each `tminus …` out of a line of a shell script or a pipeline.
fn commands_in_code(line: &str) -> Vec<String> {
    let code = line.split(" #").next().unwrap().trim_end();
    let in_jenkins = code
        .strip_prefix("sh '")
        .and_then(|rest| rest.strip_suffix('\''));
    let steps = in_jenkins
        .unwrap_or(code)
        .split(['|', ';', '&'])
        .map(str::trim);
    steps
        .filter_map(|step| step.split_once("tminus "))
        .map(|(_, arguments)| format!("tminus {arguments}"))
        .collect()
}

fn line_for_yaml(page: &str, yaml: String, example_job: &str) -> ManualLine {
    let (command, yaml) = if yaml.contains("kind: Job") {
        ("tminus run -f shown.yaml", yaml)
    } else if yaml.contains("kind: ") {
        ("tminus run -f shown.yaml", format!("{yaml}---\n{example_job}"))
    } else {
        ("tminus run script.js --pod shown.yaml", yaml)
    };
    ManualLine { yaml, ..ManualLine::new(page, command) }
}

#[test]
fn a_command_is_found_wherever_a_page_has_it() {
    for page in [
        "Unlike `tminus run`, `tminus abort --job a` tells tminus to stop.",
        "```console\n$ cat a | tminus abort --job a | cat  # tminus stops\ntminus has stopped\n```",
        "```sh\ntminus abort --job a &\n```",
        "```groovy\n  sh 'exec tminus abort --job a'\n```",
        "```yaml\n- if true; then tminus abort --job a; fi\n```",
        "```yaml\nimage: tminus-scheduler:1\nargs: [abort, --job, a]\nimage: k6\nargs: [run]\n```",
    ] {
        let parts = parts(page).into_iter();
        let found: Vec<_> = parts
            .flat_map(|(language, text)| commands(language, text))
            .collect();
        assert_eq!(found, ["tminus abort --job a"], "{page}");
    }
}
