//! The arguments that the agent adds to the user's command.
//!
//! The agent's arguments come after the user's, because k6 uses the last value of a repeated flag.
//!
//! If k6 gets an option as a flag, it ignores the same option in the script, in a config file or in a variable. Where
//! the user's choice must stay in effect, the agent repeats it as a flag.

use std::ffi::OsString;
use std::path::Path;

use program::K6Command;
use program::k6_command::outputs_without_flag;
use protocol::measurements::USUAL_STATS;
use protocol::{LoadPart, Setup};
use serde_json::Value;

use super::added_stats::trend_stats_flag;
use super::own_parts::OwnParts;
use super::script::script_facts::is_older_than;
use super::script::script_thresholds::selections;
use super::written_files::default_config;
use crate::agent_options::RunOptions;

/// The part of the script's load that a runner generates, if not all of it.
///
/// If three runners generate half of the load together, the second one generates the segment from 1/6 to 2/6.
#[derive(Debug, Clone, Copy)]
pub struct OwnSegment {
    /// With `--split`, this runner's index, starting at 0. Otherwise 0.
    pub index: u32,
    /// With `--split`, the number of runners. Otherwise 1.
    pub runners: u32,
    /// The part of the script's load that these runners generate together. Only `--find-limit` scales it.
    pub load: LoadPart,
}

impl OwnSegment {
    /// None if this runner generates the whole load.
    pub fn for_runner(options: &RunOptions) -> Option<Self> {
        let load = options.settings.load.unwrap_or(LoadPart::WHOLE);
        // With `--split`, both numbers are always known, because the agent refuses to start without them.
        if options.settings.split
            && let (Some(index), Some(runners)) = (options.index(), options.settings.runners)
        {
            return Some(Self { index, runners, load });
        }
        if load == LoadPart::WHOLE {
            None
        } else {
            Some(Self { index: 0, runners: 1, load })
        }
    }

    /// This runner's part as a number, such as 0.25.
    pub fn share(self) -> f64 {
        self.load.share() / f64::from(self.runners)
    }

    /// Where the segment of the runner with this index starts, which is also where the previous one ends. Returns a
    /// fraction of the script's load, as numerator and denominator.
    fn segment_start(self, index: u32) -> (u64, u64) {
        (
            u64::from(index) * self.load.numerator,
            u64::from(self.runners) * self.load.denominator,
        )
    }
}

/// What the added arguments depend on.
pub struct AddedArguments<'a> {
    /// The user's command.
    pub k6: &'a K6Command,
    /// The test's options, which k6 combined from script, config file, variables and flags.
    pub options: &'a Value,
    /// The name of the runner.
    pub runner: &'a str,
    /// Whether this is the only runner, so its samples need not be distinguished from others.
    pub is_only_runner: bool,
    /// The name of the runner's script, if the load test has several.
    pub script: Option<&'a str>,
    /// The stage's name, unless it is the main test.
    pub earlier_stage: Option<&'a str>,
    /// None if the runner generates the whole load.
    pub segment: Option<OwnSegment>,
    /// When setup() runs, and in which runners.
    pub setup: Setup,
    /// Whether the agent runs teardown() instead of k6.
    pub runs_teardown: bool,
    /// Whether to turn off k6's thresholds.
    pub has_no_thresholds: bool,
    /// Whether to turn off k6's end-of-test summary.
    pub has_no_summary: bool,
    /// Where k6 exports its summary, if not at the user's path.
    pub export: Option<&'a Path>,
    /// Whether k6's summary gets the statistics that a comparison needs.
    pub adds_trend_stats: bool,
    /// Such as `2.2.0`. Empty if it is unknown.
    pub k6_version: &'a str,
    pub parts: Option<&'a OwnParts>,
}

impl AddedArguments<'_> {
    /// The arguments to add after the user's command.
    pub fn words(&self) -> Vec<OsString> {
        let outputs_to_repeat =
            outputs_without_flag(self.k6, Path::new("."), default_config(self.k6_version));
        let has_out_flag = !self.k6.values("out").is_empty();
        let user_has_outputs = has_out_flag || !outputs_to_repeat.is_empty();
        let mut arguments = Vec::new();
        // The agent reads k6's samples through an `--out` flag of its own. That makes k6 ignore the outputs in `K6_OUT`
        // and in the config file, so repeat those as flags.
        for output in outputs_to_repeat {
            let changed = self.parts.and_then(|parts| parts.value("out", &output));
            arguments.push(format!("--out={}", changed.unwrap_or(output)).into());
        }
        let selections = selections(self.options);
        let is_tag_in_threshold = selections
            .iter()
            .any(|selection| selection.has_tag("script") || selection.has_tag("runner"));
        if user_has_outputs || is_tag_in_threshold {
            arguments.extend(self.tag_flags());
        }
        if self.has_no_thresholds {
            arguments.push("--no-thresholds".into());
        }
        // Each k6 refuses one of the two flags, and that error would hide the script's own.
        if self.has_no_summary && !self.k6_version.is_empty() {
            let is_before_v2 = is_older_than(self.k6_version, 2, 0);
            let flag = if is_before_v2 { "--no-summary" } else { "--summary-mode=disabled" };
            arguments.push(flag.into());
        }
        if let Some(path) = self.export {
            // Not as a variable, because scripts take `__ENV.K6_SUMMARY_EXPORT` for the path of their own report.
            arguments.extend(["--summary-export".into(), path.into()]);
        }
        if self.adds_trend_stats {
            arguments.extend(trend_stats_flag(self.k6, self.options));
        }
        let k6_runs_setup = self.setup == Setup::K6;
        if !k6_runs_setup {
            // The agent runs setup() through k6's API, before the start time.
            arguments.push("--no-setup".into());
        }
        if self.runs_teardown {
            // The agent runs teardown() through k6's API when all runners have finished the test.
            arguments.push("--no-teardown".into());
        }
        if let Some(segment) = self.segment {
            arguments.extend(segment_flags(segment));
            arguments.extend(self.rps_flag(segment));
        }
        arguments
    }

    /// Adds the tags `runner` and `script` to all samples, and `tminus_stage` to those before the main test.
    fn tag_flags(&self) -> Vec<OsString> {
        // Never override a tag that the user set, because thresholds or queries may rely on it.
        let is_set_by_user = |name: &str| !self.options["tags"][name].is_null();
        let mut new_tags = Vec::new();
        if let Some(script) = self.script
            && !is_set_by_user("script")
        {
            new_tags.push(("script", script));
        }
        if !self.is_only_runner && !is_set_by_user("runner") {
            new_tags.push(("runner", self.runner));
        }
        if let Some(stage) = self.earlier_stage
            && !is_set_by_user("tminus_stage")
        {
            new_tags.push(("tminus_stage", stage));
        }
        if new_tags.is_empty() {
            return Vec::new();
        }
        let mut tags = Vec::new();
        // With a `--tag`, k6 ignores the script's tags, so repeat them.
        if let Some(users_tags) = self.options["tags"].as_object() {
            for (name, value) in users_tags {
                // Skip empty tags, which k6 accepts in a script but rejects as a flag.
                if let Some(value) = value.as_str()
                    && !value.is_empty()
                {
                    tags.push((name.as_str(), value));
                }
            }
        }
        tags.extend(new_tags);
        tags.into_iter()
            .flat_map(|(name, value)| ["--tag".into(), format!("{name}={value}").into()])
            .collect()
    }

    /// Gives this runner its share of the option `rps`, the maximum number of requests per second. k6 divides VUs and
    /// iterations itself, but not this maximum.
    ///
    /// Of 10 requests per second, three runners get 3, 3 and 4, which add up to 10. If they generate half of the load
    /// together, they get 1, 2 and 2.
    fn rps_flag(&self, segment: OwnSegment) -> Option<OsString> {
        let limit = self.options["rps"].as_u64()?;
        if limit == 0 {
            // For k6, 0 means no maximum.
            return None;
        }
        // Round down the running total instead of each share, so that no request per second is lost to rounding.
        let total_before_runner = |index: u32| {
            let (numerator, denominator) = segment.segment_start(index);
            limit.saturating_mul(numerator) / denominator
        };
        let own_limit = total_before_runner(segment.index + 1) - total_before_runner(segment.index);
        // With more runners than requests per second, a runner's share can be 0. k6 would treat that as no maximum.
        Some(format!("--rps={}", own_limit.max(1)).into())
    }
}

/// Makes k6 generate a part of the load. For the first of three runners, that is the segment `0/3:1/3` of the sequence
/// `0/3,1/3,2/3,3/3`.
fn segment_flags(segment: OwnSegment) -> Vec<OsString> {
    // There is one more boundary than runners: the last one is where the last runner's segment ends.
    let mut boundaries: Vec<_> = (0..=segment.runners)
        .map(|index| segment.segment_start(index))
        .map(|(numerator, denominator)| format!("{numerator}/{denominator}"))
        .collect();
    let index = segment.index as usize;
    let range = format!("{}:{}", boundaries[index], boundaries[index + 1]);
    if segment.load != LoadPart::WHOLE {
        // Add a last segment for the load that no runner generates. k6 needs it to spread the runners' load evenly.
        boundaries.push("1".to_owned());
    }
    vec![
        "--execution-segment".into(),
        range.into(),
        "--execution-segment-sequence".into(),
        boundaries.join(",").into(),
    ]
}

/// The Trend statistics that the user chose to see, such as `avg` and `p(95)`. None if they are k6's defaults.
pub fn chosen_trend_stats(options: &Value) -> Option<Vec<String>> {
    let stats: Vec<String> = serde_json::from_value(options["summaryTrendStats"].clone()).ok()?;
    let is_default = stats.join(",") == USUAL_STATS;
    if is_default { None } else { Some(stats) }
}

/// Whether the user has turned off k6's summary, and with it handleSummary(). k6 ignores the variable of an option that
/// its version lacks.
pub fn is_summary_off(k6: &K6Command, k6_version: &str) -> bool {
    let by_old_option = k6.switch("no-summary") == Some(true) && is_older_than(k6_version, 2, 0);
    let by_new_option = k6.setting("summary-mode").as_deref() == Some("disabled")
        && !is_older_than(k6_version, 0, 58);
    by_old_option || by_new_option
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    struct Case {
        command: &'static str,
        options: Value,
        segment: Option<OwnSegment>,
        expected: &'static str,
    }

    #[test]
    fn the_users_options_stay_in_force() {
        let tags = json!({"tags": {"team": "shop", "commit": ""}});
        let half = LoadPart { numerator: 1, denominator: 2 };
        let cases = [
            Case {
                command: "k6 run a.js",
                options: tags.clone(),
                segment: None,
                expected: "--no-setup",
            },
            Case {
                command: "k6 run a.js --out json=a",
                options: tags,
                segment: None,
                expected: "--tag team=shop --tag script=pay --tag runner=b --no-setup",
            },
            Case {
                command: "k6 run a.js --out json=a",
                options: json!({"tags": {"runner": "ci-7", "script": "a"}}),
                segment: None,
                expected: "--no-setup",
            },
            Case {
                command: "k6 run a.js",
                options: json!({"rps": 10}),
                segment: Some(OwnSegment { index: 0, runners: 3, load: LoadPart::WHOLE }),
                expected: "--no-setup --execution-segment 0/3:1/3 --execution-segment-sequence 0/3,1/3,2/3,3/3 --rps=3",
            },
            Case {
                command: "k6 run a.js",
                options: json!({"rps": 10}),
                segment: Some(OwnSegment { index: 2, runners: 3, load: LoadPart::WHOLE }),
                expected: "--no-setup --execution-segment 2/3:3/3 --execution-segment-sequence 0/3,1/3,2/3,3/3 --rps=4",
            },
            Case {
                command: "k6 run a.js",
                options: json!({"rps": 10}),
                segment: Some(OwnSegment { index: 1, runners: 3, load: half }),
                expected: "--no-setup --execution-segment 1/6:2/6 --execution-segment-sequence 0/6,1/6,2/6,3/6,1 --rps=2",
            },
            Case {
                command: "k6 run a.js",
                options: json!({"rps": 10}),
                segment: Some(OwnSegment { index: 0, runners: 1, load: half }),
                expected: "--no-setup --execution-segment 0/2:1/2 --execution-segment-sequence 0/2,1/2,1 --rps=5",
            },
        ];
        for case in cases {
            let words = case.command.split(' ').map(OsString::from);
            let added = AddedArguments {
                earlier_stage: None,
                k6: &K6Command::with_program(words.collect(), 0),
                options: &case.options,
                runner: "b",
                segment: case.segment,
                is_only_runner: false,
                script: Some("pay"),
                setup: Setup::Early,
                runs_teardown: false,
                has_no_thresholds: false,
                has_no_summary: false,
                export: None,
                adds_trend_stats: false,
                k6_version: "2.2.0",
                parts: None,
            };
            let arguments = added.words().join(" ".as_ref());
            assert_eq!(arguments, case.expected, "{} {}", case.command, case.options);
        }
    }
}
