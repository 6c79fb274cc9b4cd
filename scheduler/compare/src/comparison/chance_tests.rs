//! How often chance moves a part of an unchanged target, and how often a slower part is found, in simulated builds.

use std::f64::consts::TAU;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use record::{Meaning, RunRecord};
use results::{Comparison, fixtures};
use serde_json::{Map, Value, json};

use super::compare;
use crate::Baseline;

const BUILDS: usize = 100;
const PARTS: usize = 20;
/// The rule allows 2% for the earlier runs together, and as much for the latest one. A hundred builds add their own chance.
const MAX_FALSE_ALARMS: usize = 8;

/// What each part of a simulated test is.
#[derive(Debug, Clone, Copy)]
enum Kind {
    /// With a threshold on its p(95).
    Tag,
    OwnTrend,
    /// With a `sleep()` of 0 to 3 s.
    GroupWithAnyPause,
    /// With a `sleep()` of 1 or 2 s.
    GroupWithTwoPauses,
}

fn log_normal(random: &mut StdRng, spread: f64) -> f64 {
    let radius = (-2.0 * (1.0 - random.random::<f64>()).ln()).sqrt();
    (spread * radius * (TAU * random.random::<f64>()).cos()).exp()
}

fn trend(mut times: Vec<f64>) -> Value {
    times.sort_by(f64::total_cmp);
    let at = |share: f64| times[(share * (times.len() - 1) as f64).round() as usize];
    let average = times.iter().sum::<f64>() / times.len() as f64;
    json!({
        "count": times.len(), "avg": average, "med": at(0.5), "p(90)": at(0.9), "p(95)": at(0.95), "p(99)": at(0.99),
        "max": at(1.0),
    })
}

/// The parts are unequally popular and spread, and vary by 5% between builds. The second is slower by `factor`.
fn build(random: &mut StdRng, kind: Kind, day: usize, factor: f64) -> RunRecord {
    let mut metrics = Map::new();
    let mut units = Map::new();
    for rank in 1..=PARTS {
        let usual =
            20.0 * rank as f64 * log_normal(random, 0.05) * if rank == 2 { factor } else { 1.0 };
        let mut sample = |_| {
            let cache_miss = if rank % 4 == 0 && random.random_bool(0.4) { 5.0 } else { 1.0 };
            let pause = match kind {
                Kind::Tag | Kind::OwnTrend => 0.0,
                Kind::GroupWithAnyPause => random.random_range(0.0..3000.0),
                Kind::GroupWithTwoPauses => 1000.0 * f64::from(random.random_range(1..=2)),
            };
            pause + usual * cache_miss * log_normal(random, if rank % 2 == 0 { 0.2 } else { 0.5 })
        };
        let mut fields = trend((0..600 / rank).map(&mut sample).collect());
        let name = match kind {
            Kind::Tag => format!("http_req_duration{{name:{rank}}}"),
            Kind::OwnTrend => format!("step_{rank}"),
            Kind::GroupWithAnyPause | Kind::GroupWithTwoPauses => {
                format!("group_duration{{group:::{rank}}}")
            }
        };
        if !matches!(kind, Kind::OwnTrend) {
            fields["thresholds"] = json!({"p(95)<90000": false});
        }
        units.insert(name.clone(), "time".into());
        metrics.insert(name, fields);
    }
    let start = chrono::DateTime::from_timestamp(86_400 * day as i64, 0);
    fixtures::run(json!({"metrics": metrics, "tminus": {"units": units, "startAt": start}}))
}

/// In how many builds the comparison with `earlier` builds and a gate of 10% meets the condition.
fn count_builds(
    kind: Kind,
    earlier: usize,
    factor: f64,
    condition: fn(&Comparison) -> bool,
) -> usize {
    let random = &mut StdRng::seed_from_u64(1);
    let usual: Vec<_> = (0..earlier + BUILDS)
        .map(|day| Baseline::chosen("old", build(random, kind, day, 1.0)))
        .collect();
    let windows = usual.windows(earlier).take(BUILDS);
    let comparisons = windows.map(|before| {
        compare(&build(random, kind, 1000, factor), &before.to_vec().into(), Some(0.1))
    });
    comparisons.filter(condition).count()
}

fn has_loss(comparison: &Comparison) -> bool {
    comparison
        .differences
        .iter()
        .any(|row| row.meaning == Meaning::Worse)
}

#[test]
fn an_unchanged_target_is_seldom_worse() {
    for kind in [Kind::Tag, Kind::OwnTrend, Kind::GroupWithAnyPause, Kind::GroupWithTwoPauses] {
        for earlier in [1, 3, 10] {
            let alarms = count_builds(kind, earlier, 1.0, has_loss);
            assert!(alarms <= MAX_FALSE_ALARMS, "{kind:?} against {earlier}: {alarms} of {BUILDS}");
        }
    }
}

#[test]
fn the_gate_finds_and_names_a_part_that_is_half_as_slow_again() {
    let names_second = |comparison: &Comparison| {
        let mut rows = comparison.differences.iter();
        rows.any(|row| {
            row.fails && row.is_leading_part && row.metric.trim_end_matches('}').ends_with('2')
        })
    };
    for kind in [Kind::Tag, Kind::OwnTrend] {
        let found = count_builds(kind, 10, 1.5, names_second);
        assert!(found >= 90, "{kind:?}: {found} of {BUILDS}");
    }
}
