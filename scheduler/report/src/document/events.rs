//! Chooses the events that a result lists.

use results::{MeasuredStage, Summary, TestEvent, Trouble};

use crate::document::requests_by_load::RequestsByLoad;
use crate::document::{MarkedLine, TimedChange};
use crate::wording::common::marks::NOTE;
use crate::wording::load::event_lines::event_sentence;

const MAX_SENTENCES: usize = 5;

/// The events and the target's changes, in the order of time. If there are too many, warnings and events stay.
pub fn event_lines(summary: &Summary, of_target: &[TimedChange]) -> Vec<MarkedLine> {
    let Some(measured) = summary.measured() else {
        return Vec::new();
    };
    let mut changes: Vec<_> = shown_events(summary, measured)
        .map(|event| TimedChange {
            second: event.time.start,
            text: event_sentence(measured, event),
            is_warning: event.is_warning(),
        })
        .collect();
    let mut of_target = of_target.to_vec();
    of_target.sort_by_key(|change| change.second);
    for change in of_target {
        changes.push(TimedChange { text: format!("{}.", change.text), ..change });
    }
    let left_out = changes.len().saturating_sub(MAX_SENTENCES);
    changes.sort_by_key(|change| !change.is_warning);
    changes.truncate(MAX_SENTENCES);
    changes.sort_by_key(|change| change.second);

    let mut lines: Vec<_> = changes
        .into_iter()
        .map(|TimedChange { text, is_warning, .. }| MarkedLine {
            mark: if is_warning { NOTE } else { "" },
            text,
        })
        .collect();
    if left_out > 0
        && let Some(last) = lines.last_mut()
    {
        last.text += &format!(" ({left_out} more in summary.json)");
    }
    lines
}

/// The table of requests by load replaces the rises of single requests, which often name only the victims.
pub fn shown_events<'a>(
    summary: &'a Summary,
    measured: &MeasuredStage,
) -> impl Iterator<Item = &'a TestEvent> {
    let has_table = RequestsByLoad::new(measured).is_some();
    summary.events().filter(move |event| {
        let is_rise_of_one =
            matches!(event.trouble, Trouble::Slowing(_)) && event.request.is_some();
        !(has_table && is_rise_of_one)
    })
}
