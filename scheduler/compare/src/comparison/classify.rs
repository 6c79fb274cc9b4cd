//! Makes a row of a compared value.

use protocol::clean::clean_text;
use results::{Difference, GateExcuse, MIN_DIVISOR, Quantity};

use super::compared_value::ComparedValue;
use super::gate_rule::Gate;
use crate::values::same_times::is_time_of_iterations;
use crate::values::{Role, TimeKind, Value};

pub fn classify(value: &ComparedValue, gate: Option<Gate>) -> Difference {
    let Value { ref name, number: now, quantity, is_watched, .. } = value.now;
    let before = &value.before;
    let excuse = gate.and_then(|gate| gate.excuse(value));
    Difference {
        metric: clean_text(&name.metric),
        statistic: clean_text(&name.statistic),
        now,
        before: before.clone(),
        latest: None,
        change: (now - before.median) / before.median.max(MIN_DIVISOR),
        points: quantity.attempts().map(|_| 100.0 * (now - before.median)),
        is_outside: before.all.len() > 1 && now != before.nearest(now),
        fails: gate.is_some_and(|gate| gate.fails(value)),
        is_within_noise: matches!(excuse, Some(GateExcuse::Chance | GateExcuse::OneSample)),
        excuse,
        meaning: value.meaning(),
        request: name.request.clone(),
        topic: name.topic,
        quantity,
        is_watched,
        is_about_failures: value.now.role == Role::Failures,
        origin: record::Origin::default(),
        is_part: value.now.time_kind == TimeKind::Part,
        is_leading_part: false,
        is_repeated: false,
        follows_gain: false,
    }
}

/// Marks the part that a failed gate names beside a total: the one that fails by most. If only a total time fails, it is
/// the one that most clearly rose by more than the allowed change. `rows`: one for each of the `values`.
pub fn mark_leading_part(
    rows: &mut [Difference],
    values: &[ComparedValue],
    allowed_change: Option<f64>,
) {
    let has_failed_time = rows
        .iter()
        .any(|row| row.fails && row.quantity == Quantity::Time);
    let candidates = rows.iter_mut().zip(values).filter_map(|(row, value)| {
        let part = value
            .part
            .filter(|_| has_failed_time && !row.is_repeated && value.excuse.is_none())?;
        let group = (row.fails, !is_time_of_iterations(&row.metric));
        let rank = (group, if row.fails { row.factor() } else { part.times_chance });
        (row.change > allowed_change?).then_some((row, rank))
    });
    let leading = candidates
        .max_by(|(_, one), (_, other)| one.0.cmp(&other.0).then(one.1.total_cmp(&other.1)));
    if let Some((row, _rank)) = leading {
        row.is_leading_part = true;
    }
}

#[cfg(test)]
pub mod tests {
    use record::Meaning;
    use results::Quantity::{self, FailedShare, Other, PassedShare, Throughput, Time};

    use super::*;
    use crate::margin::Margin;

    pub fn difference(quantity: Quantity, now: f64, before: &[f64], limit: f64) -> Difference {
        let value = |number: &f64| Value {
            is_watched: quantity != Other,
            role: if quantity == Other { Role::Shown } else { Role::Time },
            margin: Some(if quantity == Time {
                Margin::for_time(1.3)
            } else {
                Margin::new(1.1)
            }),
            ..Value::new("a", "b", quantity, *number)
        };
        let earlier: Vec<_> = before.iter().map(value).collect();
        let compared = ComparedValue::new(&value(&now), &earlier.iter().collect::<Vec<_>>(), None);
        classify(&compared.unwrap(), Some(Gate::exactly(limit)))
    }

    #[test]
    fn a_value_fails_if_it_is_worse_and_lost_more_than_is_allowed() {
        let failed = FailedShare { attempts: 2000.0 };
        let passed = PassedShare { attempts: 2000.0 };
        let noisy = [104.0, 121.0, 96.0, 108.0, 100.0, 120.0, 85.0, 103.0, 97.0, 94.0];
        for (quantity, now, before, limit, expected) in [
            (Time, 131.0, &[100.0][..], 0.1, "red"),
            (Time, 131.0, &[100.0], 0.5, "green"),
            (Time, 125.0, &[100.0], 0.1, "amber"),
            (Time, 115.0, &[99.0, 100.0, 102.0], 0.1, "red"),
            (Time, 105.0, &[100.0], 0.1, "green"),
            (Time, 50.0, &[100.0], 0.1, "green"),
            (Time, 115.0, &[120.0, 100.0, 90.0], 0.1, "amber"),
            (Time, 131.0, &[120.0, 100.0, 90.0], 0.1, "amber"),
            // The worst earlier run would fail these by itself.
            (Time, 157.0, &[120.0, 100.0, 90.0], 0.1, "red"),
            (Throughput, 80.0, &[120.0, 100.0, 90.0], 0.1, "red"),
            (passed, 0.0, &[1.0, 0.55], 0.25, "red"),
            (passed, 0.52, &[1.0, 0.55], 0.25, "amber"),
            (Time, 141.0, &[140.0, 100.0, 90.0], 0.1, "red"),
            (Time, 122.0, &noisy, 0.1, "amber"),
            (Time, 165.0, &noisy, 0.1, "red"),
            // One bad run excuses nothing, and one good run demands nothing.
            (Time, 650.0, &[150.0, 800.0, 150.0, 150.0], 0.5, "red"),
            (Time, 900.0, &[150.0, 800.0, 150.0], 0.5, "red"),
            (Time, 200.0, &[150.0, 800.0, 150.0], 0.5, "green"),
            (Time, 650.0, &[150.0, 640.0, 660.0], 0.5, "green"),
            (Other, 200.0, &[100.0], 0.1, "green"),
            (Throughput, 50.0, &[100.0], 0.1, "red"),
            (Throughput, 200.0, &[100.0], 0.1, "green"),
            (Throughput, 85.0, &[120.0, 100.0, 90.0], 0.1, "amber"),
            (failed, 0.0005, &[0.0], 0.1, "green"),
            (failed, 0.005, &[0.0], 0.1, "red"),
            // 4 and 5 failures after none in one run, and 3 and 4 after none in three.
            (failed, 0.002, &[0.0], 0.1, "green"),
            (failed, 0.0025, &[0.0], 0.1, "red"),
            (failed, 0.0015, &[0.0; 3], 0.1, "green"),
            (failed, 0.002, &[0.0; 3], 0.1, "red"),
            (failed, 0.002, &[0.0, 0.0, 0.001], 0.1, "green"),
            (failed, 0.005, &[0.0, 0.0, 0.04], 0.1, "red"),
            // 2 and 4 of only 50 after none, and 4 after 1.
            (PassedShare { attempts: 50.0 }, 0.96, &[1.0], 0.1, "green"),
            (PassedShare { attempts: 50.0 }, 0.92, &[1.0], 0.1, "red"),
            (PassedShare { attempts: 50.0 }, 0.92, &[0.98], 0.1, "green"),
            // 18, 30 and 80 failures after 14, 17 and 15.
            (passed, 0.991, &[0.993, 0.9915, 0.9925], 0.1, "green"),
            (passed, 0.985, &[0.993, 0.9915, 0.9925], 0.1, "green"),
            (passed, 0.96, &[0.993, 0.9915, 0.9925], 0.1, "red"),
            (failed, 0.085, &[0.01, 0.04, 0.08], 0.1, "amber"),
            (passed, 0.9995, &[1.0], 0.1, "green"),
            (passed, 0.995, &[1.0], 0.1, "red"),
            (passed, 0.79, &[0.8], 0.1, "green"),
            (PassedShare { attempts: 20_000.0 }, 0.77, &[0.8], 0.1, "red"),
            (passed, 1.0, &[0.8], 0.1, "green"),
        ] {
            let found = difference(quantity, now, before, limit);
            let expected = (expected == "red", expected == "amber");
            assert_eq!((found.fails, found.is_within_noise), expected, "{found:?}");
        }
    }

    #[test]
    fn a_large_change_stands_out_in_either_direction() {
        let failed = FailedShare { attempts: 1000.0 };
        for (quantity, now, before, meaning) in [
            (failed, 0.004, &[0.118][..], Meaning::Better),
            (failed, 0.0, &[0.002], Meaning::Usual),
            (Time, 76.0, &[100.0], Meaning::Better),
            (Time, 78.0, &[100.0], Meaning::Usual),
            (Time, 131.0, &[100.0], Meaning::Worse),
            (Time, 1.4, &[0.7], Meaning::Usual),
            (Time, 140.0, &[100.0, 110.0], Meaning::Usual),
            (Time, 400.0, &[100.0, 300.0], Meaning::Worse),
            // Three runs show the noise.
            (Time, 107.0, &[100.0; 3], Meaning::Usual),
            (Time, 114.0, &[99.0, 100.0, 102.0], Meaning::Worse),
            (Time, 114.0, &[99.0, 100.0, 112.0], Meaning::Usual),
            (Time, 135.0, &[90.0, 100.0, 110.0], Meaning::Usual),
            (Time, 600.0, &[150.0, 800.0, 150.0], Meaning::Worse),
            (Other, 70.0, &[100.0], Meaning::Different),
        ] {
            assert_eq!(
                difference(quantity, now, before, 99.0).meaning,
                meaning,
                "{now} {before:?}"
            );
        }
    }

    #[test]
    fn a_share_changes_by_points_from_the_median_of_the_earlier_runs() {
        let found = difference(PassedShare { attempts: 4.0 }, 0.25, &[1.0, 0.5, 0.75], 0.1);
        assert_eq!(found.points, Some(-50.0));
        let before = found.before;
        assert_eq!([before.lowest, before.median, before.highest], [0.5, 0.75, 1.0]);
    }
}
