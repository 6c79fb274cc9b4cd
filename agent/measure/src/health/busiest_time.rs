//! Finds the seconds in which a runner used the most CPU time. An average would hide them if the load varies.

use std::collections::VecDeque;
use std::time::Duration;

use protocol::CpuUse;

pub struct BusiestTime {
    window: Duration,
    /// The readings of the last `window`: how long each took, and its share of the CPUs.
    recent: VecDeque<(Duration, f64)>,
    /// How long all readings before those took.
    before_recent: Duration,
    /// Until the load has lasted for a whole window, this is its average.
    pub highest: Option<CpuUse>,
    /// How long after the first reading's beginning that window began.
    pub highest_from: Duration,
}

impl BusiestTime {
    pub fn new(window: Duration) -> Self {
        Self {
            window,
            recent: VecDeque::new(),
            before_recent: Duration::ZERO,
            highest: None,
            highest_from: Duration::ZERO,
        }
    }

    pub fn add(&mut self, duration: Duration, used: CpuUse) {
        let had_whole_window = self.duration() >= self.window;
        self.recent.push_back((duration, used.share));
        while let Some(&(oldest, _share)) = self.recent.front()
            && self.duration() - oldest >= self.window
        {
            self.recent.pop_front();
            self.before_recent += oldest;
        }
        let share = self.average();
        if !had_whole_window || self.highest.is_none_or(|highest| share > highest.share) {
            self.highest = Some(CpuUse { share, ..used });
            self.highest_from = self.before_recent;
        }
    }

    fn duration(&self) -> Duration {
        self.recent.iter().map(|(duration, _share)| duration).sum()
    }

    /// In whole thousandths.
    fn average(&self) -> f64 {
        let mut weighted_sum = 0.0;
        for (duration, share) in &self.recent {
            weighted_sum += duration.as_secs_f64() * share;
        }
        // A container can exceed its limit for a moment.
        let average = (weighted_sum / self.duration().as_secs_f64()).min(1.0);
        (1000.0 * average).round() / 1000.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_busiest_ten_seconds_count() {
        // Each part has a number of readings, their length in seconds, and their share.
        for (case, parts, expected) in [
            ("no reading", &[][..], None),
            ("a short test", &[(1, 1, 0.9), (3, 1, 0.1)], Some(0.3)),
            ("a busy first second", &[(1, 1, 1.0), (30, 1, 0.0)], Some(0.1)),
            ("a peak", &[(60, 1, 0.1), (10, 1, 0.8), (200, 1, 0.1)], Some(0.8)),
            ("a short peak", &[(20, 1, 0.0), (5, 1, 0.8), (20, 1, 0.0)], Some(0.4)),
            ("a late reading", &[(10, 1, 0.0), (1, 5, 1.0)], Some(0.5)),
            ("over the limit", &[(1, 1, 1.04)], Some(1.0)),
        ] {
            let mut busiest = BusiestTime::new(Duration::from_secs(10));
            for &(readings, seconds, share) in parts {
                let used = CpuUse { share, cpus: 2.0, is_limit: true };
                for _ in 0..readings {
                    busiest.add(Duration::from_secs(seconds), used);
                }
            }
            assert_eq!(busiest.highest.map(|used| used.share), expected, "{case}");
        }
    }

    #[test]
    fn a_short_window_finds_a_spike_and_its_time() {
        let mut busiest = BusiestTime::new(Duration::from_secs(3));
        for second in 0..100 {
            let share = if (50..54).contains(&second) { 1.0 } else { 0.1 };
            busiest.add(Duration::from_secs(1), CpuUse { share, cpus: 1.0, is_limit: true });
        }
        assert_eq!((busiest.highest.unwrap().share, busiest.highest_from.as_secs()), (1.0, 50));
    }
}
