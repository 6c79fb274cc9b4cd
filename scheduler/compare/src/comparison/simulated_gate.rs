//! How often `--history --baseline-fail 10%` fails by chance, and how often it catches a regression.
//! `tests/pairs/README.md` has the shares that `--nocapture` prints.

use std::f64::consts::TAU;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use results::Quantity;

use super::classify::tests::difference;
use results::ENOUGH_RUNS;

const HISTORIES: usize = 200;
const NIGHTS: usize = 60;

/// Each field is a share of all simulated nights.
#[derive(Debug, Default)]
struct Shares {
    false_failures: f64,
    caught: f64,
    caught_or_amber: f64,
}

/// `measure`: draws a night's value, for a target that is worse than usual by a factor. `regression`: such a factor.
fn simulate(
    quantity: Quantity,
    regression: f64,
    measure: impl Fn(&mut StdRng, f64) -> f64,
) -> Shares {
    let random = &mut StdRng::seed_from_u64(1);
    let share_if = |is_so: bool| f64::from(is_so) / (HISTORIES * NIGHTS) as f64;
    let mut shares = Shares::default();
    for _ in 0..HISTORIES {
        let mut passed: Vec<_> = (0..ENOUGH_RUNS).map(|_| measure(random, 1.0)).collect();
        for _ in 0..NIGHTS {
            let last_ten = &passed[passed.len().saturating_sub(10)..];
            let unchanged = difference(quantity, measure(random, 1.0), last_ten, 0.1);
            let worse = difference(quantity, measure(random, regression), last_ten, 0.1);
            shares.false_failures += share_if(unchanged.fails);
            shares.caught += share_if(worse.fails);
            shares.caught_or_amber += share_if(worse.fails || worse.is_within_noise);
            // A failed run never becomes a baseline, which must not tighten the gate night by night.
            if !unchanged.fails {
                passed.push(unchanged.now);
            }
        }
    }
    shares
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
        let shares = simulate(Quantity::FailedShare { attempts }, worse / usual, measure);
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
        let shares = simulate(Quantity::Time, 1.3, measure);
        println!("a latency that varies by {variation}, then 30% more: {shares:.3?}");
        assert!(shares.false_failures < most_false && shares.caught > least_caught);
        assert!(shares.caught_or_amber > 0.93);
    }
}
