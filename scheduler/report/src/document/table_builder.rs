//! Builds a table column by column, so that a column's heading, cells, total and importance are defined together.

use screen::{Column, Need};

use crate::document::{Row, Table};

pub struct TableBuilder<'a, Item> {
    items: &'a [Item],
    table: Table,
}

impl<'a, Item> TableBuilder<'a, Item> {
    /// `row`: an item's row, with its name as the only cell.
    pub fn new(title: &str, items: &'a [Item], row: impl Fn(&Item) -> Row) -> Self {
        Self { items, table: Table::new(title, &[], items.iter().map(row).collect()) }
    }

    /// Call this before the first column. The row is left out if no column has a total.
    pub fn add_total(&mut self, name: String) {
        self.table.total = Some(Box::new(Row::named("", name)));
    }

    /// `need`: a narrow log drops spare columns first, and essential ones last.
    pub fn column<Cell: Into<Option<String>>>(
        &mut self,
        heading: &str,
        need: Need,
        cell: impl Fn(&Item) -> Cell,
    ) {
        self.column_with_total(heading, need, cell, None);
    }

    pub fn column_with_total<Cell: Into<Option<String>>>(
        &mut self,
        heading: &str,
        need: Need,
        cell: impl Fn(&Item) -> Cell,
        total: Option<String>,
    ) {
        self.table
            .columns
            .push(Column { heading: heading.to_owned(), need });
        for (row, item) in self.table.rows.iter_mut().zip(self.items) {
            row.cells.push(cell(item).into().unwrap_or_default());
        }
        if let Some(row) = &mut self.table.total {
            row.cells.push(total.unwrap_or_default());
        }
    }

    pub fn build(mut self) -> Table {
        self.table
            .total
            .take_if(|row| row.cells[1..].iter().all(String::is_empty));
        self.table
    }
}
