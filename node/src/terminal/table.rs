//! Tables that fit their terminal.

use std::io;

use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr};

use super::{DIM, HEADING, print_line};

/// A way to make a table narrower. Each names its column by the heading.
#[derive(Debug, Clone, Copy)]
pub enum Narrowing {
    /// Shows only the start of the ids in a column, which commands accept, too.
    Shorten(&'static str),
    /// Replaces each text of a column with a shorter form.
    Abbreviate(&'static str, fn(&str) -> String),
    /// Cuts the texts of a column as far as needed, but not below this width.
    Cut(&'static str, usize),
    /// Leaves out a column.
    Hide(&'static str),
    /// Leaves out a column if all its cells have this usual text.
    HideUsual(&'static str, &'static str),
}

/// Number of characters shown of an id.
pub(crate) const SHORT_ID: usize = 12;
/// The space between two columns.
const GAP: usize = 2;

/// Prints rows below a heading, each column as wide as its widest cell.
///
/// To fit `width`, applies the `narrowings` in their order. If they are not enough, prints a single row as a list, and of several rows
/// the first columns.
pub fn table(heading: &[&str], rows: &[Vec<String>], narrowings: &[Narrowing], width: usize) -> io::Result<()> {
    lines(heading, rows, narrowings, width).iter().try_for_each(|line| print_line(line))
}

/// A column with its cells.
struct Column<'a> {
    heading: &'a str,
    cells: Vec<String>,
    /// The width down to which its texts may be cut, if they may.
    least: Option<usize>,
}

impl Column<'_> {
    fn width(&self) -> usize {
        self.cells.iter().map(|cell| shown_width(cell)).fold(self.heading.width(), usize::max)
    }

    fn least_width(&self) -> usize {
        self.least.map_or_else(|| self.width(), |least| least.max(self.heading.width()).min(self.width()))
    }
}

pub(crate) fn lines(heading: &[&str], rows: &[Vec<String>], narrowings: &[Narrowing], width: usize) -> Vec<String> {
    let cells = |at: usize| rows.iter().map(|row| row.get(at).cloned().unwrap_or_default()).collect();
    let mut columns: Vec<_> =
        heading.iter().enumerate().map(|(at, heading)| Column { heading, cells: cells(at), least: None }).collect();
    let fits = |columns: &[Column<'_>]| total(columns.iter().map(Column::least_width)) <= width;
    for narrowing in narrowings {
        if fits(&columns) {
            break;
        }
        narrowing.apply(&mut columns);
    }
    if let [row] = rows
        && !fits(&columns)
    {
        return list(heading, row);
    }
    while columns.len() > 1 && !fits(&columns) {
        columns.pop();
    }
    let mut widths: Vec<_> = columns.iter().map(Column::width).collect();
    for narrowing in narrowings {
        let Narrowing::Cut(name, _) = narrowing else { continue };
        let excess = total(widths.iter().copied()).saturating_sub(width);
        for (column, width) in columns.iter().zip(&mut widths).filter(|(column, _)| column.heading == *name) {
            *width = width.saturating_sub(excess).max(column.least_width());
        }
    }
    let mut lines = vec![format!("{HEADING}{}{HEADING:#}", line(columns.iter().map(|column| column.heading), &widths))];
    lines.extend((0..rows.len()).map(|row| line(columns.iter().map(|column| column.cells[row].as_str()), &widths)));
    let hidden: Vec<_> =
        heading.iter().copied().filter(|name| columns.iter().all(|column| column.heading != *name)).collect();
    if !hidden.is_empty() {
        lines.push(format!("{DIM}`-o wide` also shows {}{DIM:#}", hidden.join(", ")));
    }
    lines
}

impl Narrowing {
    fn apply(self, columns: &mut Vec<Column<'_>>) {
        match self {
            Self::Shorten(name) => {
                let cells =
                    columns.iter_mut().filter(|column| column.heading == name).flat_map(|column| &mut column.cells);
                cells.for_each(|id| *id = id.chars().take(SHORT_ID).collect());
            }
            Self::Abbreviate(name, short) => {
                let cells =
                    columns.iter_mut().filter(|column| column.heading == name).flat_map(|column| &mut column.cells);
                cells.for_each(|text| *text = short(text));
            }
            Self::Cut(name, least) => {
                columns
                    .iter_mut()
                    .filter(|column| column.heading == name)
                    .for_each(|column| column.least = Some(least));
            }
            Self::Hide(name) => columns.retain(|column| column.heading != name),
            Self::HideUsual(name, usual) => {
                columns.retain(|column| column.heading != name || column.cells.iter().any(|cell| cell != usual));
            }
        }
    }
}

/// Returns the width of a text without its colours. Some letters take two columns.
fn shown_width(text: &str) -> usize {
    anstream::adapter::strip_str(text).map(UnicodeWidthStr::width).sum()
}

fn total(widths: impl ExactSizeIterator<Item = usize>) -> usize {
    GAP * widths.len().saturating_sub(1) + widths.sum::<usize>()
}

fn line<'a>(cells: impl Iterator<Item = &'a str>, widths: &[usize]) -> String {
    let padded: Vec<_> = cells.zip(widths).map(|(cell, width)| padded(cut(cell, *width), *width)).collect();
    padded.join(&" ".repeat(GAP)).trim_end().to_owned()
}

/// Fills a text with spaces.
fn padded(mut text: String, width: usize) -> String {
    let missing = width.saturating_sub(shown_width(&text));
    text.extend(std::iter::repeat_n(' ', missing));
    text
}

/// Returns one line for each cell of a row.
fn list(heading: &[&str], row: &[String]) -> Vec<String> {
    let width = heading.iter().map(|name| name.width()).max().unwrap_or_default();
    heading.iter().zip(row).map(|(name, cell)| format!("{HEADING}{name:width$}{HEADING:#}  {cell}")).collect()
}

/// Shortens a text to at most `width` columns; an ellipsis marks the cut.
fn cut(text: &str, width: usize) -> String {
    if shown_width(text) <= width {
        return text.to_owned();
    }
    let mut left = width.saturating_sub(1);
    let fits = |letter: &char| {
        let taken = letter.width().unwrap_or_default();
        let fits = taken <= left;
        left = left.saturating_sub(taken);
        fits
    };
    text.chars().take_while(fits).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(rows: &[Vec<String>], width: usize) -> Vec<String> {
        narrowed(rows, &[Narrowing::Cut("B", 5), Narrowing::Cut("A", 4)], width)
    }

    fn narrowed(rows: &[Vec<String>], narrowings: &[Narrowing], width: usize) -> Vec<String> {
        let lines = lines(&["A", "B", "CITY"], rows, narrowings, width);
        lines.iter().map(|line| anstream::adapter::strip_str(line).to_string()).collect()
    }

    fn row(first: &str, second: &str) -> Vec<String> {
        vec![first.to_owned(), second.to_owned(), "Z".to_owned()]
    }

    #[test]
    fn a_row_is_cut_until_it_fits() {
        let long = [row("0123456789", "abcdefghij")];
        assert_eq!(shown(&long, 28)[1], "0123456789  abcdefghij  Z");
        assert_eq!(shown(&long, 25)[1], "0123456789  abcdef…  Z");
        assert_eq!(shown(&long, 20)[1], "012345…  abcd…  Z");
        assert_eq!(shown(&[row("x", "y")], 80), ["A  B  CITY", "x  y  Z"]);
    }

    #[test]
    fn a_table_gives_up_only_as_much_as_it_must() {
        let rows = [row("0123456789abcdef", "abcdefghij")];
        let narrowings = [Narrowing::Shorten("A"), Narrowing::Cut("B", 8), Narrowing::Hide("A")];
        let at = |width| narrowed(&rows, &narrowings, width)[1..].to_vec();
        assert_eq!(at(34), ["0123456789abcdef  abcdefghij  Z"]);
        assert_eq!(at(30), ["0123456789ab  abcdefghij  Z"]);
        assert_eq!(at(28), ["0123456789ab  abcdefg…  Z"]);
        assert_eq!(at(27), ["abcdefghij  Z", "`-o wide` also shows A"], "the cut column gets the free space");
    }

    #[test]
    fn a_column_with_an_unusual_text_stays() {
        let narrowings = [Narrowing::HideUsual("A", "usual"), Narrowing::Hide("B")];
        assert_eq!(narrowed(&[row("usual", "12345"), row("usual", "2")], &narrowings, 12)[0], "B      CITY");
        assert_eq!(narrowed(&[row("usual", "12345"), row("other", "2")], &narrowings, 12)[0], "A      CITY");
    }

    #[test]
    fn colours_shift_nothing() {
        let rows = [row(&format!("{HEADING}up{HEADING:#}"), "1"), row("down", "2")];
        assert_eq!(shown(&rows, 80), ["A     B  CITY", "up    1  Z", "down  2  Z"]);
    }

    #[test]
    fn letters_that_take_two_columns_shift_nothing() {
        let rows = [row("東京", "JP"), row("Torino", "IT")];
        assert_eq!(shown(&rows, 80), ["A       B   CITY", "東京    JP  Z", "Torino  IT  Z"]);
        assert_eq!((cut("東京都", 5), cut("東京都", 4)), ("東京…".to_owned(), "東…".to_owned()));
    }

    #[test]
    fn a_single_row_that_never_fits_is_a_list() {
        assert_eq!(shown(&[row("0123456789", "abcdefghij")], 9), ["A     0123456789", "B     abcdefghij", "CITY  Z"]);
    }

    #[test]
    fn several_rows_keep_the_first_columns_and_name_the_others() {
        let rows = [row("0123456789", "abcdefghij"), row("x", "y")];
        assert_eq!(shown(&rows, 12), ["A      B", "0123…  abcd…", "x      y", "`-o wide` also shows CITY"]);
        assert_eq!(shown(&rows, 1), ["A", "012…", "x", "`-o wide` also shows B, CITY"], "at least one column");
    }
}
