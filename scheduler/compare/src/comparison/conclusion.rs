//! Answers "did my change help?".

use record::Meaning;
use record::summary_file::OverallChange;
use results::{Conclusion, Difference, Reservation};

/// None without rows. `rows`: the largest change first.
pub fn conclude(
    rows: &[Difference],
    mut reservations: Vec<Reservation>,
    is_of_totals: bool,
) -> Option<Conclusion> {
    let first = rows.first()?;
    let largest = |meaning| rows.iter().find(|row| row.meaning == meaning).cloned();
    let loss = largest(Meaning::Worse);
    let gain = largest(Meaning::Better);

    let has_fewer_failures = rows
        .iter()
        .any(|row| row.meaning == Meaning::Better && row.is_about_failures);
    reservations.retain(|reservation| match reservation {
        Reservation::UnseenFailures => gain.is_some() && !has_fewer_failures,
        Reservation::Outages { .. } => loss.is_none() && gain.is_none(),
        Reservation::Hung(_) => loss.is_none(),
        _ => true,
    });
    let is_withheld = loss.is_none()
        && reservations.iter().any(|reservation| match reservation {
            Reservation::OtherLoad | Reservation::UnseenFailures => true,
            Reservation::Incomplete { are_unlike, .. } => *are_unlike,
            Reservation::CutShort { is_sooner, .. } => *is_sooner && gain.is_some(),
            _ => false,
        });
    let change = match (&loss, &gain) {
        (Some(_), Some(_)) => OverallChange::Mixed,
        (Some(_), None) => OverallChange::Worse,
        (None, Some(_)) if !is_withheld => OverallChange::Better,
        (None, _) => OverallChange::Same,
    };
    let earlier_runs = first.before.all.len();
    Some(Conclusion {
        change,
        is_withheld,
        loss,
        gain,
        reservations,
        is_of_totals,
        earlier_runs,
    })
}
