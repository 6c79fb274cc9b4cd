//! Lays out the most important rows of a table for a terminal or a log.

use screen::{Grid, GridRow, Line, Tone};

use crate::document::{REMARK_COLUMN, Row, Table};
use crate::wording::common::marks::{mark_prefix, tone_of_mark};

/// Empty if the table has no rows, or is only for the HTML report.
pub fn table_lines(table: &Table, columns: usize) -> Vec<Line> {
    let (rows, rest) = table.shortened(table.rows_in_log);
    if rows.is_empty() {
        return Vec::new();
    }
    let mut grid = Grid {
        title: upper_case_title(&table.title),
        columns: table.columns.clone(),
        rows: rows.iter().map(|row| grid_row(table, row)).collect(),
        long_names: table.long_names,
    };
    grid.rows
        .extend(table.total.iter().map(|row| grid_row(table, row)));
    grid.columns
        .retain(|column| column.heading != REMARK_COLUMN);
    let mut lines = grid.lines(columns);
    if let Some(rest) = rest {
        let before_total = lines.len() - usize::from(table.total.is_some());
        lines.insert(before_total, mark_prefix("").and(Tone::Faint, rest));
    }
    lines
}

/// What follows a comma is a remark, and stays as it is.
fn upper_case_title(title: &str) -> String {
    match title.split_once(',') {
        Some((name, remark)) => format!("{},{remark}", name.to_uppercase()),
        None => title.to_uppercase(),
    }
}

fn grid_row(table: &Table, row: &Row) -> GridRow {
    let mut cells = row.cells.clone();
    let name = cells.remove(0);
    let has_remarks = table
        .columns
        .last()
        .is_some_and(|column| column.heading == REMARK_COLUMN);
    let remark = if has_remarks {
        cells.pop().unwrap_or_default()
    } else {
        String::new()
    };
    GridRow {
        mark: Line::new(tone_of_mark(row.mark), row.mark),
        name,
        cells,
        highlighted: row.highlighted.clone(),
        remark,
    }
}
