//! `--warm-up`, for `tminus run` and `tminus local`.

use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use protocol::{LOAD_VARIABLE, LoadPart, WARM_UP_VARIABLE};
use results::parse_percent;

#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Warm-up")]
pub struct WarmUpOptions {
    /// First run the script at this share of its load, for TIME or until it ends, such as 25%,1m
    #[arg(long, value_name = "PERCENT[,TIME]")]
    pub warm_up: Option<WarmUp>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct WarmUp {
    part: LoadPart,
    /// None if the script decides.
    time: Option<Duration>,
}

impl WarmUp {
    /// The environment variables that make an agent run this warm-up.
    pub fn agent_variables(self) -> Vec<(&'static str, String)> {
        let mut variables =
            vec![(WARM_UP_VARIABLE, "true".to_owned()), (LOAD_VARIABLE, self.part.to_string())];
        if let Some(time) = self.time {
            variables.push(("TMINUS_STOP_AFTER", format!("{}ms", time.as_millis())));
        }
        variables
    }
}

impl FromStr for WarmUp {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let usage = "write it like 25%, or like 25%,1m to stop after a minute";
        let (percent, time) = match text.split_once(',') {
            Some((percent, time)) => (percent.trim(), Some(time.trim())),
            None => (text.trim(), None),
        };
        let share = parse_percent(percent).map_err(|_| usage)?;
        let time = time
            .map(humantime::parse_duration)
            .transpose()
            .map_err(|_| usage)?;
        // Without its sign, `30` could mean seconds.
        if !percent.ends_with('%') || share == 0.0 || time == Some(Duration::ZERO) {
            return Err(usage);
        }
        if share > 1.0 {
            return Err("a warm-up can have at most 100% of the load");
        }
        Ok(Self { part: LoadPart::near(share, 0.005), time })
    }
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
            let expected = expected.map(|(part, seconds)| WarmUp {
                part: part.parse().expect("it is a fraction"),
                time: seconds.map(Duration::from_secs),
            });
            assert_eq!(text.parse().ok(), expected, "{text}");
        }
    }
}
