//! A table that becomes a list if the terminal is too narrow.

use super::escape::for_terminal;
use super::wrap::{paragraph, visible_width, wrap};

/// The width of the gap between two columns.
const GAP: usize = 2;

/// The minimum width to which the last text column is wrapped.
const WRAPPED_MIN: usize = 24;

/// Rows under a heading. Text is left-aligned, and numbers are right-aligned. If the terminal is too narrow,
/// the last column is wrapped. If that is not enough, the table is [folded](Self::folding) if it allows that,
/// and then optional columns are dropped, from the right. A table that still does not fit becomes a list.
#[derive(Clone, Debug, Default)]
pub struct Table {
    columns: Vec<Column>,
    rows: Vec<Vec<String>>,
    folds: bool,
}

#[derive(Clone, Debug)]
struct Column {
    title: String,
    numbers: bool,
    optional: bool,
}

impl Table {
    /// A table without columns.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a column of text.
    #[must_use]
    pub fn text(mut self, title: &str) -> Self {
        self.columns.push(Column {
            title: title.to_owned(),
            numbers: false,
            optional: false,
        });
        self
    }

    /// Adds a column of numbers.
    #[must_use]
    pub fn number(mut self, title: &str) -> Self {
        self.columns.push(Column {
            title: title.to_owned(),
            numbers: true,
            optional: false,
        });
        self
    }

    /// Allows the most recently added column to be dropped if it does not fit.
    #[must_use]
    pub fn optional(mut self) -> Self {
        if let Some(column) = self.columns.last_mut() {
            column.optional = true;
        }
        self
    }

    /// If not all columns fit, shows those after the second below it.
    #[must_use]
    pub fn folding(mut self) -> Self {
        self.folds = true;
        self
    }

    /// Adds a row.
    ///
    /// # Panics
    /// If the number of cells differs from the number of columns.
    pub fn row(&mut self, cells: Vec<String>) {
        assert_eq!(cells.len(), self.columns.len(), "a cell for each column");
        // Escaped here, so that the columns are measured as they will be shown.
        self.rows
            .push(cells.into_iter().map(|cell| for_terminal(&cell)).collect());
    }

    /// The table for a terminal of `width` columns.
    #[must_use]
    pub fn render(&self, width: usize) -> String {
        let folded = || self.folded()?.side_by_side(width);
        if let Some(text) = self.side_by_side(width).or_else(folded) {
            return text;
        }
        match self.columns.iter().rposition(|column| column.optional) {
            Some(at) => self.without(at).render(width),
            None => self.render_list(width),
        }
    }

    /// Renders all columns, with the last one wrapped, if they fit.
    fn side_by_side(&self, width: usize) -> Option<String> {
        let widths: Vec<usize> = (0..self.columns.len()).map(|at| self.column_width(at)).collect();
        let total = widths.iter().sum::<usize>() + GAP * widths.len().saturating_sub(1);
        let has_lines = self
            .rows
            .iter()
            .any(|row| row.last().is_some_and(|cell| cell.contains('\n')));
        if total <= width && !has_lines {
            return Some(self.render_rows(&widths));
        }
        let (last, (last_width, others)) = (self.columns.last()?, widths.split_last()?);
        let taken = total - last_width;
        let is_room = !last.numbers && taken + self.longest_word().max(WRAPPED_MIN) <= width;
        is_room.then(|| {
            let room = width - taken;
            self.with_last_wrapped(room)
                .render_rows(&[others, &[room]].concat())
        })
    }

    /// The first two columns, with the others as lines of the second, each with its title.
    fn folded(&self) -> Option<Self> {
        let [name, text, more @ ..] = &self.columns[..] else {
            return None;
        };
        let row = |row: &Vec<String>| {
            let more = more.iter().zip(&row[2..]).filter(|(_, cell)| !cell.is_empty());
            let more = more.map(|(column, cell)| format!("\n{}: {cell}", column.title));
            vec![row[0].clone(), row[1].clone() + &more.collect::<String>()]
        };
        (self.folds && !more.is_empty()).then(|| Self {
            columns: vec![name.clone(), text.clone()],
            rows: self.rows.iter().map(row).collect(),
            folds: false,
        })
    }

    /// The length of the longest word in the last column, which is never broken.
    fn longest_word(&self) -> usize {
        let cells = self.rows.iter().filter_map(|row| row.last());
        let words = cells.flat_map(|cell| cell.split_whitespace());
        words.map(visible_width).max().unwrap_or(0)
    }

    fn without(&self, at: usize) -> Self {
        let mut narrower = self.clone();
        narrower.columns.remove(at);
        for row in &mut narrower.rows {
            row.remove(at);
        }
        narrower
    }

    /// The table with its last column wrapped. Each additional line becomes a row.
    fn with_last_wrapped(&self, room: usize) -> Self {
        let mut wrapped = Self {
            columns: self.columns.clone(),
            rows: Vec::new(),
            folds: false,
        };
        for row in &self.rows {
            let Some((last, rest)) = row.split_last() else {
                continue;
            };
            let (first, others) = last.split_once('\n').unwrap_or((last, ""));
            let others = others.lines().map(|line| paragraph(line, 0, room));
            let lines = format!("{}\n{}", wrap(first, room), others.collect::<String>());
            for (number, line) in lines.lines().enumerate() {
                let blank = || rest.iter().map(|_| String::new()).collect();
                let mut cells: Vec<String> = if number == 0 { rest.to_vec() } else { blank() };
                cells.push(line.to_owned());
                wrapped.rows.push(cells);
            }
        }
        wrapped
    }

    fn column_width(&self, at: usize) -> usize {
        let lines = self.rows.iter().flat_map(|row| row[at].lines());
        let cells = lines.map(visible_width);
        cells
            .chain([visible_width(&self.columns[at].title)])
            .max()
            .unwrap_or(0)
    }

    fn render_rows(&self, widths: &[usize]) -> String {
        let titles: Vec<String> = self.columns.iter().map(|column| column.title.clone()).collect();
        let rule = widths.iter().map(|width| "─".repeat(*width)).collect();
        let rows = [&titles, &rule].into_iter().chain(&self.rows);
        rows.map(|row| self.render_row(row, widths)).collect()
    }

    fn render_row(&self, row: &[String], widths: &[usize]) -> String {
        let cells = row
            .iter()
            .zip(widths)
            .zip(&self.columns)
            .map(|((cell, width), column)| {
                let padding = " ".repeat(width - visible_width(cell));
                if column.numbers {
                    format!("{padding}{cell}")
                } else {
                    format!("{cell}{padding}")
                }
            });
        let line = cells.collect::<Vec<_>>().join(&" ".repeat(GAP));
        format!("{}\n", line.trim_end())
    }

    /// Each row as a paragraph: its first cell, then a line for each of the others.
    fn render_list(&self, width: usize) -> String {
        let mut text = String::new();
        for row in &self.rows {
            for (at, (column, cell)) in self.columns.iter().zip(row).enumerate() {
                text.push_str(&match at {
                    0 => format!("{cell}\n"),
                    _ => paragraph(&format!("{}: {cell}", column.title), 2, width),
                });
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> Table {
        let mut table = Table::new().text("read mode").number("reads");
        table.row(vec!["log".into(), "7".into()]);
        table.row(vec![
            "\x1b[1m\x1b[38;2;0;114;178mlease\x1b[0m".into(),
            "1234".into(),
        ]);
        table
    }

    #[test]
    fn a_table_aligns_its_columns_and_ignores_colours() {
        let expected = "read mode  reads\n─────────  ─────\nlog            7\n\x1b[1m\x1b[38;2;0;114;178mlease\x1b[0m       1234\n";
        assert_eq!(table().render(80), expected);
    }

    #[test]
    fn optional_columns_are_dropped_first() {
        let mut table = Table::new().text("mode").number("p99").optional().number("reads");
        table.row(vec!["log".into(), "1.5".into(), "7".into()]);
        assert_eq!(
            table.render(16),
            "mode  p99  reads\n────  ───  ─────\nlog   1.5      7\n"
        );
        assert_eq!(table.render(15), "mode  reads\n────  ─────\nlog       7\n");
    }

    #[test]
    fn long_text_in_the_last_column_is_broken_into_lines() {
        let mut table = Table::new().text("name").text("about");
        table.row(vec![
            "kill".into(),
            "processes are killed by SIGKILL, and started again".into(),
        ]);
        let expected = "name  about\n────  ────────────────────────\nkill  processes are killed by\n      SIGKILL, and started\n      again\n";
        assert_eq!(table.render(30), expected);
    }

    #[test]
    fn a_folding_table_shows_further_columns_below_the_second() {
        let mut table = Table::new()
            .text("name")
            .text("about")
            .text("served by")
            .folding();
        table.row(vec![
            "set".into(),
            "elements are added to one set".into(),
            "raft, zab".into(),
        ]);
        table.row(vec!["echo".into(), "what is sent".into(), String::new()]);
        assert!(
            table
                .render(50)
                .starts_with("name  about                          served by\n")
        );
        let expected = "name  about\n────  ────────────────────────\nset   elements are added to\n      one set\n      served by: raft, zab\necho  what is sent\n";
        assert_eq!(table.render(30), expected);
    }

    #[test]
    fn a_narrow_terminal_gets_a_list() {
        assert_eq!(
            table().render(10),
            "log\n  reads:\n    7\n\x1b[1m\x1b[38;2;0;114;178mlease\x1b[0m\n  reads:\n    1234\n"
        );
    }
}
