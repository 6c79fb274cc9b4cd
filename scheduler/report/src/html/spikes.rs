//! Finds the few values of a chart that are so high that they would flatten all others.

/// At most a tenth of the values are spikes, and at most this many. More are a part of the curve.
const MAX_SPIKES: usize = 5;
/// Nothing is clipped unless the highest value is this many times as high as all that are no spikes.
const SPIKE_FACTOR: f64 = 3.0;
/// Spikes are cut off at this multiple of the highest other value.
const CUTOFF_FACTOR: f64 = 1.5;
/// The labels of two spikes are at least this share of the chart's width apart.
const LABEL_WIDTH_SHARE: f64 = 0.15;

/// The highest value that is drawn to scale. `values`: one for each interval, or 0 if it has none.
pub fn highest_to_scale(values: &[f64]) -> f64 {
    let mut descending = values.to_vec();
    descending.retain(|value| *value > 0.0);
    descending.sort_by(|one, other| other.total_cmp(one));
    let highest = descending.first().copied().unwrap_or(0.0);
    let most_spikes = descending.len().div_ceil(10).min(MAX_SPIKES);
    match descending.get(most_spikes) {
        Some(usual) if highest > SPIKE_FACTOR * usual => CUTOFF_FACTOR * usual,
        _ => highest,
    }
}

/// The indexes and values to label among those above the `cutoff`. Of neighbours, only the highest gets a label.
pub fn spikes(values: &[f64], cutoff: f64) -> Vec<(usize, f64)> {
    let mut clipped: Vec<_> = values
        .iter()
        .copied()
        .enumerate()
        .filter(|(_index, value)| *value > cutoff)
        .collect();
    clipped.sort_by(|(_, one), (_, other)| other.total_cmp(one));
    let label_width = ((LABEL_WIDTH_SHARE * values.len() as f64) as usize).max(1);
    let mut labelled: Vec<(usize, f64)> = Vec::new();
    for (index, value) in clipped {
        if labelled
            .iter()
            .all(|(other, _)| other.abs_diff(index) > label_width)
        {
            labelled.push((index, value));
        }
    }
    labelled
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_few_far_higher_values_are_clipped() {
        // The first of 30 values. The others are 10.
        for (first, cutoff, labelled) in [
            (&[25.0][..], 25.0, &[][..]),
            (&[0.0, 900.0, 5000.0], 15.0, &[(2, 5000.0)]),
            (&[900.0, 0.0, 0.0, 0.0, 0.0, 0.0, 800.0], 15.0, &[(0, 900.0), (6, 800.0)]),
            (&[900.0; 6], 900.0, &[]),
        ] {
            let mut values = first.to_vec();
            values.resize(30, 10.0);
            assert_eq!(highest_to_scale(&values), cutoff, "{first:?}");
            assert_eq!(spikes(&values, cutoff), labelled, "{first:?}");
        }
        assert_eq!(highest_to_scale(&[0.0, 7.0]), 7.0);
    }
}
