//! Steps for tests.

use crate::{Step, StepDoubt, StepRequests};

/// Steps of 10 s from a text such as `✓10 ✗20→30 ?30 !40 50`. `?` has stalled, `!` has failed requests, and a step
/// without a mark has too few samples. The loads are rates, and VUs stand before a plus: `2+` or `2+10`.
pub fn steps(text: &str) -> Vec<Step> {
    let mut steps = Vec::new();
    for (word, from) in text.split(' ').zip((0..).step_by(10)) {
        let load = word.trim_start_matches(['✓', '✗', '?', '!']);
        let (vus, rate) = load.split_once('+').unwrap_or(("", load));
        let step = Step {
            from,
            to: from + 10,
            vus: ends(vus),
            rate: ends(rate),
            ..Step::default()
        };
        let names = vec!["a med<50".to_owned()];
        steps.push(match word.chars().next() {
            Some('✓') => Step { holds: Some(true), held: names, ..step },
            Some('✗') => Step { holds: Some(false), missed: names, ..step },
            Some('!') => Step { doubt: Some(StepDoubt::Failures), requests: 9, failed: 9, ..step },
            Some('?') => Step { doubt: Some(StepDoubt::Stall), ..step },
            _ => Step { doubt: Some(StepDoubt::FewSamples), ..step },
        });
    }
    steps
}

/// A row such as `cart 30 - 900/20/3` has a name, and for each step its median, its requests (or else 50) and its
/// failures.
pub fn steps_with_requests(marks: &str, rows: &[&str]) -> Vec<Step> {
    let mut steps = steps(marks);
    for (name, cells) in rows.iter().filter_map(|row| row.split_once(' ')) {
        for (step, cell) in steps.iter_mut().zip(cells.split(' ')) {
            let mut numbers = cell.split('/').flat_map(str::parse::<u64>);
            if let Some(median) = numbers.next() {
                let requests = numbers.next().unwrap_or(50);
                let failed = numbers.next().unwrap_or(0);
                let measured = StepRequests { requests, failed, median: median as f64 };
                step.by_request.insert(name.to_owned(), measured);
            }
        }
    }
    steps
}

fn ends(load: &str) -> Option<[f64; 2]> {
    let (first, last) = load.split_once('→').unwrap_or((load, load));
    Some([first.parse().ok()?, last.parse().ok()?])
}
