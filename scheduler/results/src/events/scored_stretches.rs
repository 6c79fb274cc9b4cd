//! Finds the times in which unusually many requests were bad.
//!
//! An interval's *score* is its number of bad requests, less the number that would still be normal. A *stretch* is a
//! run of intervals with the highest sum of scores. So it bridges a good second, and needs much evidence if there are
//! few requests.

use std::ops::Range;

/// All stretches within a range that reach `least_score`, in the order of time.
pub fn stretches(scores: &[f64], within: Range<usize>, least_score: f64) -> Vec<Range<usize>> {
    let (best, score) = best_stretch(scores, within.clone());
    if score < least_score {
        return Vec::new();
    }
    let mut all = stretches(scores, within.start..best.start, least_score);
    all.push(best.clone());
    all.extend(stretches(scores, best.end..within.end, least_score));
    all
}

/// The stretch with the highest score, and that score. It is empty if no score is positive.
pub fn best_stretch(scores: &[f64], within: Range<usize>) -> (Range<usize>, f64) {
    let mut best = within.start..within.start;
    let mut best_sum = 0.0;
    let mut start = within.start;
    let mut sum = 0.0;
    for index in within {
        if sum <= 0.0 {
            start = index;
            sum = 0.0;
        }
        sum += scores[index];
        if sum > best_sum {
            best = start..index + 1;
            best_sum = sum;
        }
    }
    (best, best_sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stretch_bridges_only_what_it_outweighs() {
        for (scores, expected) in [
            (&[][..], &[][..]),
            (&[3.0, -1.0, 1.0], &[]),
            (&[0.0, 3.0, -1.0, 3.0, 0.0], &[(1, 4)]),
            (&[5.0, -9.0, 2.0, 4.0, -9.0, 4.0], &[(0, 1), (2, 4), (5, 6)]),
        ] {
            let found = stretches(scores, 0..scores.len(), 4.0);
            let ends: Vec<_> = found
                .iter()
                .map(|stretch| (stretch.start, stretch.end))
                .collect();
            assert_eq!(ends, expected, "{scores:?}");
        }
    }
}
