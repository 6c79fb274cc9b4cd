//! The page of `--history`: how each test has changed over its last runs.

use maud::{Markup, html};
use program::units::{counted, duration_text, number_text};
use results::history::{Level, PastRun, RunStatus, levels};

use super::page;
use super::points::{self, Point};

/// With fewer runs than this, the page does not point out changes or unusual runs.
const MIN_RUNS_TO_JUDGE: usize = 5;
/// The page shows this many of each test's last runs.
const MAX_RUNS_PER_TEST: usize = 60;

/// A number that is compared from run to run.
struct ChartedMetric {
    name: &'static str,
    /// Reads the number from a run's `summary.json`.
    value: fn(&PastRun) -> Option<f64>,
    /// Formats the number with its unit.
    label: fn(f64) -> String,
}

const CHARTED_METRICS: [ChartedMetric; 7] = [
    ChartedMetric {
        name: "Highest sustained load",
        value: |run| run.file.highest_load(),
        label: number_text,
    },
    // The median varies less from run to run than higher percentiles, so it shows smaller changes.
    ChartedMetric {
        name: "Median request duration",
        value: |run| run.file.metrics.value("http_req_duration", "med"),
        label: duration_text,
    },
    ChartedMetric {
        name: "95th percentile of request duration",
        value: |run| run.file.metrics.value("http_req_duration", "p(95)"),
        label: duration_text,
    },
    ChartedMetric {
        name: "95th percentile of iteration duration",
        value: iteration_p95_if_no_requests,
        label: duration_text,
    },
    ChartedMetric {
        name: "Requests per second",
        value: |run| run.file.metrics.value("http_reqs", "rate"),
        label: number_text,
    },
    ChartedMetric {
        name: "Failed requests",
        value: PastRun::failed_share,
        label: percent_text,
    },
    ChartedMetric {
        name: "Planned iterations completed",
        value: PastRun::made_share,
        label: percent_text,
    },
];

/// The p(95) of the iterations' durations. None if the run sent HTTP requests, whose latency is more informative.
fn iteration_p95_if_no_requests(run: &PastRun) -> Option<f64> {
    let has_requests = run.file.metrics.value("http_reqs", "count").is_some();
    if has_requests {
        return None;
    }
    run.file.metrics.value("iteration_duration", "p(95)")
}

fn percent_text(share: f64) -> String {
    format!("{}%", number_text(100.0 * share))
}

/// Renders the page from the runs of all tests, which must be sorted oldest first.
pub fn render(runs: &[PastRun]) -> String {
    let body = html! {
        @for runs_of_test in runs_by_test(runs) { (render_test(&runs_of_test)) }
    };
    let is_unfinished = false;
    page("Load tests over time", is_unfinished, &body)
}

/// Groups the latest runs by test, oldest run first. The test that ran most recently is the first group.
fn runs_by_test(runs: &[PastRun]) -> Vec<Vec<&PastRun>> {
    let mut groups: Vec<Vec<&PastRun>> = Vec::new();
    // Go from the newest run to the oldest, so that a full group omits the oldest runs.
    for run in runs.iter().rev() {
        // A test is identified by its name and its stage, so a warm-up gets a group of its own. So do runs with
        // bursts or another `--skip-first`, because their latencies say nothing about a change in the target.
        let group_of_same_test = groups.iter_mut().find(|group| {
            group[0].is_of(&run.test_name, &run.stage)
                && !group[0].file.has_other_scripts(&run.file.scripts())
                && group[0].file.is_interleaved() == run.file.is_interleaved()
                && group[0].file.skipped() == run.file.skipped()
        });
        let Some(group) = group_of_same_test else {
            groups.push(vec![run]);
            continue;
        };
        if group.len() < MAX_RUNS_PER_TEST {
            group.push(run);
        }
    }
    for group in &mut groups {
        group.reverse();
    }
    groups
}

/// Renders the part of the page about one test, which has at least one run.
fn render_test(runs: &[&PastRun]) -> Markup {
    let last = runs[runs.len() - 1];
    let (css_class, verdict) = match last.status() {
        RunStatus::Passed if last.file.tminus.amber => ("doubtful", "passed with warnings"),
        RunStatus::Passed => ("passed", "passed"),
        RunStatus::ThresholdFailed => ("failed", "failed"),
        RunStatus::Incomplete => ("unfinished", "not complete"),
    };
    let mut remarks = Vec::new();
    let mut charts = Vec::new();
    for metric in CHARTED_METRICS {
        if let Some(chart) = Chart::new(&metric, runs) {
            remarks.extend(chart.remarks());
            charts.push(chart.draw());
        }
    }
    html! {
        header {
            h1 { (last.test_name) " " b class=(css_class) { "last run " (verdict) } }
            p {
                "Stage " (last.stage) @if last.file.is_interleaved() { ", arrivals interleaved" }
                @if !last.file.skipped().is_zero() { ", without the first " (duration_text(1e3 * last.file.skipped().as_secs_f64())) }
                ": " (counted(runs.len(), "run")) " since " (date(runs[0])) ". "
                "A band shows a metric's usual range, and a dashed line marks a change that lasted for several runs."
            }
            @if runs.len() < MIN_RUNS_TO_JUDGE {
                p { "There are too few runs to tell what is usual." }
            } @else if remarks.is_empty() {
                p { "There is no lasting change, and no run was unusual." }
            } @else {
                ul { @for line in remarks { li { (line) } } }
            }
        }
        @for chart in charts { (chart) }
    }
}

/// The chart of one metric, with a point for each run that measured it.
struct Chart<'a> {
    metric: &'a ChartedMetric,
    points: Vec<Point>,
    /// Each level is a range of consecutive points with about the same value. A new level means a lasting change.
    levels: Vec<Level>,
}

impl<'a> Chart<'a> {
    /// None if there is nothing to draw, because the number is 0 or missing in all runs.
    fn new(metric: &'a ChartedMetric, runs: &[&PastRun]) -> Option<Self> {
        let mut points = Vec::new();
        for run in runs {
            if let Some(value) = (metric.value)(run) {
                points.push(Point {
                    date: date(run),
                    value,
                    run_status: run.status(),
                    is_amber: run.file.tminus.amber,
                });
            }
        }
        let is_always_zero = points.iter().all(|point| point.value <= f64::MIN_POSITIVE);
        if is_always_zero {
            return None;
        }
        let levels = levels_of_complete_runs(&points);
        Some(Self { metric, points, levels })
    }

    fn draw(&self) -> Markup {
        html! {
            section {
                h2 { (self.metric.name) }
                (points::draw(&self.points, &self.levels, self.metric.label))
            }
        }
    }

    /// A sentence for each lasting change, and for each unusual run.
    fn remarks(&self) -> Vec<String> {
        let ChartedMetric { name, label, .. } = self.metric;
        let mut remarks = Vec::new();
        for pair in self.levels.windows(2) {
            let old_level = &pair[0];
            let new_level = &pair[1];
            let before = old_level.median;
            let after = new_level.median;
            let since = &self.points[new_level.runs.start].date;
            let change = change_text(before, after);
            let runs = counted(new_level.runs.len(), "run");
            remarks.push(format!(
                "Since {since}, for {runs}: {name} {}, {change} ({} before)",
                label(after),
                label(before)
            ));
        }
        for level in &self.levels {
            for index in level.runs.clone() {
                let Point { date, value, run_status, .. } = &self.points[index];
                if *run_status != RunStatus::Incomplete && level.is_unusual(*value) {
                    remarks.push(format!(
                        "Only on {date}: {name} {} (usually {})",
                        label(*value),
                        label(level.median)
                    ));
                }
            }
        }
        remarks
    }
}

/// Finds the levels from the complete runs only, because incomplete runs say little about the target.
fn levels_of_complete_runs(points: &[Point]) -> Vec<Level> {
    let mut values = Vec::new();
    let mut point_index_of_value = Vec::new();
    for (index, point) in points.iter().enumerate() {
        if point.run_status != RunStatus::Incomplete {
            values.push(point.value);
            point_index_of_value.push(index);
        }
    }
    let mut found_levels = levels(&values);
    // So far, `level.runs` are indexes into `values`. Convert them to indexes into `points`. Each level extends to the
    // start of the next one, so that together they cover the incomplete runs, too.
    for level in &mut found_levels {
        let is_first = level.runs.start == 0;
        let is_last = level.runs.end == values.len();
        let start = if is_first { 0 } else { point_index_of_value[level.runs.start] };
        let end = if is_last {
            points.len()
        } else {
            point_index_of_value[level.runs.end]
        };
        level.runs = start..end;
    }
    found_levels
}

/// Returns a text such as `15% more` or `8% less`. It has no percentage if `before` is 0.
fn change_text(before: f64, after: f64) -> String {
    let percent = 100.0 * (after - before) / before;
    let direction = if after > before { "more" } else { "less" };
    if percent.is_finite() {
        format!("{:.0}% {direction}", percent.abs())
    } else {
        direction.to_owned()
    }
}

fn date(run: &PastRun) -> String {
    run.start_at.format("%-d %b %H:%M").to_string()
}
