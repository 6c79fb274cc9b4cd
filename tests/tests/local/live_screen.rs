//! What a real terminal shows while a test runs, and what stays on it.

use std::env;
use std::process::Command;

use tminus_tests::busy_machine::tolerate_late_runners;
use tminus_tests::{Local, project, script, until};

/// tmux with one window, which ends with this value.
struct Terminal<'a>(&'a Local);

impl<'a> Terminal<'a> {
    fn start(local: &'a Local, program: &Command) -> Self {
        let terminal = Self(local);
        let mut tmux = terminal.tmux("new-session -d -x 80 -y 24");
        tolerate_late_runners(&mut tmux).env_remove("CI");
        for (name, value) in program.get_envs() {
            tmux.envs(value.map(|value| (name, value)));
        }
        tmux.env_remove("NO_COLOR");
        // The shell keeps the window open, and lets only the program react to Ctrl-C.
        tmux.args([
            "sh",
            "-c",
            "trap : INT; echo earlier line; \"$@\"; echo ended with $?; read -r _",
            "sh",
        ]);
        tmux.arg(program.get_program()).args(program.get_args());
        assert!(tmux.status().expect("`make test` gets tmux").success());
        terminal
    }

    fn tmux(&self, words: &str) -> Command {
        let unpacked = project().join(".tools/tmux/usr");
        let program = unpacked.join("bin/tmux");
        let mut tmux = Command::new(if program.is_file() { program } else { "tmux".into() });
        tmux.args(["-u", "-f", "/dev/null", "-S", "tmux.socket"])
            .args(words.split(' '))
            .env("LD_LIBRARY_PATH", unpacked.join(format!("lib/{}-linux-gnu", env::consts::ARCH)))
            .env("LC_ALL", "C.UTF-8")
            .current_dir(&self.0.directory);
        tmux
    }

    fn ask(&self, words: &str) -> String {
        let output = self.tmux(words).output().unwrap();
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Waits until the screen or the lines above it have all these texts, and returns both.
    fn shows(&self, texts: &[&str]) -> String {
        until(&format!("a screen with {texts:?}"), || {
            let screen = self.ask("capture-pane -p -S -");
            texts
                .iter()
                .all(|text| screen.contains(text))
                .then_some(screen)
        })
    }
}

impl Drop for Terminal<'_> {
    fn drop(&mut self) {
        self.ask("kill-server");
    }
}

#[test]
fn the_block_follows_a_resize_and_leaves_only_the_news_and_the_result() {
    let local = Local::default();
    let test = local.command(&[&script("refused-until-stopped.js")], "--runners 2");
    let terminal = Terminal::start(&local, &test);
    let news = "✗ GET /refused/pay: status";
    let screen =
        terminal.shows(&[news, " of 2:00  2 runners", "requests/s", "GET /home", "Report: "]);
    assert_eq!(screen.matches("SO FAR").count(), 1, "{screen}");

    terminal.ask("resize-window -x 110 -y 30");
    until("a wider block", || {
        let screen = terminal.ask("capture-pane -p");
        screen
            .lines()
            .any(|line| line.ends_with("2 runners") && line.chars().count() > 100)
            .then_some(())
    });
    terminal.ask("send-keys C-c");

    let screen = terminal.shows(&["ended with 76"]);
    for (text, count) in [
        ("earlier line", 1),
        ("SO FAR", 0),
        (" of 2:00", 0),
        ("TOTAL RESULTS", 1),
        ("aborted", 1),
    ] {
        assert_eq!(screen.matches(text).count(), count, "{text}:\n{screen}");
    }
    let is_news = |line: &&str| line.starts_with("0:0") && line.contains(news);
    assert_eq!(screen.lines().filter(is_news).count(), 1, "{screen}");
    let coloured = terminal.ask("capture-pane -p -e");
    let verdict = coloured.lines().rfind(|line| line.contains("aborted"));
    assert!(verdict.is_some_and(|line| line.contains("\x1b[31m")), "{coloured:?}");
}

#[test]
fn a_build_server_and_a_quiet_k6_get_no_block() {
    for options in ["--runners 2 CI=true", "--runners 2 -- --quiet"] {
        let local = Local::default();
        let terminal = Terminal::start(
            &local,
            &local.command(&[&script("refused-until-stopped.js")], options),
        );
        // The block would have been there before the first news.
        let screen = terminal.shows(&["✗ GET /refused/pay: status"]);
        assert!(!screen.contains("SO FAR") && !screen.contains("Report: "), "{screen}");
        terminal.ask("send-keys C-c");
        terminal.shows(&["ended with 76"]);
    }
}
