//! The rates and times of runs with `--start-only`.

use super::time_values::main_times;
use crate::compare::compared_runs::ComparedRuns;
use crate::compare::compared_value::{CAPACITY_FACTOR, ComparedValue, Margin, Quantity, Rank};
use crate::summary_file::SummaryFile;

pub fn counted_values(runs: &ComparedRuns) -> Vec<ComparedValue> {
    let rate = |metric: &str, statistic: &str, read: fn(&SummaryFile) -> Option<f64>| {
        ComparedValue::new(metric, statistic, Quantity::Throughput, runs.all().map(read))
    };
    let requests = rate("successful requests", "rate", successful_rate);
    let iterations = rate("iterations", "rate", |run| run.metrics.value("iterations", "rate"));
    let mut values = Vec::new();
    if let Some(requests) = requests {
        values.push(deciding(requests));
        values.extend(iterations);
    } else {
        // A test without HTTP has no other rate.
        values.extend(iterations.map(deciding));
    }
    values.extend(main_times(runs));
    values.extend(rate("requests at the peak", "rate", SummaryFile::peak_rate));
    values.extend(share_of_plan(runs));
    values
}

fn successful_rate(run: &SummaryFile) -> Option<f64> {
    let failed_share = run.metrics.value("http_req_failed", "rate").unwrap_or(0.0);
    Some(run.metrics.value("http_reqs", "rate")? * (1.0 - failed_share))
}

/// It decides before the times. Without a change it ranks among them, so that the largest difference is named.
fn deciding(rate: ComparedValue) -> ComparedValue {
    let with_margin = ComparedValue { margin: Some(Margin::new(CAPACITY_FACTOR)), ..rate };
    let rank = if with_margin.has_changed() { Rank::Throughput } else { Rank::Time };
    ComparedValue { rank, ..with_margin }
}

fn share_of_plan(runs: &ComparedRuns) -> Option<ComparedValue> {
    let quantity = Quantity::PassedShare { attempts: runs.now.tminus.run.load?.planned };
    let shares = runs
        .all()
        .map(|run| Some(run.tminus.run.load?.made_share()));
    ComparedValue::new("planned iterations run", "share", quantity, shares)
}
