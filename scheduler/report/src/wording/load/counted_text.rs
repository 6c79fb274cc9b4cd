//! The words for the load over time, with `--start-only`.

use model::Coverage;
use program::units::{clock_text, number_text, percent_text};
use protocol::RunnerName;
use record::{MANY_FAILED_REQUESTS, Peak};
use results::{Afterwards, CountedRunner, CountedStage, LoadOverTime, Silence, Summary};

use crate::wording::load::totals_text::{count_text, names_text};

/// Empty in the default mode.
pub fn counted_sentences(summary: &Summary) -> Vec<String> {
    let Some(counted) = summary.counted() else {
        return Vec::new();
    };
    let do_clocks_agree = summary
        .spread
        .is_some_and(|spread| spread.at_most.is_some());
    let mut sentences = counted
        .load
        .as_ref()
        .map_or_default(|load| load_sentences(load, do_clocks_agree));
    sentences.extend(plan_sentence(counted));
    sentences
}

/// `ran 360 of 360 planned iterations`, or `ran 290 of 360 planned iterations (80%): k6 dropped 60, and 10 did not finish`
pub fn plan_sentence(counted: &CountedStage) -> Option<String> {
    let iterations = counted.completed_iterations?;
    let made = count_text(iterations.made as u64);
    let planned = count_text(iterations.planned as u64);
    let mut text = format!("ran {made} of {planned} planned iteration");
    if iterations.planned > 1.0 {
        text += "s";
    }
    let missing = (iterations.planned - iterations.made) as u64;
    if missing > 0 {
        // Round down, because 99.6% must not look like 100%.
        let percent = (100.0 * iterations.made / iterations.planned).floor();
        text += &format!(" ({percent}%): {}", missing_text(missing, counted));
    }
    Some(text)
}

/// k6's totals do not count the iterations that it cut off, so those are whatever remains.
fn missing_text(missing: u64, counted: &CountedStage) -> String {
    let dropped = counted.dropped_of_plan;
    let unfinished = missing.saturating_sub(dropped);
    let mut parts = Vec::new();
    if dropped > 0 {
        parts.push(format!("k6 dropped {}", count_text(dropped)));
    }
    if unfinished > 0 {
        let fate = if counted.has_run_whole_plan {
            "did not finish"
        } else {
            "never began or were cut off"
        };
        parts.push(format!("{} {fate}", count_text(unfinished)));
    }
    parts.join(", and ")
}

/// The peak, what it lacks, the longest silence, and how soon the runners had responses.
fn load_sentences(load: &LoadOverTime, do_clocks_agree: bool) -> Vec<String> {
    let silence = load.silence.as_ref().map(silence_text);
    let sentences = [
        peak_sentence(load),
        cut_short_sentence(load),
        silence,
        responses_sentence(load, do_clocks_agree),
    ];
    sentences.into_iter().flatten().collect()
}

/// ` of only 3 of 4 runners`. Empty for a whole sum.
pub fn partial_suffix(coverage: Coverage) -> String {
    if coverage.is_whole() {
        return String::new();
    }
    format!(" of only {} of {} runners", coverage.included, coverage.all)
}

/// `0.4`, `72` or `72,300`, because k6's counters are good for no more than three digits.
pub fn rough_rate_text(rate: f64) -> String {
    if rate < 10.0 {
        return number_text((100.0 * rate).round() / 100.0);
    }
    let last_digit = 10_f64.powf(rate.log10().floor() - 2.0).max(1.0);
    count_text(((rate / last_digit).round() * last_digit) as u64)
}

/// `peak: about 72,000 requests/s over 10 s, from 0:02`
fn peak_sentence(load: &LoadOverTime) -> Option<String> {
    let partial = partial_suffix(load.coverage);
    let Some(peak) = load.peak() else {
        return (!load.coverage.is_whole()).then(|| format!("the rate is that{partial}"));
    };
    let rate = rough_rate_text(peak.requests_per_second);
    let from = clock_text(peak.from as i64);
    let mut text = format!(
        "peak{partial}: about {rate} requests/s over {} s, from {from}",
        peak.to - peak.from
    );
    if let Some(share) = failed_share_text(peak) {
        text += &format!(", but {share} of them failed");
    }
    Some(text)
}

/// None if only a few of the peak's requests failed.
pub fn failed_share_text(peak: Peak) -> Option<String> {
    (peak.failed_share >= MANY_FAILED_REQUESTS).then(|| percent_text(peak.failed_share))
}

/// `nothing finished from 0:12 to 0:20`
pub fn silence_text(silence: &Silence) -> String {
    let from = clock_text(silence.time.start as i64);
    let to = clock_text(silence.time.end as i64);
    let mut text = format!("nothing finished from {from} to {to}");
    if silence.afterwards == Afterwards::OnlyFailures {
        text += ", and all later requests failed";
    }
    text
}

fn cut_short_sentence(load: &LoadOverTime) -> Option<String> {
    let cut_short = load.runners.iter().filter(|runner| runner.is_cut_short);
    let since = clock_text(cut_short.map(|runner| runner.seconds).min()?.into());
    let names = names_text(&names_where(load, |runner| runner.is_cut_short));
    Some(format!("after {since}, the rate may lack load from {names}"))
}

/// `all 4 runners had responses within 1 s of the start`. None if no runner had any, or if that is unknown of one.
///
/// Each runner counts from the start time by its own clock. So they have a common start only if their clocks agree.
fn responses_sentence(load: &LoadOverTime, do_clocks_agree: bool) -> Option<String> {
    let is_known = load.coverage.is_whole() && load.runners.iter().all(|runner| runner.seconds > 0);
    if !is_known {
        return None;
    }
    let times: Vec<_> = load
        .runners
        .iter()
        .filter_map(|runner| runner.responded_within)
        .collect();
    let first = *times.iter().min()?;
    let last = *times.iter().max()?;
    let who = match load.runners.len() {
        1 => "the runner".to_owned(),
        all if all == times.len() => format!("all {all} runners"),
        all => format!("{} of {all} runners", times.len()),
    };
    let has_common_start = do_clocks_agree || load.runners.len() == 1;
    let mut text = format!("{who} had responses");
    if has_common_start {
        text += &format!(" within {last} s of the start");
    }
    if last > first {
        let slowest = names_where(load, |runner| runner.responded_within == Some(last));
        let names = names_text(&slowest);
        if has_common_start {
            text += &format!(", {names} last");
        } else {
            text += &format!(", but {names} took up to {last} s");
        }
    }
    let without = names_where(load, |runner| runner.responded_within.is_none());
    if !without.is_empty() {
        text += &format!("; no successful request was counted in {}", names_text(&without));
    }
    Some(text)
}

fn names_where(load: &LoadOverTime, is_meant: impl Fn(&CountedRunner) -> bool) -> Vec<RunnerName> {
    let meant = load.runners.iter().filter(|runner| is_meant(runner));
    meant.map(|runner| runner.name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_has_at_most_three_digits() {
        for (rate, text) in [
            (0.0, "0"),
            (0.0625, "0.06"),
            (71.8, "72"),
            (999.6, "1,000"),
            (72_349.0, "72,300"),
        ] {
            assert_eq!(rough_rate_text(rate), text);
        }
    }
}
