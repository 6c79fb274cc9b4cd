//! How often `--history --baseline-fail 10%` fails by chance, and how often it catches a regression.
//! `tests/pairs/README.md` has the shares that `--nocapture` prints.

use std::f64::consts::TAU;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use results::{Difference, ENOUGH_RUNS, Quantity};

use super::classify::classify;
use super::classify::tests::difference;
use super::compared_value::ComparedValue;
use super::gate_rule::Gate;
use crate::percentiles::Percentiles;
use crate::values::{Role, TimeKind, Value};

const HISTORIES: usize = 200;
const NIGHTS: usize = 60;
const ALLOWED_CHANGE: f64 = 0.1;
const REQUESTS_OF_SMALL_TEST: usize = 100;

/// Each field is a share of all simulated nights.
#[derive(Debug, Default)]
struct Shares {
    false_failures: f64,
    caught: f64,
    caught_or_amber: f64,
}

/// - `judge`: holds a value against the earlier ones.
/// - `measure`: draws a night's value, for a target that is worse than usual by a factor.
/// - `regression`: such a factor.
fn simulate<T: Copy>(
    judge: impl Fn(T, &[T]) -> Difference,
    regression: f64,
    measure: impl Fn(&mut StdRng, f64) -> T,
) -> Shares {
    let random = &mut StdRng::seed_from_u64(1);
    let share_if = |is_so: bool| f64::from(is_so) / (HISTORIES * NIGHTS) as f64;
    let mut shares = Shares::default();
    for _ in 0..HISTORIES {
        let mut passed: Vec<_> = (0..ENOUGH_RUNS).map(|_| measure(random, 1.0)).collect();
        for _ in 0..NIGHTS {
            let last_ten = &passed[passed.len().saturating_sub(10)..];
            let usual = measure(random, 1.0);
            let unchanged = judge(usual, last_ten);
            let worse = judge(measure(random, regression), last_ten);
            shares.false_failures += share_if(unchanged.fails);
            shares.caught += share_if(worse.fails);
            shares.caught_or_amber += share_if(worse.fails || worse.is_within_noise);
            // A failed run never becomes a baseline, which must not tighten the gate night by night.
            if !unchanged.fails {
                passed.push(usual);
            }
        }
    }
    shares
}

fn of_large_test(quantity: Quantity) -> impl Fn(f64, &[f64]) -> Difference {
    move |now, before| difference(quantity, now, before, ALLOWED_CHANGE)
}

fn p95_of_small_test(now: Percentiles, before: &[Percentiles]) -> Difference {
    let value = |times: &Percentiles| Value {
        role: Role::Time,
        time_kind: TimeKind::Main,
        is_watched: true,
        samples: REQUESTS_OF_SMALL_TEST as f64,
        margin: None,
        percentiles: *times,
        ..Value::new("http_req_duration", "p(95)", Quantity::Time, times.p95.unwrap())
    };
    let earlier: Vec<_> = before.iter().map(value).collect();
    let compared = ComparedValue::new(&value(&now), &earlier.iter().collect::<Vec<_>>(), None);
    classify(&compared.unwrap(), Some(Gate::exactly(ALLOWED_CHANGE)))
}

/// Draws a normally distributed number by the Box-Muller method.
fn standard_normal(random: &mut StdRng) -> f64 {
    (2.0 * exponential(random)).sqrt() * (TAU * random.random::<f64>()).cos()
}

fn exponential(random: &mut StdRng) -> f64 {
    -(1.0 - random.random::<f64>()).ln()
}

/// How many independent events happen, if `mean` are expected.
fn poisson(random: &mut StdRng, mean: f64) -> f64 {
    let mut count = 0.0;
    let mut time = exponential(random);
    while time < mean {
        count += 1.0;
        time += exponential(random);
    }
    count
}

#[test]
fn stray_failures_hardly_ever_fail_the_gate() {
    let attempts = 2000.0;
    for (usual, worse) in [(1.0, 20.0), (4.0, 30.0), (15.0, 60.0)] {
        let measure = |random: &mut StdRng, factor: f64| poisson(random, factor * usual) / attempts;
        let shares =
            simulate(of_large_test(Quantity::FailedShare { attempts }), worse / usual, measure);
        println!("{usual} failures, then {worse}: {shares:.3?}");
        assert!(shares.false_failures < 0.01 && shares.caught > 0.95);
    }
}

#[test]
fn a_noisy_latency_seldom_fails_the_gate_and_its_regression_is_seldom_green() {
    for (variation, most_false, least_caught) in [(0.03, 0.005, 0.99), (0.1, 0.03, 0.55)] {
        let measure = |random: &mut StdRng, factor: f64| {
            100.0 * factor * (variation * standard_normal(random)).exp()
        };
        let shares = simulate(of_large_test(Quantity::Time), 1.3, measure);
        println!("a latency that varies by {variation}, then 30% more: {shares:.3?}");
        assert!(shares.false_failures < most_false && shares.caught > least_caught);
        assert!(shares.caught_or_amber > 0.93);
    }
}

#[test]
fn the_tail_of_a_small_test_seldom_fails_the_gate_by_chance() {
    // A cache miss takes ten times as long.
    for (cache_misses, most_false, least_caught) in [(0.0, 0.01, 0.99), (0.03, 0.1, 0.8)] {
        let measure = |random: &mut StdRng, factor: f64| {
            let mut request = |_| {
                let usual = if random.random_bool(cache_misses) { 1000.0 } else { 100.0 };
                factor * usual * (0.5 * standard_normal(random)).exp()
            };
            let mut times: Vec<_> = (0..REQUESTS_OF_SMALL_TEST).map(&mut request).collect();
            times.sort_by(f64::total_cmp);
            let [p90, p95, p99] =
                [90, 95, 99].map(|percent| Some(times[percent * (times.len() - 1) / 100]));
            Percentiles { p90, p95, p99, ..Percentiles::default() }
        };
        let shares = simulate(p95_of_small_test, 3.0, measure);
        println!("a small test with {cache_misses} of cache misses, then threefold: {shares:.3?}");
        assert!(shares.false_failures < most_false && shares.caught > least_caught);
    }
}
