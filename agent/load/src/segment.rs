//! How k6 divides a load between execution segments. It deals out whole VUs first, and then the iterations in the
//! proportion of those VUs. So 30% of four VUs is a quarter of the load.

/// Positions that are this close differ only by a rounding error.
const ROUNDING_ERROR: f64 = 1e-9;

/// The segment that the user set, among those that share the rest of the load.
#[derive(Debug, Clone)]
pub(crate) struct Segment {
    /// The lengths of all segments, which add up to 1.
    lengths: Vec<f64>,
    /// The position of the user's segment.
    own: usize,
}

impl Segment {
    /// Reads k6's options as it writes them, such as `1/4:1/2` and `0,1/4,1/2,1`.
    pub fn parse(segment: &str, sequence: Option<&str>) -> Option<Self> {
        let (from, to) = segment.split_once(':')?;
        let from = fraction(from)?;
        let mut boundaries = vec![0.0, from, fraction(to)?, 1.0];
        boundaries.extend(sequence.unwrap_or_default().split(',').filter_map(fraction));
        boundaries.sort_by(f64::total_cmp);
        boundaries.dedup();
        let lengths: Vec<_> = boundaries
            .array_windows()
            .map(|[start, end]| end - start)
            .collect();
        let own = boundaries.iter().position(|boundary| *boundary == from)?;
        (own < lengths.len()).then_some(Self { lengths, own })
    }

    /// 0.25 for `1/4:1/2`.
    pub fn length(&self) -> f64 {
        self.lengths[self.own]
    }

    /// How many of a scenario's VUs it gets.
    pub fn own_vus(&self, all_vus: u64) -> u64 {
        deal(all_vus, &self.lengths)[self.own]
    }

    /// How many of a scenario's iterations it gets.
    pub fn own_iterations(&self, all_iterations: u64, all_vus: u64) -> u64 {
        let vus = deal(all_vus, &self.lengths);
        let shares: Vec<_> = vus.iter().map(|vus| *vus as f64 / all_vus as f64).collect();
        // In each full round, each VU gets one iteration.
        let full_rounds = all_iterations / all_vus;
        full_rounds * vus[self.own] + deal(all_iterations % all_vus, &shares)[self.own]
    }
}

/// Deals out items one by one. Each goes to the largest share that is not ahead yet, or to the first of equal ones.
fn deal(items: u64, shares: &[f64]) -> Vec<u64> {
    let mut largest_first: Vec<_> = (0..shares.len()).collect();
    largest_first.sort_by_key(|position| -(shares[*position] / ROUNDING_ERROR).round() as i64);
    let mut counts = vec![0; shares.len()];
    for dealt in 0..items {
        for position in &largest_first {
            let fair_count = dealt as f64 * shares[*position];
            if counts[*position] as f64 <= fair_count + ROUNDING_ERROR {
                counts[*position] += 1;
                break;
            }
        }
    }
    counts
}

/// Reads `1/4` or `1`.
fn fraction(text: &str) -> Option<f64> {
    let (numerator, denominator) = text.split_once('/').unwrap_or((text, "1"));
    let dividend: f64 = numerator.parse().ok()?;
    let divisor: f64 = denominator.parse().ok()?;
    Some(dividend / divisor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_gets_what_k6_gives_it() {
        // The last two columns are what k6 prints for `--vus` and `--iterations`.
        for (segment, sequence, all_vus, all_iterations, vus, iterations) in [
            ("0:1", None, 4, 10, 4, 10),
            ("0:3/10", None, 4, 60, 1, 15),
            ("0:3/10", None, 4, 10, 1, 3),
            ("0:1/2", None, 5, 12, 3, 7),
            ("1/2:1", None, 5, 12, 2, 5),
            ("1/4:1/2", None, 1, 5, 0, 0),
            ("2/3:1", None, 4, 9, 1, 2),
            ("2/3:1", Some("0,1/3,2/3,1"), 2, 9, 0, 0),
            ("1/3:2/3", Some("0,1/3,2/3,1"), 7, 25, 2, 7),
        ] {
            let parsed = Segment::parse(segment, sequence).unwrap();
            let own = (parsed.own_vus(all_vus), parsed.own_iterations(all_iterations, all_vus));
            assert_eq!(own, (vus, iterations), "{segment} of {all_vus} VUs");
        }
    }
}
