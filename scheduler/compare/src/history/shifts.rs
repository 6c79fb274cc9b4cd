//! Finds the builds in which a value began to differ, by the comparison's own arithmetic.
//!
//! A value's runs are read from the oldest on, and each is compared with the first runs since the last shift. So later
//! runs cannot take a shift back, and a value that creeps is noticed once it is far enough from where it began.

use std::collections::BTreeMap;

use record::Meaning;
use results::median;

use crate::comparison::chance::{AllParts, PartNoise};
use crate::comparison::compared_value::ComparedValue;
use crate::margin::{MIN_FACTOR, Margin, PERCENTILE_FACTOR};
use crate::values::{Role, TimeKind, Value};

/// A shift lasts if this many runs in a row show it.
pub const LASTING_RUNS: usize = 3;
/// The first run of a test may have met a cold target, so it is not enough to show a gain.
const MIN_RUNS_BEFORE_GAIN: usize = 2;
const MAX_RUNS_BEFORE: usize = 10;
/// How many runs it takes to show a lasting shift in either direction.
pub const SHORTEST_LASTING_HISTORY: usize = MIN_RUNS_BEFORE_GAIN + LASTING_RUNS;

#[derive(Debug, Clone)]
pub struct Shift {
    /// As the first run that shows the shift has it.
    pub value: Value,
    /// The position of that run's build.
    pub build: usize,
    /// That of the last run before it.
    pub previous_build: usize,
    /// The middle number of the last runs before it. If the value has crept up to it, that of the first.
    pub before: f64,
    /// The middle number of its first runs, or that of the first until it has lasted. If the value has crept on since, the
    /// latest number.
    pub after: f64,
    /// The runs that people are shown: the two around its start, unless one is far from `before` or `after`. The nearest
    /// run with that number then takes its place.
    pub from: Reading,
    pub to: Reading,
    pub is_loss: bool,
    /// False if the latest runs show it, but are too few.
    pub has_lasted: bool,
}

/// A value's number in one build.
#[derive(Debug, Clone, Copy)]
pub struct Reading {
    /// The position of the build.
    pub build: usize,
    pub number: f64,
}

impl Reading {
    fn new((build, value): &(usize, Value)) -> Self {
        Self { build: *build, number: value.number }
    }
}

impl Shift {
    fn replace_odd_readings(&mut self, runs: &Series) {
        let way = f64::min((self.after - self.before).abs(), (self.to.number - self.before).abs());
        let is_odd = |reading: Reading, usual: f64| (reading.number - usual).abs() > way / 3.0;
        let (earlier, later) =
            runs.split_at(runs.partition_point(|(build, _value)| *build < self.build));
        if is_odd(self.from, self.before) {
            let usual = earlier
                .iter()
                .rfind(|(_build, value)| value.number == self.before);
            self.from = usual.map_or(self.from, Reading::new);
        }
        if is_odd(self.to, self.after) {
            let usual = later
                .iter()
                .find(|(_build, value)| value.number == self.after);
            self.to = usual.map_or(self.to, Reading::new);
        }
    }

    /// Whether it is a gain that began together with more failures, which are quick.
    pub(super) fn is_flattered(&self, all: &[Self]) -> bool {
        let is_breakage = |other: &Self| {
            other.build == self.build && other.is_loss && other.value.role == Role::Failures
        };
        !self.is_loss && all.iter().any(is_breakage)
    }

    /// Whether a `later` shift of the same value has brought it back for good.
    pub(super) fn is_undone_by(&self, later: &Self) -> bool {
        let is_still_worse = self.value.quantity.is_loss(self.before, later.after)
            && are_apart(&self.value, [self.before, later.after], MIN_FACTOR);
        later.has_lasted && !is_still_worse
    }

    /// As a factor of at least 1.
    pub(super) fn size(&self) -> f64 {
        let [before, after] =
            [self.before, self.after].map(|number| self.value.quantity.judged_part(number));
        before.max(after) / before.min(after).max(f64::EPSILON)
    }
}

/// One value in the runs of one plan, oldest first, each with the position of its build.
pub type Series = Vec<(usize, Value)>;

/// `all`: each value of one plan.
pub fn shifts(all: &[Series]) -> Vec<Shift> {
    // Most values ask about the same builds.
    let mut known = BTreeMap::new();
    let mut parts_in = |first: usize, last: usize| {
        *known
            .entry((first, last))
            .or_insert_with(|| all_parts(all, first, last))
    };
    all.iter()
        .flat_map(|runs| shifts_of_value(runs, &mut parts_in))
        .collect()
}

/// What the parts say together in the builds from `first` to `last`.
fn all_parts(all: &[Series], first: usize, last: usize) -> AllParts {
    let noise = |runs: &Series| {
        let within = runs
            .iter()
            .filter(|(build, _value)| (first..=last).contains(build));
        let values: Vec<_> = within.map(|(_build, value)| value).collect();
        PartNoise::new(values.last()?, &values)
    };
    AllParts::new(&all.iter().filter_map(noise).collect::<Vec<_>>())
}

fn shifts_of_value(
    runs: &Series,
    parts_in: &mut impl FnMut(usize, usize) -> AllParts,
) -> Vec<Shift> {
    let mut shifts: Vec<Shift> = Vec::new();
    let mut level_start = 0;
    let mut position = 1;
    let mut is_creeping = false;
    while position < runs.len() {
        let level = runs[level_start..position]
            .iter()
            .map(|(_build, value)| value);
        let so_far = &runs[level_start..runs.len().min(position + LASTING_RUNS)];
        let before: Vec<_> = level.clone().take(usual_runs(so_far)).collect();
        let after: Vec<_> = runs[position..]
            .iter()
            .take(LASTING_RUNS)
            .map(|(_build, value)| value)
            .collect();
        let is_part = after[0].time_kind == TimeKind::Part;
        let parts =
            is_part.then(|| parts_in(runs[level_start].0, runs[level_start + before.len() - 1].0));
        let is_telling = |meaning: &Meaning| {
            before.len() >= MIN_RUNS_BEFORE_GAIN
                || (*meaning == Meaning::Worse && is_loss_of_its_own(after[0], shifts.last()))
        };
        let Some(meaning) = shared_meaning(&before, &after, parts).filter(is_telling) else {
            position += 1;
            continue;
        };
        let numbers: Vec<_> = level.map(|value| value.number).collect();
        let is_rise = after[0].number > median(&numbers[..before.len()]);
        let numbers_after: Vec<_> = after.iter().map(|value| value.number).collect();
        let has_lasted = after.len() == LASTING_RUNS;
        let first_after = if has_lasted {
            middle_number(&numbers_after, is_rise)
        } else {
            after[0].number
        };
        let is_loss = meaning == Meaning::Worse;
        let has_crept = has_crept_to(&numbers, after[0].number);
        let start = if has_crept {
            numbers[0]
        } else {
            middle_number(&numbers[numbers.len().saturating_sub(MAX_RUNS_BEFORE)..], is_rise)
        };
        if let ([only], Some(last)) = (&numbers[..], shifts.last_mut()) {
            // The runs after its first belong to this shift.
            last.after = *only;
        }
        match shifts.last_mut() {
            Some(last) if has_crept && last.is_loss == is_loss => last.after = first_after,
            _ => shifts.push(Shift {
                value: after[0].clone(),
                build: runs[position].0,
                previous_build: runs[position - 1].0,
                before: start,
                after: first_after,
                from: Reading::new(&runs[position - 1]),
                to: Reading::new(&runs[position]),
                is_loss,
                has_lasted,
            }),
        }
        is_creeping = has_crept;
        level_start = position;
        position += 1;
    }
    if is_creeping && let (Some(last), Some((_build, latest))) = (shifts.last_mut(), runs.last()) {
        let has_gone_on = (latest.number > last.after) == (last.after > last.before);
        if has_gone_on {
            last.after = latest.number;
        }
    }
    for shift in &mut shifts {
        shift.replace_odd_readings(runs);
    }
    shifts
}

/// For a loss against a single run. If that run began the `last` shift, this one may only show how far that has gone.
fn is_loss_of_its_own(now: &Value, last: Option<&Shift>) -> bool {
    last.is_none_or(|last| {
        last.is_loss && are_apart(now, [last.value.number, now.number], PERCENTILE_FACTOR)
    })
}

fn are_apart(value: &Value, numbers: [f64; 2], factor: f64) -> bool {
    let [one, other] = numbers.map(|number| value.quantity.judged_part(number));
    Margin::new(factor).separates(one, other)
}

/// The median, but always a number that a run has had. Of two in the middle, it is the one further along the shift.
fn middle_number(numbers: &[f64], is_rise: bool) -> f64 {
    let mut sorted = numbers.to_vec();
    sorted.sort_by(f64::total_cmp);
    if !is_rise {
        sorted.reverse();
    }
    sorted[sorted.len() / 2]
}

/// How many of these runs, from the first on, say what was usual. A steady climb or fall is no usual variation.
fn usual_runs(runs: &[(usize, Value)]) -> usize {
    // Noise can swap two neighbours.
    let rises = || {
        runs.array_windows()
            .map(|[first, _, third]| third.1.number - first.1.number)
    };
    let is_steady = rises().all(|rise| rise > 0.0) || rises().all(|rise| rise < 0.0);
    if is_steady { LASTING_RUNS } else { MAX_RUNS_BEFORE }
}

/// Whether these numbers had already covered a third of the way to the `next` one. A step has its whole way at once.
fn has_crept_to(numbers: &[f64], next: f64) -> bool {
    // One odd night at either end is no creep.
    let ends = (numbers.len() / 2).clamp(1, LASTING_RUNS);
    let first = median(&numbers[..ends]);
    let last = median(&numbers[numbers.len() - ends..]);
    (last - first) / (next - first) > 1.0 / 3.0
}

/// None unless each of the values `after` is worse than those `before`, or each is better.
fn shared_meaning(before: &[&Value], after: &[&Value], parts: Option<AllParts>) -> Option<Meaning> {
    let mut meanings = after.iter().map(|now| meaning(now, before, parts));
    let first = meanings
        .next()
        .filter(|first| matches!(first, Meaning::Better | Meaning::Worse))?;
    meanings.all(|other| other == first).then_some(first)
}

fn meaning(now: &Value, before: &[&Value], parts: Option<AllParts>) -> Meaning {
    // The load that held moves by one step by chance.
    let lies_above = |one: &Value, other: &Value| {
        other
            .up_to
            .is_some_and(|high| one.number > MIN_FACTOR * high)
    };
    let is_within_a_step =
        |earlier: &&Value| !lies_above(now, earlier) && !lies_above(earlier, now);
    if now.name.metric == "held_load" && before.iter().any(is_within_a_step) {
        return Meaning::Usual;
    }
    let reach = parts.and_then(|parts| Some(parts.reach(PartNoise::new(now, before)?)));
    let Some(compared) = ComparedValue::new(now, before, reach) else {
        return Meaning::Usual;
    };
    // What was usual must have lasted too. Otherwise the return from two bad nights would be a shift.
    let differing = before
        .iter()
        .filter(|earlier| compared.exceeds(Margin::new(MIN_FACTOR), earlier.number));
    if differing.count() < LASTING_RUNS.min(before.len()) {
        return Meaning::Usual;
    }
    compared.meaning()
}

#[cfg(test)]
mod tests {
    use results::Quantity;

    use super::*;
    use crate::margin::MEDIAN_FACTOR;

    fn nights(medians: &[f64]) -> Vec<(usize, Value)> {
        let night = |median: &f64| Value {
            role: Role::Time,
            margin: Some(Margin::for_time(MEDIAN_FACTOR)),
            ..Value::new("wait", "med", Quantity::Time, *median)
        };
        medians.iter().map(night).enumerate().collect()
    }

    /// `3+` for a lasting rise from the fourth night on, and `3-?` for a fall that has not lasted yet.
    fn found(medians: &[f64]) -> String {
        let runs = nights(medians);
        let text = |shift: &Shift| {
            format!(
                "{}{}{}",
                shift.build,
                if shift.is_loss { "+" } else { "-" },
                if shift.has_lasted { "" } else { "?" }
            )
        };
        shifts(&[runs])
            .iter()
            .map(text)
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[test]
    fn a_shift_begins_with_the_first_of_three_runs_that_show_it() {
        for (nights, expected) in [
            ("", ""),
            ("100 300", "1+?"),
            ("100 300 300 300 300", "1+"),
            ("300 100", ""),
            ("300 100 100 100 100", ""),
            ("100 100 100 150 550", "3+? 4+?"),
            ("100 100 100 150 550 550 550", "3+ 4+"),
            ("100 100 100 150 180 180 180", "3+"),
            ("100 100 100 40 70 70 70", "3-"),
            ("100 103 98 101 104 97", ""),
            ("100 100 300 300 300", "2+"),
            ("100 100 100 300 100 100", ""),
            ("100 100 100 100 300 300 100", ""),
            ("100 300 300 100 100 100 100", ""),
            ("100 100 100 300", "3+?"),
            ("100 100 100 300 300", "3+?"),
            ("100 100 100 300 200 165 240 200", "3+"),
            ("100 170 100 200 200 200", "3+"),
            ("100 100 100 900 100 100 200 200 200", "6+"),
            ("100 100 100 200 200 200 100 100 100", "3+ 6-"),
            ("100 100 100 200 200 200 400", "3+ 6+?"),
            ("100 100 100 120 120 300 300 300", "3+ 5+"),
            ("100 100 100 300 300 150 150 150", "3+ 5-"),
            (
                "100 102 104 106 108 110 112 114 116 118 120 122 124 126 128 130 132 134 136",
                "8+",
            ),
        ] {
            let medians: Vec<f64> = nights
                .split_whitespace()
                .map(|word| word.parse().unwrap())
                .collect();
            assert_eq!(found(&medians), expected, "{nights}");
        }
    }

    #[test]
    fn a_shift_begins_at_the_value_of_the_runs_right_before_it() {
        let medians = [&[100.0, 110.0].repeat(5)[..], &[112.0; 10], &[200.0; 3]].concat();
        let [shift] = &shifts(&[nights(&medians)])[..] else { panic!() };
        assert_eq!((shift.before, shift.after), (112.0, 200.0));
    }

    #[test]
    fn a_shift_names_numbers_that_runs_have_had() {
        for (medians, expected) in [
            (&[100.0, 100.0, 100.0, 150.0, 550.0][..], &[(100.0, 150.0), (150.0, 550.0)][..]),
            (&[100.0, 100.0, 100.0, 550.0, 150.0], &[(100.0, 550.0)]),
            (&[100.0, 104.0, 200.0, 210.0], &[(104.0, 200.0)]),
            (&[104.0, 100.0, 50.0, 54.0], &[(100.0, 50.0)]),
        ] {
            let found: Vec<_> = shifts(&[nights(medians)])
                .iter()
                .map(|shift| (shift.before, shift.after))
                .collect();
            assert_eq!(found, expected, "{medians:?}");
        }
    }

    #[test]
    fn a_shift_shows_the_two_runs_around_its_start_unless_one_was_odd() {
        for (medians, expected) in [
            (&[190.0, 194.0, 188.0, 330.0, 304.0, 298.0][..], [2, 3]),
            (&[100.0, 100.0, 100.0, 900.0, 200.0, 190.0], [2, 4]),
            (&[100.0, 100.0, 100.0, 100.0, 20.0, 200.0, 200.0, 200.0], [3, 5]),
            (&[60.0, 70.0, 80.0, 90.0, 100.0, 110.0, 120.0, 130.0], [0, 7]),
        ] {
            let [shift] = &shifts(&[nights(medians)])[..] else {
                panic!("{medians:?}")
            };
            let shown = [shift.from, shift.to].map(|reading| (reading.build, reading.number));
            assert_eq!(shown, expected.map(|build| (build, medians[build])), "{medians:?}");
        }
    }

    #[test]
    fn a_creep_is_one_shift_from_its_first_to_its_latest_value() {
        for count in [8, 10, 12, 15, 36] {
            let medians: Vec<_> = (0..count)
                .map(|night| 60.0 + 70.0 * f64::from(night) / f64::from(count - 1))
                .collect();
            let found: Vec<_> = shifts(&[nights(&medians)])
                .iter()
                .map(|shift| (shift.before, shift.after))
                .collect();
            assert_eq!(found, [(60.0, 130.0)], "{count}");
        }
    }

    #[test]
    fn no_later_night_takes_a_lasting_shift_back() {
        let mut nights = vec![100.0, 100.0, 100.0, 300.0, 200.0, 165.0];
        for number in 0..50 {
            nights.push(f64::from(165 + number * 7919 % 400));
            assert_eq!(found(&nights).split(' ').next(), Some("3+"), "{nights:?}");
        }
    }
}
