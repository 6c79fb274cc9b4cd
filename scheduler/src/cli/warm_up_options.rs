//! `--warm-up`, for `tminus run` and `tminus local`.

use std::time::Duration;

use clap::Args;
use protocol::{LoadPart, StageSettings};
use results::parse_percent;

#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Warm-up")]
pub struct WarmUpOptions {
    /// First run the script at this share of its load, for TIME or until it ends, such as 25%,1m
    #[arg(long, value_name = "PERCENT[,TIME]", value_parser = parse_warm_up)]
    pub warm_up: Option<StageSettings>,
}

fn parse_warm_up(text: &str) -> Result<StageSettings, &'static str> {
    let usage = "write it like 25%, or like 25%,1m to stop after a minute";
    let (percent, time) = match text.split_once(',') {
        Some((percent, time)) => (percent.trim(), Some(time.trim())),
        None => (text.trim(), None),
    };
    let share = parse_percent(percent).map_err(|_| usage)?;
    let stop_after = time
        .map(humantime::parse_duration)
        .transpose()
        .map_err(|_| usage)?;
    // Without its sign, `30` could mean seconds.
    if !percent.ends_with('%') || share == 0.0 || stop_after == Some(Duration::ZERO) {
        return Err(usage);
    }
    if share > 1.0 {
        return Err("a warm-up can have at most 100% of the load");
    }
    let load = Some(LoadPart::near(share, 0.005));
    Ok(StageSettings { is_warm_up: true, load, stop_after, ..StageSettings::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warm_up_has_a_share_and_perhaps_a_time() {
        for (text, expected) in [
            ("25%,1m", Some(("1/4", Some(60)))),
            ("10 %, 1m30s", Some(("1/10", Some(90)))),
            ("100%", Some(("1/1", None))),
            ("30", None),
            ("1m", None),
            ("0%", None),
            ("150%", None),
            ("25%,", None),
            ("25%,0s", None),
        ] {
            let expected = expected.map(|(part, seconds)| StageSettings {
                is_warm_up: true,
                load: part.parse().ok(),
                stop_after: seconds.map(Duration::from_secs),
                ..StageSettings::default()
            });
            assert_eq!(parse_warm_up(text).ok(), expected, "{text}");
        }
    }
}
