//! Shows a running stage: on the terminal or in the log, and in its HTML report.

mod stage_lines;

use std::sync::{LazyLock, Mutex};
use std::time::Duration;

use coordinator::{Backend, Event, ProgressHook, Run};
use model::StageOutcome;
use observe::Observation;
use program::lock;
use program::terminal::print_error_line;
use report::HTML_REPORT_FILE;
use report::live::{
    LiveTest, LiveView, News, ToldNews, alerts, block_lines, has_room_for_path, log_line,
};
use results::OutputDirectory;
use screen::{Progress, Stream};

use crate::live_page::LivePage;
pub use stage_lines::print_errors;
use stage_lines::{fitting_line, hides_progress, print_event};

/// How often a log gets a line, and how often while something is wrong.
const LOG_INTERVAL: Duration = Duration::from_secs(30);
const LOG_ALERT_INTERVAL: Duration = Duration::from_secs(10);

/// The many runs of one command repeat the same failures, which it tells of only once.
static NEWS_OF_ALL_RUNS: LazyLock<Mutex<ToldNews>> = LazyLock::new(Mutex::default);

#[derive(Default)]
struct Screens {
    page: Option<LivePage>,
    progress: Progress,
    told_news: ToldNews,
    /// What the run is called, if it is one of many.
    title: Option<String>,
    /// Whether the user's command gets k6's log, which has the failures and errors.
    is_in_command: bool,
    has_printed_path: bool,
}

/// Returns the function that shows a stage each time that its runners are polled.
///
/// `directory`: gets the HTML report. `is_in_command`: whether this is a `k6 run` in the user's command.
pub fn progress_hook(
    run: &Run<impl Backend>,
    directory: Option<OutputDirectory>,
    target: &Observation,
    is_in_command: bool,
) -> ProgressHook {
    let screens = Screens {
        page: directory.map(|directory| LivePage::new(directory, target.clone())),
        progress: Progress::after_a_line(),
        told_news: ToldNews::default(),
        title: run.settings().caller.title.clone(),
        is_in_command,
        has_printed_path: false,
    };
    hook_of(screens, LiveTest::default())
}

/// The same for `status --watch`, which writes no report.
pub fn onlooker_hook() -> ProgressHook {
    // Its log gets the first numbers at once.
    hook_of(Screens::default(), LiveTest::for_onlooker())
}

/// The same for a stage that is over, and has no numbers to show.
pub fn hook_without_numbers() -> ProgressHook {
    let is_one_of_many = false;
    Box::new(move |outcome, event| print_event(outcome, event, is_one_of_many))
}

fn hook_of(mut screens: Screens, mut test: LiveTest) -> ProgressHook {
    let title = screens.title.clone();
    Box::new(move |outcome, event| {
        print_event(outcome, event, title.is_some());
        match event {
            Event::Waiting { line, line_for_log, .. } => {
                screens.update_page(outcome, || vec![fitting_line(line, line_for_log).to_owned()]);
            }
            Event::Running { since_start, are_reports_current } => {
                screens.show(&test.update(
                    outcome,
                    title.as_deref(),
                    since_start,
                    are_reports_current,
                ));
            }
            _ => {}
        }
    })
}

impl Screens {
    fn show(&mut self, view: &LiveView) {
        let problems = self.new_problems(view.outcome);
        let mut about_runners = self.told_news.new_returns(view);
        about_runners.extend(self.told_news.new_losses(view));
        about_runners.extend(self.told_news.new_shortages(view));
        let alerts = alerts(view);
        if let Some(page) = &mut self.page {
            page.add_news(problems.iter().chain(&about_runners));
        }
        self.update_page(view.outcome, || [vec![log_line(view)], alerts.clone()].concat());
        if hides_progress(view.outcome, self.title.is_some()) {
            return;
        }
        let shown_problems = if self.is_in_command { &[][..] } else { &problems };
        for news in shown_problems.iter().chain(&about_runners) {
            Stream::Error.print(&news.lines(Stream::Error.window()));
        }
        self.show_progress(view, &alerts);
    }

    fn new_problems(&mut self, outcome: &StageOutcome) -> Vec<News> {
        if self.title.is_none() {
            return self.told_news.new_problems(outcome);
        }
        let mut told = lock(&NEWS_OF_ALL_RUNS);
        told.new_problems(outcome)
    }

    fn show_progress(&mut self, view: &LiveView, alerts: &[String]) {
        let path = self
            .page
            .as_ref()
            .map(|page| page.directory.path().join(HTML_REPORT_FILE));
        if let Some(path) = &path
            && !self.has_printed_path
            && screen::can_draw_block()
            && !has_room_for_path(path, Stream::Error.window())
        {
            print_error_line(format_args!("Report: {}", path.display()));
            self.has_printed_path = true;
        }
        let mut line = log_line(view);
        let mut log_every = LOG_INTERVAL;
        if !alerts.is_empty() {
            line = format!("{line}. {}", alerts.join(" "));
            log_every = LOG_ALERT_INTERVAL;
        }
        let layout = |room| block_lines(view, path.as_deref(), room);
        self.progress.show_block(layout, &line, log_every);
    }

    fn update_page(&mut self, outcome: &StageOutcome, progress: impl FnOnce() -> Vec<String>) {
        if let Some(page) = &mut self.page
            && page.is_outdated(outcome)
        {
            page.write(outcome, progress());
        }
    }
}
