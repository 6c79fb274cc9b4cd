//! What holds for any comparison, tried on seeded targets.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use record::Meaning;
use record::summary_file::to_json;
use results::fixtures;
use serde_json::{Value, json};

use super::*;

const SEEDS: u64 = 300;
const PLANS: [&[f64]; 3] = [&[20.0], &[20.0, 40.0, 60.0, 80.0, 100.0], &[20.0, 100.0, 20.0]];
const SECONDS_OF_STEP: f64 = 20.0;

/// Each iteration is one request with one check, and one in 25 is an order. Times are in ms.
#[derive(Debug, Clone, Copy)]
struct Target {
    capacity: f64,
    page: f64,
    order: f64,
    failing: f64,
    wrong: f64,
}

fn one_of<Choice: Copy>(random: &mut StdRng, choices: &[Choice]) -> Choice {
    *choices.choose(random).unwrap()
}

impl Target {
    fn healthy(random: &mut StdRng) -> Self {
        Self {
            capacity: random.random_range(45.0..130.0),
            page: random.random_range(20.0..80.0),
            order: random.random_range(100.0..400.0),
            failing: 0.0,
            wrong: 0.0,
        }
    }

    fn any(random: &mut StdRng) -> Self {
        let shares = [0.0, 0.0, 0.0, 0.0, 0.004, 0.03, 0.3, 0.6, 1.0];
        Self {
            failing: one_of(random, &shares),
            wrong: one_of(random, &shares),
            ..Self::healthy(random)
        }
    }

    /// Beyond its capacity, requests queue, and some are refused.
    fn step(self, position: usize, rate: f64) -> Value {
        let requests = rate * SECONDS_OF_STEP;
        let overshoot = (1.0 - self.capacity / rate).max(0.0);
        let served = (1.0 - self.failing) * (1.0 - overshoot / 2.0);
        let count = |share: f64| (share * requests).round() as u64;
        let named = |share: f64, time: f64| json!({"requests": count(share), "failed": count(share * (1.0 - served)), "med": time * (1.0 + 9.0 * overshoot)});
        let mut step = named(1.0, self.page);
        step["from"] = json!(position * SECONDS_OF_STEP as usize);
        step["rate"] = json!([rate, rate]);
        step["goodPerSecond"] = json!(served * rate);
        step["checks"] = json!(count(1.0));
        step["failedChecks"] = json!(count(1.0 - served * (1.0 - self.wrong)));
        step["byRequest"] =
            json!({"GET /": named(0.96, self.page), "POST /orders": named(0.04, self.order)});
        step["holds"] = json!(overshoot == 0.0 && self.failing < 0.05);
        step
    }

    fn run(self, plan: &[f64]) -> Baseline {
        let steps: Vec<_> = plan
            .iter()
            .enumerate()
            .map(|(at, rate)| self.step(at, *rate))
            .collect();
        let sum = |key| {
            steps
                .iter()
                .filter_map(|step| step[key].as_f64())
                .sum::<f64>()
        };
        let all = sum("requests");
        let share =
            |count: f64| json!({"passes": count, "fails": all - count, "value": count / all});
        let middle = &steps[steps.len() / 2];
        let metrics = json!({
            "http_req_duration": {"count": all, "med": middle["med"], "p(95)": sum("med")},
            "http_req_failed": share(sum("failed")),
            "checks": share(all - sum("failedChecks")),
        });
        let fields = json!({"stage": "main", "steps": steps, "byRequest": middle["byRequest"]});
        Baseline::chosen("run", fixtures::run(json!({"metrics": metrics, "tminus": fields})))
    }
}

fn compared(before: Target, now: Target, plan: &[f64], gate: Option<f64>) -> FinishedRuns {
    FinishedRuns::compare(vec![before.run(plan)], now.run(plan), gate)
}

#[test]
fn swapping_the_runs_swaps_the_conclusion() {
    for seed in 0..SEEDS {
        let random = &mut StdRng::seed_from_u64(seed);
        let plan = one_of(random, &PLANS);
        let [one, other] = [Target::any(random), Target::any(random)];
        let [forwards, backwards] = [(one, other), (other, one)]
            .map(|(before, now)| change(&compared(before, now, plan, None)).unwrap());
        // Beside more failures, a time is no gain. Beside fewer, it is still a loss.
        let expected: &[_] = match forwards {
            OverallChange::Better => &[OverallChange::Worse],
            OverallChange::Worse => {
                &[OverallChange::Better, OverallChange::Mixed, OverallChange::Worse]
            }
            OverallChange::Mixed => &[OverallChange::Mixed, OverallChange::Worse],
            OverallChange::Same => &[OverallChange::Same],
        };
        assert!(expected.contains(&backwards), "seed {seed}: {forwards:?}, {backwards:?}");
        assert_eq!(
            change(&compared(one, one, plan, Some(0.1))),
            Some(OverallChange::Same),
            "seed {seed}"
        );
    }
}

#[test]
fn a_run_with_a_worse_value_is_never_better_and_gets_no_tick() {
    for seed in 0..SEEDS {
        let random = &mut StdRng::seed_from_u64(seed);
        let plan = one_of(random, &PLANS);
        let gate = one_of(random, &[None, Some(0.1), Some(99.0)]);
        let before = Target::healthy(random);
        // The other times get shorter.
        let gain = random.random_range(0.1..=1.0);
        let improved = Target { page: gain * before.page, order: gain * before.order, ..before };
        let loss = random.random_range(2.5..10.0);
        let now = match random.random_range(0..4) {
            0 => Target { page: loss * before.page + 100.0, ..improved },
            1 => Target { order: loss * before.order, ..improved },
            2 => Target { failing: loss / 10.0, ..improved },
            _ => Target { wrong: loss / 10.0, ..improved },
        };
        let of_any = compared(Target::any(random), Target::any(random), plan, gate);
        let has_loss = of_any
            .comparison
            .differences
            .iter()
            .any(|row| row.meaning == Meaning::Worse);
        for runs in [Some(compared(before, now, plan, gate)), has_loss.then_some(of_any)]
            .iter()
            .flatten()
        {
            let line = verdict(runs);
            assert!(
                matches!(change(runs), Some(OverallChange::Worse | OverallChange::Mixed)),
                "seed {seed}: {line}"
            );
            assert!(verdict_kind(runs) != VerdictKind::Passed, "seed {seed}: {line}");
            assert!(!line.contains("better"), "seed {seed}: {line}");
        }
    }
}

#[test]
fn large_damage_at_every_load_is_worse_and_fails_the_gate() {
    for seed in 0..SEEDS {
        let random = &mut StdRng::seed_from_u64(seed);
        let plan = one_of(random, &PLANS);
        let before = Target::healthy(random);
        let factor = random.random_range(2.5..10.0);
        let share = random.random_range(0.2..=1.0);
        for now in [
            Target { page: factor * before.page, order: factor * before.order, ..before },
            Target { failing: share, page: 2.0, order: 2.0, ..before },
            Target { wrong: share, page: 2.0, order: 2.0, ..before },
            Target { order: factor * before.order, ..before },
        ] {
            assert_eq!(
                change(&compared(before, now, plan, None)),
                Some(OverallChange::Worse),
                "{now:?}"
            );
            let gate = compared(before, now, plan, Some(0.25)).verdict();
            assert!(gate.has_failed(), "{plan:?} {now:?}");
        }
    }
}

#[test]
fn the_gate_fails_only_what_is_worse_without_it() {
    for seed in 0..SEEDS {
        let random = &mut StdRng::seed_from_u64(seed);
        let plan = one_of(random, &PLANS);
        let [before, now] = [Target::any(random), Target::any(random)];
        // Only a gate judges a run beside an outage that goes on, because the failures may be what the test is about.
        let is_broken = |target: Target| record::are_most(target.run(plan).file.failed_share());
        if is_broken(before) && is_broken(now) {
            continue;
        }
        let [plain, gated] = [None, Some(0.1)].map(|gate| compared(before, now, plan, gate));
        assert_eq!(change(&plain), change(&gated), "seed {seed}: {before:?}, {now:?}");
        let rows = plain.comparison.differences.iter();
        for (row, gated_row) in rows.zip(&gated.comparison.differences) {
            let has_lost = row.meaning == Meaning::Worse && row.size() > 0.1;
            assert_eq!(
                gated_row.fails,
                has_lost && !gated_row.is_excused(),
                "seed {seed}: {row:?}"
            );
        }
    }
}

#[test]
fn headline_table_exit_code_junit_and_json_agree() {
    for seed in 0..SEEDS {
        let random = &mut StdRng::seed_from_u64(seed);
        let plan = one_of(random, &PLANS);
        let gate = one_of(random, &[None, Some(0.1), Some(1.0)]);
        let runs = compared(Target::any(random), Target::any(random), plan, gate);
        let json = FinishedRuns::summary_file(&runs).tminus;
        let junit = report::junit::junit_file::render("", &[suite(&runs)]).unwrap();
        let [_, _, table] = tables(&runs);
        let (rows, _rest) = table.shortened(table.rows_in_log);
        let context = format!("seed {seed}: {}", json.verdict);

        let failed = rows.iter().filter(|row| row.mark == FAILED).count();
        assert_eq!(junit.matches("<failure").count(), failed, "{context}");
        assert_eq!(
            to_json(&json.baseline)
                .to_string()
                .matches(r#""fails":true"#)
                .count(),
            failed,
            "{context}"
        );
        assert_eq!(json.exit_code, Some(if failed > 0 { 99 } else { 0 }), "{context}");
        assert_eq!(json.verdict.starts_with("failed"), failed > 0, "{context}");

        let has = |word| rows.iter().any(|row| row.cells.concat().contains(word));
        let (change, beginning) = match (has("worse"), has("better")) {
            (true, true) => ("mixed", "mixed: "),
            (true, false) => ("worse", "worse: "),
            (false, true) => ("better", "better: "),
            (false, false) => ("same", "no clear change: "),
        };
        assert_eq!(to_json(&json.change), change, "{context}");
        assert!(failed > 0 || json.verdict.contains(beginning), "{context}");
        assert!(rows.iter().all(|row| !row.cells.concat().contains("+0%")), "{context}");
    }
}
