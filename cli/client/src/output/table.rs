//! Renders aligned tables that fit the terminal.
//!
//! Widths are measured in terminal columns (a wide character takes two), never in bytes. Control characters are
//! replaced, so that untrusted text cannot send escape sequences to the user's terminal.

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// Space between two columns.
const GAP: usize = 2;

/// Minimum width to which a column is shortened.
const MIN_WIDTH: usize = 8;

/// The meaning of a cell, which determines its colour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Tone {
    /// Unstyled text.
    #[default]
    Plain,
    /// Healthy.
    Good,
    /// In progress, or a warning.
    Fair,
    /// An error.
    Bad,
    /// Secondary information.
    Dim,
    /// A heading.
    Bold,
}

impl Tone {
    /// Wraps `text` in this tone's ANSI escape codes.
    pub(crate) fn paint(self, text: &str) -> String {
        let code = match self {
            Self::Plain => return text.to_owned(),
            Self::Good => "32",
            Self::Fair => "33",
            Self::Bad => "31",
            Self::Dim => "2",
            Self::Bold => "1",
        };
        format!("\x1b[{code}m{text}\x1b[0m")
    }
}

/// A column's title and layout.
#[derive(Clone, Debug)]
pub(crate) struct Column {
    title: &'static str,
    right: bool,
    flexible: bool,
    drop_priority: u8,
}

impl Column {
    /// Creates a left-aligned column that is never shortened.
    pub(crate) const fn new(title: &'static str) -> Self {
        Self {
            title,
            right: false,
            flexible: false,
            drop_priority: 0,
        }
    }

    /// Aligns the column to the right, for numbers.
    pub(crate) const fn right(mut self) -> Self {
        self.right = true;
        self
    }

    /// Allows the column to be shortened on a narrow terminal.
    pub(crate) const fn flexible(mut self) -> Self {
        self.flexible = true;
        self
    }

    /// Allows the column to be dropped on a narrow terminal. Columns with a higher `drop_priority` are dropped first.
    pub(crate) const fn drop_priority(mut self, spare: u8) -> Self {
        self.drop_priority = spare;
        self
    }
}

/// A cell's text and colour.
#[derive(Clone, Debug)]
pub(crate) struct Cell {
    text: String,
    tone: Tone,
}

impl Cell {
    /// Creates a coloured cell.
    pub(crate) fn toned(text: impl AsRef<str>, tone: Tone) -> Self {
        Self {
            text: plain(text.as_ref()),
            tone,
        }
    }
}

impl<T: AsRef<str>> From<T> for Cell {
    fn from(text: T) -> Self {
        Self::toned(text, Tone::Plain)
    }
}

/// A table with a header row.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    columns: Vec<Column>,
    rows: Vec<Vec<Cell>>,
}

impl Table {
    /// Creates an empty table.
    pub(crate) fn new(columns: impl Into<Vec<Column>>) -> Self {
        Self {
            columns: columns.into(),
            rows: Vec::new(),
        }
    }

    /// Appends a row, which should have one cell per column.
    pub(crate) fn row(&mut self, cells: impl IntoIterator<Item = Cell>) {
        self.rows.push(cells.into_iter().collect());
    }

    /// Renders the table, within `width` if possible.
    pub(crate) fn render(&self, width: Option<usize>, colour: bool) -> String {
        let mut shown: Vec<usize> = (0..self.columns.len()).collect();
        let mut widths = self.natural_widths();
        if let Some(width) = width {
            self.shrink(&shown, &mut widths, width);
            while total_width(&shown, &widths) > width {
                let drop_priority = |i: &usize| self.columns[*i].drop_priority;
                let Some(dropped) = shown
                    .iter()
                    .copied()
                    .filter(|i| drop_priority(i) > 0)
                    .max_by_key(drop_priority)
                else {
                    break;
                };
                shown.retain(|i| *i != dropped);
                widths = self.natural_widths();
                self.shrink(&shown, &mut widths, width);
            }
        }
        let mut text = String::new();
        let titles: Vec<Cell> = self
            .columns
            .iter()
            .map(|column| Cell::toned(column.title, Tone::Bold))
            .collect();
        for row in std::iter::once(&titles).chain(&self.rows) {
            let mut line = String::new();
            for (position, &i) in shown.iter().enumerate() {
                let Some(cell) = row.get(i) else { continue };
                let content = shorten(&cell.text, widths[i]);
                let padding = " ".repeat(widths[i] - content.width());
                let content = if colour {
                    cell.tone.paint(&content)
                } else {
                    content
                };
                let last = position + 1 == shown.len();
                match (self.columns[i].right, last) {
                    (true, _) => line.extend([padding.as_str(), &content]),
                    (false, true) => line.push_str(&content),
                    (false, false) => line.extend([content.as_str(), &padding]),
                }
                if !last {
                    line.push_str(&" ".repeat(GAP));
                }
            }
            text.push_str(line.trim_end());
            text.push('\n');
        }
        text
    }

    fn natural_widths(&self) -> Vec<usize> {
        let widest = |i: usize, column: &Column| {
            let cells = self.rows.iter().filter_map(|row| row.get(i));
            cells
                .map(|cell| cell.text.width())
                .chain([column.title.width()])
                .max()
                .unwrap_or(0)
        };
        self.columns
            .iter()
            .enumerate()
            .map(|(i, column)| widest(i, column))
            .collect()
    }

    /// Shortens flexible columns, the widest first, until the table fits or none can be shortened further.
    fn shrink(&self, shown: &[usize], widths: &mut [usize], width: usize) {
        loop {
            let excess = total_width(shown, widths).saturating_sub(width);
            let widest = shown
                .iter()
                .copied()
                .filter(|i| self.columns[*i].flexible && widths[*i] > MIN_WIDTH)
                .max_by_key(|i| widths[*i]);
            match widest {
                Some(i) if excess > 0 => widths[i] -= 1,
                _ => return,
            }
        }
    }
}

fn total_width(shown: &[usize], widths: &[usize]) -> usize {
    let columns: usize = shown.iter().map(|i| widths[*i]).sum();
    columns + GAP * shown.len().saturating_sub(1)
}

/// Shortens `text` to at most `width` columns, marking the cut with `…`.
pub(crate) fn shorten(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let mut short = String::new();
    let mut used = 0;
    for c in text.chars() {
        used += c.width().unwrap_or(0);
        if used + 1 > width {
            break;
        }
        short.push(c);
    }
    if width > 0 {
        short.push('…');
    }
    short
}

/// Returns `text` as a single line, with control characters replaced.
pub(crate) fn plain(text: &str) -> String {
    text.chars()
        .map(|c| match c {
            '\n' | '\t' => ' ',
            c if c.is_control() => '\u{fffd}',
            c => c,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> Table {
        let mut table = Table::new([
            Column::new("NAME"),
            Column::new("COUNT").right(),
            Column::new("IMAGE").flexible(),
            Column::new("NODES").flexible().drop_priority(1),
        ]);
        table.row([
            "env".into(),
            "7".into(),
            "bramble/env:latest".into(),
            "pi-3b".into(),
        ]);
        table.row(["日本".into(), "1200".into(), "x".into(), "pi-4b, pi-5".into()]);
        table
    }

    #[test]
    fn wide_characters_do_not_break_column_alignment() {
        assert_eq!(
            table().render(None, false),
            "NAME  COUNT  IMAGE               NODES\n\
             env       7  bramble/env:latest  pi-3b\n\
             日本   1200  x                   pi-4b, pi-5\n"
        );
    }

    #[test]
    fn columns_are_shortened_before_they_are_dropped() {
        let text = table().render(Some(40), false);
        assert!(text.lines().all(|line| line.width() <= 40), "{text}");
        assert!(
            text.contains("bramble/env") && text.contains('…') && text.contains("NODES"),
            "{text}"
        );
        let text = table().render(Some(24), false);
        assert!(text.lines().all(|line| line.width() <= 24), "{text}");
        assert!(!text.contains("NODES") && text.contains("IMAGE"), "{text}");
    }

    #[test]
    fn colour_codes_do_not_affect_column_width() {
        let mut table = Table::new([Column::new("STATE"), Column::new("WHAT")]);
        table.row([Cell::toned("up", Tone::Good), "a".into()]);
        assert!(table.render(None, true).contains("\x1b[32mup\x1b[0m     a"));
        assert!(!table.render(None, false).contains('\x1b'));
    }

    #[test]
    fn control_characters_in_cells_are_replaced() {
        let mut table = Table::new([Column::new("WHAT")]);
        table.row(["\x1b[2Jgone\nreally".into()]);
        assert_eq!(table.render(None, false), "WHAT\n\u{fffd}[2Jgone really\n");
    }

    #[test]
    fn shortening_never_splits_a_character() {
        assert_eq!(shorten("日本語", 5), "日本…");
        assert_eq!(shorten("日本語", 4), "日…");
        assert_eq!(shorten("abc", 3), "abc");
        assert_eq!(shorten("abc", 0), "");
    }
}
