//! Formats text in columns.

/// Rows of cells, printed in aligned columns.
#[derive(Debug)]
pub(super) struct TextTable {
    rows: Vec<Vec<String>>,
}

impl TextTable {
    pub(super) fn new(header: &[&str]) -> Self {
        Self { rows: vec![header.iter().map(|&cell| cell.to_owned()).collect()] }
    }

    /// Adds a row, which may have fewer cells than the header.
    pub(super) fn row(&mut self, cells: Vec<String>) {
        self.rows.push(cells);
    }

    /// Appends a column with one optional cell per row. Does nothing if all cells are `None`.
    pub(super) fn column(&mut self, header: &str, cells: Vec<Option<&str>>) {
        if cells.iter().all(Option::is_none) {
            return;
        }
        let columns = self.rows.iter().map(Vec::len).max().unwrap_or(0);
        for (row, cell) in self.rows.iter_mut().zip([Some(header)].into_iter().chain(cells)) {
            row.resize(columns, String::new());
            row.push(cell.unwrap_or("-").to_owned());
        }
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let columns = self.rows.iter().map(Vec::len).max().unwrap_or(0);
        let width = |column: usize| {
            let cells = self.rows.iter().filter_map(|row| row.get(column));
            cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
        };
        let widths: Vec<_> = (0..columns).map(width).collect();
        let line = |row: &Vec<String>| {
            let cells = row.iter().zip(&widths).map(|(cell, &width)| format!("{cell:width$}"));
            cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
        };
        self.rows.iter().map(line).collect()
    }
}
