//! Reads the columns of a table, separated by commas, tabs or semicolons.
//!
//! The `csv` crate accepts stray quotation marks, and silently drops them or merges rows. This reader keeps or refuses them.

use std::collections::BTreeSet;

use anyhow::{Context as _, bail, ensure};
use worker::values::List;

/// As in Excel.
const MAX_COLUMNS: usize = 16_384;
/// Twenty columns for the largest job. Each cell takes about 50 bytes of a worker's memory.
const MAX_CELLS: usize = 2_000_000;

/// A table whose header has been read.
pub(super) struct Table<'a> {
    pub(super) header: Vec<String>,
    text: &'a str,
    rest: &'a str,
    delimiter: char,
    /// Whether the header has a space after its delimiters, so that such spaces aren't part of the values.
    is_padded: bool,
}

impl<'a> Table<'a> {
    /// Reads the header with the delimiter that yields the most columns, or else with the `usual` one.
    pub(super) fn open(text: &'a str, usual: char) -> Option<Self> {
        // Excel's way to name the delimiter.
        let first = text.split_once('\n').filter(|(line, _)| matches!(line.trim(), "sep=" | "sep=," | "sep=;"));
        let rest = first.map_or(text, |(_, rest)| rest).trim_start_matches(['\r', '\n']);
        let with = |delimiter| {
            let mut table = Self { header: Vec::new(), text, rest, delimiter, is_padded: true };
            table.header = table.row().ok()?.iter().map(|name| name.trim().to_owned()).collect();
            let mut others = rest.lines().next()?.split(delimiter).skip(1);
            table.is_padded = table.header.len() > 1 && others.all(|name| name.starts_with(' '));
            Some(table)
        };
        [';', ',', '\t', usual].into_iter().filter_map(with).max_by_key(|table| table.header.len())
    }

    /// Returns the columns with these names. `check` gets each row's number and values.
    pub(super) fn read(
        mut self,
        names: &BTreeSet<&str>,
        check: fn(usize, &str) -> anyhow::Result<()>,
    ) -> anyhow::Result<Vec<List>> {
        let header = std::mem::take(&mut self.header);
        let width = header.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        let used: Vec<_> = (0..width).filter(|at| names.contains(&*header[*at])).collect();
        let list = |at: &usize| List { name: Some(header[*at].clone()), values: Vec::new(), is_column: *at != used[0] };
        let (mut lists, mut count): (Vec<_>, _) = (used.iter().map(list).collect(), 0);
        while !self.rest.is_empty() {
            let before = &self.text[..self.text.len() - self.rest.len()];
            let line = || format!("line {}", before.matches('\n').count() + 1);
            let row = self.row().with_context(line)?;
            let Some(last) = row.iter().rposition(|cell| !cell.trim().is_empty()) else { continue };
            ensure!(
                row.len() >= width && last < header.len(),
                "{} has {} fields, but the header has {width}: give each column one value, in double quotes if it contains {:?}",
                line(),
                row.len(),
                self.delimiter
            );
            count += 1;
            check(count, &used.iter().map(|at| &*row[*at]).collect::<String>()).with_context(line)?;
            ensure!(count * used.len() <= MAX_CELLS, "it has more than {MAX_CELLS} values: use fewer rows or columns");
            lists.iter_mut().zip(&used).for_each(|(list, at)| list.values.push(row[*at].clone()));
        }
        Ok(lists)
    }

    fn row(&mut self) -> anyhow::Result<Vec<String>> {
        let mut row = vec![self.cell()?];
        while let Some(rest) = self.rest.strip_prefix(self.delimiter) {
            ensure!(row.len() < MAX_COLUMNS, "it has more than {MAX_COLUMNS} fields: remove some");
            self.rest = if self.is_padded { rest.trim_start_matches(' ') } else { rest };
            row.push(self.cell()?);
        }
        self.rest = self.rest.trim_start_matches(['\r', '\n']);
        Ok(row)
    }

    fn cell(&mut self) -> anyhow::Result<String> {
        let ends = [self.delimiter, '\r', '\n'];
        if let Some(inner) = self.rest.strip_prefix('"') {
            match split_at_quote(inner).map(|(cell, rest)| (cell, rest.trim_start_matches(' '))) {
                Some((cell, rest)) if rest.is_empty() || rest.starts_with(ends) => {
                    self.rest = rest;
                    return Ok(cell.replace("\"\"", "\""));
                }
                // Most programs write TSV without any quoting.
                _ if self.delimiter == '\t' => {}
                _ => bail!(
                    "a quotation mark is out of place: quote the whole value, and write each quotation mark \
                     inside it twice"
                ),
            }
        }
        let (cell, rest) = self.rest.split_at(self.rest.find(ends).unwrap_or(self.rest.len()));
        self.rest = rest;
        Ok(cell.to_owned())
    }
}

/// Returns the texts around the first quotation mark that isn't doubled.
fn split_at_quote(text: &str) -> Option<(&str, &str)> {
    let mut at = text.find('"')?;
    while text[at + 1..].starts_with('"') {
        at += 2 + text[at + 2..].find('"')?;
    }
    Some((&text[..at], &text[at + 1..]))
}
