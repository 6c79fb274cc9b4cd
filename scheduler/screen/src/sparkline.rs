//! A chart in one line, with a character for each value.

use crate::{Line, Tone};

/// There is no full block, so that the charts of neighbouring lines never touch.
const BARS: [&str; 7] = ["▁", "▂", "▃", "▄", "▅", "▆", "▇"];
/// A value is a spike if it is this many times as high as all but the highest fifth.
const SPIKE_FACTOR: f64 = 3.0;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Point {
    Value(f64),
    /// There was nothing to measure: `·`.
    Nothing,
    /// A space.
    Unknown,
}

pub struct Sparkline {
    pub line: Line,
    /// The value of the highest bar.
    pub top: f64,
    /// The highest of the values that are drawn as `↑`, because they would flatten all others.
    pub spike: Option<f64>,
}

impl Sparkline {
    /// With all values in proportion.
    pub fn new(points: &[Point]) -> Self {
        Self::up_to(f64::INFINITY, points)
    }

    pub fn with_clipped_spikes(points: &[Point]) -> Self {
        let mut sorted: Vec<_> = values(points).collect();
        sorted.sort_by(f64::total_cmp);
        match sorted.get(sorted.len() * 4 / 5) {
            Some(&usual) if usual > 0.0 => Self::up_to(SPIKE_FACTOR * usual, points),
            _ => Self::new(points),
        }
    }

    fn up_to(limit: f64, points: &[Point]) -> Self {
        let drawn = values(points).filter(|value| *value <= limit);
        let top = drawn.fold(0.0, f64::max);
        let spikes = values(points).filter(|value| *value > limit);
        let mut line = Line::default();
        for point in points {
            line = match *point {
                Point::Value(value) if value > limit => line.and(Tone::Warning, "↑"),
                Point::Value(value) => line.and(Tone::Chart, bar(value, top)),
                Point::Nothing => line.and(Tone::Faint, "·"),
                Point::Unknown => line.and(Tone::Plain, " "),
            };
        }
        Self { line, top, spike: spikes.reduce(f64::max) }
    }
}

fn values(points: &[Point]) -> impl Iterator<Item = f64> {
    points.iter().filter_map(|point| match point {
        Point::Value(value) => Some(*value),
        Point::Nothing | Point::Unknown => None,
    })
}

fn bar(value: f64, top: f64) -> &'static str {
    let share = if top > 0.0 { value / top } else { 0.0 };
    BARS[(share * (BARS.len() - 1) as f64).round() as usize]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spike_does_not_flatten_the_rest() {
        let mut points = Vec::from([1.0, 2.0, 4.0, 8.0, 8.0, 900.0].map(Point::Value));
        points.extend([Point::Nothing, Point::Unknown, Point::Value(0.0)]);
        let clipped = Sparkline::with_clipped_spikes(&points);
        assert_eq!(clipped.line.to_string(), "▂▃▄▇▇↑· ▁");
        assert_eq!((clipped.top, clipped.spike), (8.0, Some(900.0)));
        assert_eq!(Sparkline::new(&points).line.to_string(), "▁▁▁▁▁▇· ▁");
    }
}
