//! Fits a result's last line into 200 characters. What has no room in it is counted, and goes above it.

use std::cmp::Reverse;

use program::units::counted;
use protocol::error_message::without_body;
use screen::fit::shorten_middle;
use serde::{Deserialize, Serialize};

use crate::document::MarkedLine;
use crate::wording::common::marks::{FAILED, NOTE};

/// In characters, with the mark and a label.
const MAX_LINE_LENGTH: usize = 200;
/// Such as `✗ `.
const MARK_LENGTH: usize = 2;
/// A line that is too long loses the middle of longer names first.
const MAX_NAME_LENGTH: usize = 60;
/// No clause is cut to less.
const MIN_CLAUSE_LENGTH: usize = 30;
/// Where a text can end, and still make sense.
const PAUSES: [&str; 4] = [". ", "; ", " (", ", and "];

/// All that a last line would say if it had the room.
#[derive(Clone, Serialize, Deserialize)]
pub struct LastLine {
    /// The first one is the outcome.
    clauses: Vec<Clause>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Clause {
    pub joint: Joint,
    pub rank: Rank,
    pub text: String,
    /// Whether the result has another line that says the same.
    pub is_listed: bool,
}

/// How a clause follows the one before it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Joint {
    /// `failed: A; B`
    Failure,
    /// `passed: A`
    Detail,
    /// `passed, but A, and B`
    But,
    /// `failed; A, and B`
    Warning,
    /// `failed; A; B`
    Remark,
    /// `mixed, while A`
    While,
    /// `no clear change. A`
    Sentence,
}

/// Which clauses get the room first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Rank {
    /// It is cut if it has to be, but never left out.
    Essential,
    /// Such as what casts doubt on a failure.
    High,
    Low,
    /// Nobody misses it, so it is not even counted.
    Spare,
}

pub struct FittedLine {
    pub text: String,
    /// The same after its label.
    pub with_label: String,
    /// What was left out or cut, unless it is listed anyway.
    pub above: Vec<MarkedLine>,
}

impl Clause {
    pub fn new(joint: Joint, rank: Rank, text: impl Into<String>) -> Self {
        Self { joint, rank, text: text.into(), is_listed: false }
    }

    pub fn failure(text: impl Into<String>) -> Self {
        Self::new(Joint::Failure, Rank::Low, text)
    }

    pub fn remark(rank: Rank, text: impl Into<String>) -> Self {
        Self::new(Joint::Remark, rank, text)
    }

    #[must_use]
    pub fn listed(self) -> Self {
        Self { is_listed: true, ..self }
    }

    fn separator(&self, previous: Joint, follows_outcome: bool) -> &'static str {
        match self.joint {
            Joint::Failure | Joint::Detail if follows_outcome => ": ",
            Joint::But | Joint::Warning if previous == self.joint => ", and ",
            Joint::But => ", but ",
            Joint::While => ", while ",
            Joint::Sentence => ". ",
            Joint::Failure | Joint::Detail | Joint::Warning | Joint::Remark => "; ",
        }
    }

    fn own_line(&self) -> MarkedLine {
        let mark = if self.joint == Joint::Failure { FAILED } else { NOTE };
        MarkedLine { mark, text: self.text.clone() }
    }
}

impl LastLine {
    pub fn new(outcome: impl Into<String>) -> Self {
        Self { clauses: vec![Clause::remark(Rank::Essential, outcome)] }
    }

    pub fn add(&mut self, clauses: impl IntoIterator<Item = Clause>) {
        self.clauses.extend(clauses);
    }

    /// The first of them is why the result has its colour, so it stays in the line.
    pub fn add_reasons(&mut self, reasons: impl IntoIterator<Item = Clause>) {
        let mut reasons = reasons.into_iter();
        self.add(
            reasons
                .next()
                .map(|first| Clause { rank: Rank::Essential, ..first }),
        );
        self.add(reasons);
    }

    pub fn into_clauses(self) -> Vec<Clause> {
        self.clauses
    }

    pub fn whole_text(&self) -> String {
        joined(&self.clauses)
    }

    pub fn fitted(&self) -> FittedLine {
        self.fitted_after("")
    }

    /// `label`: such as `warm-up`, or empty.
    pub fn fitted_after(&self, label: &str) -> FittedLine {
        let beginning = match label {
            "" => String::new(),
            name => format!("{}: ", shorten_middle(name, MAX_NAME_LENGTH)),
        };
        let room = MAX_LINE_LENGTH.saturating_sub(MARK_LENGTH + length(&beginning));
        let choice = Choice::new(&self.clauses, room);
        let text = choice.text();
        FittedLine { with_label: beginning + &text, text, above: choice.lines_above() }
    }
}

/// Which clauses a line has.
struct Choice<'a> {
    all: &'a [Clause],
    /// For each of them, what the line has of it.
    shown: Vec<Option<Clause>>,
}

impl<'a> Choice<'a> {
    fn new(all: &'a [Clause], room: usize) -> Self {
        let mut choice = Self { all, shown: all.iter().cloned().map(Some).collect() };
        if choice.excess(room) == 0 {
            return choice;
        }
        for rank in [Rank::Spare, Rank::Low, Rank::High] {
            if choice.excess(room) > 0 {
                choice.leave_out(rank);
            }
        }
        choice.cut_to(room);
        choice.fill(room);
        choice
    }

    fn leave_out(&mut self, rank: Rank) {
        for shown in &mut self.shown {
            shown.take_if(|clause| clause.rank == rank);
        }
    }

    /// The longest clause is cut first.
    fn cut_to(&mut self, room: usize) {
        let mut positions: Vec<_> = (0..self.all.len()).collect();
        positions.sort_by_key(|position| Reverse(length(&self.all[*position].text)));
        for position in positions {
            let excess = self.excess(room);
            if let Some(clause) = self.shown[position].as_mut().filter(|_| excess > 0) {
                let wanted = length(&clause.text).saturating_sub(excess);
                clause.text = shortened(&clause.text, wanted.max(MIN_CLAUSE_LENGTH));
            }
        }
    }

    /// Takes back each needed clause that has room, in the order of their ranks.
    fn fill(&mut self, room: usize) {
        let mut positions: Vec<_> = (0..self.all.len()).collect();
        positions.retain(|position| {
            self.shown[*position].is_none() && self.all[*position].rank != Rank::Spare
        });
        positions.sort_by_key(|position| self.all[*position].rank);
        for position in positions {
            self.shown[position] = Some(self.all[position].clone());
            if self.excess(room) > 0 {
                self.shown[position] = None;
            }
        }
    }

    fn excess(&self, room: usize) -> usize {
        length(&self.text()).saturating_sub(room)
    }

    fn text(&self) -> String {
        let text = joined(self.shown.iter().flatten());
        let left_out = self.needed().filter(|(_whole, shown)| shown.is_none());
        match left_out.count() {
            0 => text,
            count => format!("{text}; {}", counted(count, "more finding")),
        }
    }

    fn lines_above(&self) -> Vec<MarkedLine> {
        self.needed()
            .filter(|(whole, shown)| shown.is_none_or(|shown| shown.text != whole.text))
            .filter(|(whole, _shown)| !whole.is_listed)
            .map(|(whole, _shown)| whole.own_line())
            .collect()
    }

    /// Each clause that is not spare, with what the line has of it.
    fn needed(&self) -> impl Iterator<Item = (&Clause, Option<&Clause>)> {
        let all = self.all.iter().zip(self.shown.iter().map(Option::as_ref));
        all.filter(|(whole, _shown)| whole.rank != Rank::Spare)
    }
}

/// The first clause has no separator.
pub fn joined<'a>(clauses: impl IntoIterator<Item = &'a Clause>) -> String {
    let mut text = String::new();
    let mut previous = None;
    for (position, clause) in clauses.into_iter().enumerate() {
        if let Some(previous) = previous {
            text += clause.separator(previous, position == 1);
        }
        text += &clause.text;
        previous = Some(clause.joint);
    }
    text
}

fn length(text: &str) -> usize {
    text.chars().count()
}

/// Shortens long names, and then cuts the text at a pause in its second half, or else between two words.
fn shortened(text: &str, max_length: usize) -> String {
    // Markdown knows a response's body by its beginning, which a shortened name might lose.
    let words: Vec<_> = without_body(text)
        .split(' ')
        .map(|word| shorten_middle(word, MAX_NAME_LENGTH.min(max_length / 2)))
        .collect();
    let short = words.join(" ");
    let Some((limit, _char)) = short.char_indices().nth(max_length) else {
        return short;
    };
    let fitting = &short[..limit];
    let pauses = PAUSES.iter().filter_map(|pause| fitting.rfind(pause));
    let last_pause = pauses.max().filter(|position| *position >= limit / 2);
    let end = last_pause.or(fitting.rfind(' ')).unwrap_or_default();
    format!("{}…", fitting[..end].trim_end_matches([',', ':', ';']))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A text of this length, in words of a few such letters.
    fn words(letter: char, length: usize) -> String {
        let char_at =
            |position| if position % 5 == 3 && position + 1 < length { ' ' } else { letter };
        (0..length).map(char_at).collect()
    }

    fn failed(clauses: impl IntoIterator<Item = Clause>) -> LastLine {
        let mut line = LastLine::new("failed");
        line.add_reasons(clauses);
        line
    }

    fn above(line: &FittedLine) -> Vec<String> {
        let marked = |line: &MarkedLine| format!("{} {}", line.mark, line.text);
        line.above.iter().map(marked).collect()
    }

    #[test]
    fn a_line_of_200_characters_is_whole() {
        for (last, is_whole) in [(88, true), (89, false)] {
            let line = failed([words('ä', 100), words('b', last)].map(Clause::failure));
            assert_eq!(line.fitted().text == line.whole_text(), is_whole);
            assert_eq!(line.fitted().above.is_empty(), is_whole);
        }
    }

    #[test]
    fn a_doubt_gets_the_room_before_the_rest_which_is_counted_and_goes_above() {
        let [first, second, symptom, event, doubt] =
            [('a', 90), ('b', 60), ('c', 50), ('d', 50), ('e', 40)]
                .map(|(letter, length)| words(letter, length));
        let line = failed([
            Clause::failure(&first),
            Clause::failure(&second),
            Clause::new(Joint::Warning, Rank::Low, &symptom),
            Clause::new(Joint::Warning, Rank::Low, event).listed(),
            Clause::new(Joint::Warning, Rank::High, &doubt),
        ])
        .fitted();
        assert_eq!(line.text, format!("failed: {first}; {doubt}; 3 more findings"));
        assert_eq!(above(&line), [format!("✗ {second}"), format!("! {symptom}")]);
    }

    #[test]
    fn a_spare_clause_makes_room_and_is_not_counted() {
        let warning = words('a', 180);
        let mut line = LastLine::new("passed");
        line.add([Clause::new(Joint::Detail, Rank::Spare, "2 of 2 thresholds hold")]);
        line.add_reasons([Clause::new(Joint::But, Rank::High, &warning)]);
        assert_eq!(line.fitted().text, format!("passed, but {warning}"));
        assert!(line.fitted().above.is_empty());
    }

    #[test]
    fn a_failure_that_is_too_long_is_cut_and_is_whole_above() {
        let start = words('a', 110);
        let name = format!("http://shop/{}/orders", "x".repeat(170));
        for (failure, expected) in [
            (format!("{start}. {}", words('b', 110)), format!("{start}…; doubt")),
            (
                format!("max of {name} is 9s"),
                format!("max of {} is 9s; doubt", shorten_middle(&name, 60)),
            ),
            (
                format!(r#"{name}{{"token":"abc"}}"#),
                format!("{}; doubt", shorten_middle(&format!("{name}…"), 60)),
            ),
        ] {
            let line =
                failed([Clause::failure(&failure), Clause::remark(Rank::High, "doubt")]).fitted();
            assert_eq!(line.text, format!("failed: {expected}"));
            assert_eq!(above(&line), [format!("✗ {failure}")]);
        }
    }

    #[test]
    fn any_line_fits_and_loses_nothing() {
        let lengths = [5, 40, 95, 170, 400];
        for label in lengths.map(|length| "x".repeat(length)) {
            for [first, second, third] in lengths.iter().flat_map(|a| {
                let with = move |b| lengths.map(|c| [*a, b, c]);
                lengths.into_iter().flat_map(with)
            }) {
                let clauses = [
                    Clause::failure("a".repeat(first)),
                    Clause::remark(Rank::Essential, words('b', second)),
                    Clause::remark(Rank::Low, words('c', third)),
                ];
                let line = failed(clauses.clone()).fitted_after(&label);
                let printed = format!("✗ {}", line.with_label);
                assert!(length(&printed) <= MAX_LINE_LENGTH, "{printed}");
                for Clause { text, .. } in &clauses {
                    let is_above = line.above.iter().any(|above| above.text == *text);
                    assert!(is_above != printed.contains(text), "{text}: {printed}");
                }
            }
        }
    }
}
