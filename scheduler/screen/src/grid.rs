//! Fits a table into a width without cutting a number. It first drops the spare columns, then shortens the names, and
//! then drops other columns.

use crate::distinct_names::fit_names;
use crate::fit::{LongPaths, width, wrap};
use crate::{Line, Tone};

/// The room for a row's mark, such as `✗ `.
const MARK_WIDTH: usize = 2;
/// The least room between two columns.
const GAP: usize = 2;
/// Names are not shortened any further while there is a column to drop.
const MIN_NAME_LEN: usize = 20;
/// Narrower tables are stretched to this width, so that their last columns line up.
const USUAL_WIDTH: usize = 80;
/// Narrower columns are stretched to this width if there is room, for the same reason.
const USUAL_COLUMN_WIDTH: usize = 7;

pub struct Grid {
    /// The heading of the names.
    pub title: String,
    pub columns: Vec<Column>,
    pub rows: Vec<GridRow>,
    pub long_names: LongNames,
}

#[derive(Clone)]
pub struct Column {
    pub heading: String,
    pub need: Need,
}

/// How much a column is missed. Of equal ones, the rightmost is dropped first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    Spare,
    Usual,
    Essential,
}

pub struct GridRow {
    /// One character, or none.
    pub mark: Line,
    pub name: String,
    /// One for each column.
    pub cells: Vec<String>,
    /// The positions of the cells that stand out.
    pub highlighted: Vec<usize>,
    /// Goes below the name. Can be empty.
    pub remark: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LongNames {
    Shorten,
    /// For names that are sentences, or contain numbers.
    Wrap,
    /// For names that people search a log for. One with a word that does not fit beside its cells goes above them.
    KeepWords,
}

/// A column that is shown.
struct Placed {
    /// Its position among all columns.
    index: usize,
    width: usize,
}

impl Grid {
    pub fn lines(&self, columns: usize) -> Vec<Line> {
        let longest_name = self.rows.iter().map(|row| width(&row.name)).max();
        let names_width = MARK_WIDTH + longest_name.unwrap_or(0);
        let placed = self.place_columns(names_width, columns);
        let cells_width = total_width(&placed);
        let table_width = (names_width + cells_width).max(USUAL_WIDTH).min(columns);
        let room_for_names = table_width.saturating_sub(cells_width);

        let mut lines = Vec::new();
        let mut heading = Line::new(Tone::Strong, &self.title);
        if heading.width() > room_for_names {
            let title = wrap(&self.title, columns, LongPaths::Break);
            lines.extend(title.iter().map(|part| Line::new(Tone::Strong, part)));
            heading = Line::default();
        }
        let heading_of = |index: usize| (Tone::Faint, self.columns[index].heading.as_str());
        lines.push(with_cells(heading, room_for_names, &placed, heading_of));
        let names = self.name_lines(
            room_for_names.saturating_sub(MARK_WIDTH),
            columns.saturating_sub(MARK_WIDTH),
        );
        for (row, name) in self.rows.iter().zip(&names) {
            lines.extend(Self::row_lines(row, name, room_for_names, &placed, columns));
        }
        lines
    }

    /// Chooses the columns that fit beside the names.
    fn place_columns(&self, names_width: usize, columns: usize) -> Vec<Placed> {
        let mut placed: Vec<_> = self
            .columns
            .iter()
            .enumerate()
            .filter_map(|(index, column)| {
                let widest_cell = self.rows.iter().map(|row| width(&row.cells[index])).max()?;
                let column_width = widest_cell.max(width(&column.heading));
                (widest_cell > 0).then_some(Placed { index, width: column_width })
            })
            .collect();
        let shortened_width = names_width.min(MARK_WIDTH + MIN_NAME_LEN);
        for need in [Need::Spare, Need::Usual, Need::Essential] {
            let wanted_width = if need == Need::Spare { names_width } else { shortened_width };
            let has_need = |column: &Placed| self.columns[column.index].need == need;
            while wanted_width + total_width(&placed) > columns
                && let Some(position) = placed.iter().rposition(has_need)
            {
                placed.remove(position);
            }
        }
        let stretched: Vec<_> = placed
            .iter()
            .map(|column| Placed {
                index: column.index,
                width: column.width.max(USUAL_COLUMN_WIDTH),
            })
            .collect();
        if names_width + total_width(&stretched) <= columns {
            stretched
        } else {
            placed
        }
    }

    /// The lines of each row's name. `room` is that beside the cells, and `whole_line` that without them.
    fn name_lines(&self, room: usize, whole_line: usize) -> Vec<Vec<String>> {
        let names: Vec<_> = self.rows.iter().map(|row| row.name.as_str()).collect();
        match self.long_names {
            LongNames::Shorten => fit_names(&names, room),
            LongNames::Wrap => names
                .iter()
                .map(|name| wrap(name, room, LongPaths::Break))
                .collect(),
            LongNames::KeepWords => names
                .iter()
                .map(|name| wrap_whole_words(name, room, whole_line))
                .collect(),
        }
    }

    fn row_lines(
        row: &GridRow,
        name: &[String],
        room_for_names: usize,
        placed: &[Placed],
        columns: usize,
    ) -> Vec<Line> {
        let mark = row.mark.clone().padded_to(MARK_WIDTH);
        let cell = |index: usize| {
            let tone = if row.highlighted.contains(&index) {
                Tone::Warning
            } else {
                Tone::Plain
            };
            (tone, row.cells[index].as_str())
        };
        let indent = || Line::default().padded_to(MARK_WIDTH);
        let mut lines = vec![mark.and(Tone::Plain, &name[0])];
        lines.extend(name[1..].iter().map(|part| indent().and(Tone::Plain, part)));
        match lines
            .iter_mut()
            .find(|line| line.width() <= room_for_names.max(MARK_WIDTH + 2))
        {
            Some(line) => *line = with_cells(line.clone(), room_for_names, placed, cell),
            None => lines.push(with_cells(indent(), room_for_names, placed, cell)),
        }
        if !row.remark.is_empty() {
            for part in wrap(&row.remark, columns.saturating_sub(MARK_WIDTH), LongPaths::Break) {
                lines.push(indent().and(Tone::Faint, part));
            }
        }
        lines
    }
}

/// Wraps a name to `room` if each of its words fits. A word that is wider than a `whole_line` is broken after a sign.
fn wrap_whole_words(name: &str, room: usize, whole_line: usize) -> Vec<String> {
    if name.split(' ').all(|word| width(word) <= room) {
        return wrap(name, room, LongPaths::Break);
    }
    let mut parts = Vec::new();
    for word in name.split_inclusive(' ') {
        if width(word.trim_end()) <= whole_line {
            parts.push(word);
        } else {
            parts.extend(word.split_inclusive(['{', ',', ':', '/']));
        }
    }
    let mut lines = Vec::new();
    let mut line = String::new();
    for part in parts {
        if !line.is_empty() && width(&line) + width(part.trim_end()) > whole_line {
            lines.push(std::mem::take(&mut line));
        }
        line += part;
    }
    lines.push(line);
    lines
        .iter()
        .flat_map(|line| wrap(line, whole_line, LongPaths::Break))
        .collect()
}

fn total_width(placed: &[Placed]) -> usize {
    placed.iter().map(|column| GAP + column.width).sum()
}

/// Appends the text of each column to a name, aligned to the right.
fn with_cells<'a>(
    name: Line,
    room_for_names: usize,
    placed: &[Placed],
    cell_of: impl Fn(usize) -> (Tone, &'a str),
) -> Line {
    let mut line = name;
    let mut end = room_for_names;
    for column in placed {
        end += GAP + column.width;
        let (tone, text) = cell_of(column.index);
        line = line.and_at_right(tone, text, end);
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plain_text;

    fn grid() -> Grid {
        let column = |heading: &str, need| Column { heading: heading.to_owned(), need };
        Grid {
            title: "REQUESTS".to_owned(),
            columns: vec![
                column("count", Need::Usual),
                column("p(95)", Need::Essential),
                column("p(99)", Need::Spare),
            ],
            rows: vec![GridRow {
                mark: Line::new(Tone::Bad, "✗"),
                name: "GET /商品/recently-viewed".to_owned(),
                cells: ["12345", "74.2ms", "1.25s"].map(str::to_owned).into(),
                highlighted: Vec::new(),
                remark: String::new(),
            }],
            long_names: LongNames::Shorten,
        }
    }

    #[test]
    fn spare_columns_go_first_then_parts_of_names_and_then_other_columns() {
        for (columns, row) in [
            (49, "✗ GET /商品/recently-viewed  12345  74.2ms  1.25s"),
            (42, "✗ GET /商品/recently-viewed  12345  74.2ms"),
            (37, "✗ GET /商品/…ly-viewed  12345  74.2ms"),
            (35, "✗ GET /商品/recently-viewed  74.2ms"),
        ] {
            assert_eq!(grid().lines(columns)[1].to_string(), row);
        }
    }

    #[test]
    fn a_name_whose_words_are_kept_goes_above_its_cells() {
        let mut grid = Grid { long_names: LongNames::KeepWords, ..grid() };
        grid.columns.truncate(1);
        grid.rows[0].name = "wait{scenario:pay,name:/orders} max<5".to_owned();
        for (columns, expected) in [
            (40, &["✗ wait{scenario:pay,name:/orders}  12345", "  max<5"][..]),
            (
                39,
                &[
                    "✗ wait{scenario:pay,name:/orders} max<5",
                    "                                  12345",
                ],
            ),
            (29, &["✗ wait{scenario:pay,name:/", "  orders} max<5         12345"]),
        ] {
            let lines: Vec<_> = grid.lines(columns)[1..]
                .iter()
                .map(Line::to_string)
                .collect();
            assert_eq!(lines, expected);
        }
    }

    #[test]
    fn no_width_cuts_a_number() {
        for columns in 10..200 {
            let lines = grid().lines(columns);
            let text = plain_text(&lines);
            assert!(lines.iter().all(|line| line.width() <= columns), "{columns}:\n{text}");
            assert_eq!(text.contains("74"), text.contains("74.2ms"), "{text}");
        }
    }
}
