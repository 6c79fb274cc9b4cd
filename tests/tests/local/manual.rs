//! The manual says what the programs say, and its links lead somewhere.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, thread};

use tminus_tests::{program, project, until};

use crate::lesson_page::Lesson;

/// An option as `--help` shows it.
struct HelpOption {
    /// Such as `Result`. Options without a heading of their own have `Options`.
    heading: String,
    /// Such as `-n`. Empty if there is none.
    short: String,
    /// Such as `--namespace NAME`.
    long: String,
    text: String,
}

/// Runs `PROGRAM COMMAND --help`, and reads the options in it.
fn options(program_name: &str, command: &[&str]) -> Vec<HelpOption> {
    let output = Command::new(program(program_name))
        .args(command)
        .arg("--help")
        .output()
        .unwrap();
    let help = String::from_utf8(output.stdout).unwrap();
    let mut options: Vec<HelpOption> = Vec::new();
    let mut heading = "";
    for line in help.lines() {
        let is_option = line.starts_with("  -") || line.starts_with("      --");
        if is_option {
            // The text follows after two spaces, or on the next line.
            let (names, text) = line.trim().split_once("  ").unwrap_or((line.trim(), ""));
            let (short, long) = names.split_once(", ").unwrap_or(("", names));
            options.push(HelpOption {
                heading: heading.to_owned(),
                short: short.to_owned(),
                long: long.replace(['<', '>'], ""),
                text: text.trim().to_owned(),
            });
        } else if line.starts_with(' ') {
            // A text goes on in this line, unless the heading has no options, such as `Arguments`.
            if let Some(option) = options.last_mut()
                && option.heading == heading
            {
                option.text = format!("{} {}", option.text, line.trim()).trim().to_owned();
            }
        } else if !line.is_empty() {
            heading = line.trim_end_matches(':');
        }
    }
    options.retain(|option| option.long != "--help" && option.long != "--version");
    options
}

/// A table for each heading, with all options of some commands. Commands with the same option share a row.
fn tables(program_name: &str, commands: &[&str]) -> String {
    let mut rows: Vec<(HelpOption, Vec<&str>)> = Vec::new();
    for command in commands {
        let arguments: Vec<&str> = command.split_whitespace().collect();
        // The agent is a runner if it is started without a command.
        let command = if command.is_empty() { "runner" } else { *command };
        for option in options(program_name, &arguments) {
            let same = rows
                .iter_mut()
                .find(|(other, _)| other.long == option.long && other.text == option.text);
            match same {
                Some((_, its_commands)) => its_commands.push(command),
                None => rows.push((option, vec![command])),
            }
        }
    }
    let mut tables: Vec<(String, String)> = Vec::new();
    for (HelpOption { heading, short, long, text }, its_commands) in rows {
        let short = if short.is_empty() { String::new() } else { format!(", `{short}`") };
        let row = format!("| `{long}`{short} | {} | {text} |\n", its_commands.join(", "));
        match tables.iter_mut().find(|(other, _)| *other == heading) {
            Some((_, table)) => *table += &row,
            None => tables.push((heading, row)),
        }
    }
    let mut page = String::new();
    for (heading, table) in tables {
        if heading != "Options" {
            page += &format!("### {heading}\n\n");
        }
        page += &format!("| option | command | description |\n|---|---|---|\n{table}\n");
    }
    page
}

#[test]
fn the_page_of_options_has_what_help_says() {
    let commands = ["run", "local", "start", "compare", "status", "abort"];
    let page = format!(
        "# Options\n\n\
         `--help` shows these options, and `-h` the most common ones. Each also has an environment \
         variable, such as `TMINUS_MAX_WAIT` for `--max-wait`.\n\n\
         ## tminus\n\n\
         `tminus completion SHELL` prints the completion script for a shell.\n\n\
         {}\
         ## tminus setup\n\n\
         {}\
         ## tminus-agent\n\n\
         In a manifest, set the agent's options with environment variables, such as \
         `TMINUS_NTP`. `tminus-agent clock` checks a machine's clock. `runner` means the agent without a subcommand.\n\n\
         {}\n",
        tables("tminus", &commands),
        tables("tminus", &["setup"]),
        tables("tminus-agent", &["", "clock"]).trim_end(),
    );
    let path = project().join("docs/options.md");
    if fs::read_to_string(&path).unwrap_or_default() != page {
        fs::write(&path, page).unwrap();
        panic!("docs/options.md was out of date. It is up to date now: commit it");
    }
}

/// All pages for users and for those who change the project.
fn pages() -> Vec<PathBuf> {
    let mut pages = Vec::new();
    for directory in ["", "docs", "scheduler", "scheduler/compare"] {
        for file in fs::read_dir(project().join(directory)).unwrap() {
            let path = file.unwrap().path();
            if path.extension().is_some_and(|extension| extension == "md") {
                pages.push(path);
            }
        }
    }
    pages
}

/// The addresses of the links in a page: `a.md#b` in `[text](a.md#b)`.
fn links(text: &str) -> Vec<&str> {
    let mut links = Vec::new();
    for after in text.split("](").skip(1) {
        let (link, _) = after.split_once(')').unwrap();
        links.push(link);
    }
    links
}

/// The names by which a page's headings can be linked to, as GitHub and GitLab make them.
fn anchors(page: &Path) -> BTreeSet<String> {
    let text = fs::read_to_string(page).unwrap();
    let mut anchors = BTreeSet::new();
    for line in text.lines().filter(|line| line.starts_with('#')) {
        let heading = line.trim_start_matches('#').trim();
        let kept = |char: &char| char.is_alphanumeric() || [' ', '-', '_'].contains(char);
        let anchor: String = heading.to_lowercase().chars().filter(kept).collect();
        anchors.insert(anchor.replace(' ', "-"));
    }
    anchors
}

#[test]
fn all_links_lead_somewhere() {
    // These lead to the pages of the host, which a clone does not have.
    const OF_THE_HOST: &str = "../../";
    let mut broken = Vec::new();
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap();
        for link in links(&text) {
            if link.starts_with("http") || link.starts_with(OF_THE_HOST) {
                continue;
            }
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let directory = page.parent().unwrap();
            let linked = if file.is_empty() { page.clone() } else { directory.join(file) };
            let leads_somewhere =
                linked.exists() && (anchor.is_empty() || anchors(&linked).contains(anchor));
            if !leads_somewhere {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

/// The `tminus local` commands in the pages that run a script of `examples/`. Those of a page are in its order.
fn commands_with_examples() -> Vec<Vec<String>> {
    let mut by_page = Vec::new();
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap();
        let commands = text.lines().filter_map(|line| line.strip_prefix("$ "));
        let wanted = commands.filter(|command| {
            command.starts_with("tminus local ") && command.contains("examples/")
        });
        by_page.push(wanted.map(str::to_owned).collect::<Vec<_>>());
    }
    by_page.retain(|commands| !commands.is_empty());
    by_page
}

/// Runs the commands as a reader does, in a directory that has `examples/`, and with the shop.
fn run_as_typed(commands: &[String]) {
    let reader = Lesson::begin();
    // The shop's usual port may be taken, so it chooses one.
    let shop = reader.start("exec python3 examples/shop.py 0");
    let url = until("the shop's address", || shop.output().strip_suffix('\n').map(str::to_owned));
    for command in commands {
        let mut run = reader.start(&format!("TARGET={url} {command}"));
        let code = run.code();
        let output = run.output();
        // Some examples are meant to fail a threshold, and any can on a busy machine.
        assert!([0, 99].contains(&code) && output.contains("report: "), "{command}\n{output}");
    }
}

#[test]
#[ignore = "slow: make test-slow"]
fn the_commands_with_examples_run_as_typed() {
    let by_page = commands_with_examples();
    assert!(by_page.len() >= 3, "{by_page:?}");
    thread::scope(|scope| {
        for commands in &by_page {
            scope.spawn(|| run_as_typed(commands));
        }
    });
}

/// The test above has to set `TARGET`, which the pages do not.
#[test]
fn each_example_finds_the_shop_by_default() {
    for file in fs::read_dir(project().join("examples")).unwrap() {
        let path = file.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "js") {
            let code = fs::read_to_string(&path).unwrap();
            assert!(code.contains("__ENV.TARGET || 'http://127.0.0.1:8080'"), "{}", path.display());
        }
    }
}

/// The version of k6 stands where it is used. A new one has to reach all of these places.
#[test]
fn all_files_name_the_same_version_of_k6() {
    let mut versions = BTreeSet::new();
    for path in [
        "docker/agent.Dockerfile",
        "docs/baked-image.md",
        "examples/job.yaml",
        "scheduler/kubernetes/src/job_options.rs",
        "scheduler/kubernetes/src/manifest/input/script.rs",
    ] {
        let text = fs::read_to_string(project().join(path)).unwrap();
        let (_, after) = text.split_once("grafana/k6:").unwrap();
        let is_of_version = |char: &char| char.is_ascii_digit() || *char == '.';
        versions.insert(after.chars().take_while(is_of_version).collect::<String>());
    }
    assert_eq!(versions.len(), 1, "{versions:?}");
}
