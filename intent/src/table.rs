//! Reads tables of tasks or jobs, whose columns are separated by commas, tabs or semicolons.
//!
//! The `csv` crate accepts stray quotation marks, and silently drops them or merges rows. This reader keeps or refuses them.

/// As in Excel.
const MAX_COLUMNS: usize = 16_384;

/// A table whose header has been read.
#[derive(Debug)]
pub struct Table<'a> {
    pub header: Vec<String>,
    rest: &'a str,
    /// The number of the line on which `rest` begins.
    line: usize,
    delimiter: char,
    /// Whether the header has a space after its delimiters, so that such spaces aren't part of the values.
    is_padded: bool,
}

impl<'a> Table<'a> {
    /// Reads the header with the delimiter that yields the most columns, or else with the `usual` one.
    pub fn open(text: &'a str, usual: char) -> Option<Self> {
        Self::readings(text, usual, 0).into_iter().max_by_key(|table| table.header.len())
    }

    /// Skips some lines, such as a title, and reads the next one as a header with each delimiter. The `usual` one comes last.
    pub fn readings(text: &'a str, usual: char, lines: usize) -> Vec<Self> {
        // Excel's way to name the delimiter.
        let first = text.split_once('\n').filter(|(line, _)| matches!(line.trim(), "sep=" | "sep=," | "sep=;"));
        let mut rest = first.map_or(text, |(_, rest)| rest).trim_start_matches(['\r', '\n']);
        for _ in 0..lines {
            rest = rest.split_once('\n').unwrap_or_default().1.trim_start_matches(['\r', '\n']);
        }
        let with = |delimiter| {
            let mut table =
                Self { header: Vec::new(), rest, line: 1 + lines_before(text, rest), delimiter, is_padded: true };
            table.header = table.row().ok()?.iter().map(|name| name.trim().to_owned()).collect();
            let mut others = rest.lines().next()?.split(delimiter).skip(1);
            table.is_padded = table.header.len() > 1 && others.all(|name| name.starts_with(' '));
            Some(table)
        };
        [';', ',', '\t', usual].into_iter().filter_map(with).collect()
    }

    pub const fn delimiter(&self) -> char {
        self.delimiter
    }

    /// Returns the next row that isn't empty, with the number of its first line. It has a cell for each named column.
    pub fn next_row(&mut self) -> Result<Option<(usize, Vec<String>)>, String> {
        let width = self.header.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        while !self.rest.is_empty() {
            let line = self.line;
            let row = self.row().map_err(|why| format!("line {line}: {why}"))?;
            let Some(last) = row.iter().rposition(|cell| !cell.trim().is_empty()) else { continue };
            if row.len() < width || last >= self.header.len() {
                return Err(format!(
                    "line {line} has {} fields, but the header has {width}: give each column one value, in double quotes if it \
                     contains {:?}",
                    row.len(),
                    self.delimiter
                ));
            }
            return Ok(Some((line, row)));
        }
        Ok(None)
    }

    /// Returns the next line as it is written, with its number.
    pub fn peek_line(&self) -> Option<(usize, &'a str)> {
        Some((self.line, self.rest.lines().next()?))
    }

    pub fn skip_line(&mut self) {
        let start = self.rest;
        self.rest = start.split_once('\n').unwrap_or_default().1.trim_start_matches(['\r', '\n']);
        self.line += lines_before(start, self.rest);
    }

    fn row(&mut self) -> Result<Vec<String>, String> {
        let start = self.rest;
        let mut row = vec![self.cell()?];
        while let Some(rest) = self.rest.strip_prefix(self.delimiter) {
            if row.len() >= MAX_COLUMNS {
                return Err(format!("it has more than {MAX_COLUMNS} fields: remove some"));
            }
            self.rest = if self.is_padded { rest.trim_start_matches(' ') } else { rest };
            row.push(self.cell()?);
        }
        self.rest = self.rest.trim_start_matches(['\r', '\n']);
        self.line += lines_before(start, self.rest);
        Ok(row)
    }

    fn cell(&mut self) -> Result<String, &'static str> {
        let ends = [self.delimiter, '\r', '\n'];
        if let Some(inner) = self.rest.strip_prefix('"') {
            match split_at_quote(inner).map(|(cell, rest)| (cell, rest.trim_start_matches(' '))) {
                Some((cell, rest)) if rest.is_empty() || rest.starts_with(ends) => {
                    self.rest = rest;
                    return Ok(cell.replace("\"\"", "\""));
                }
                // Most programs write TSV without any quoting.
                _ if self.delimiter == '\t' => {}
                _ => {
                    return Err(
                        "a quotation mark is out of place: quote the whole value, and write each quotation mark \
                     inside it twice",
                    );
                }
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

/// Counts the line breaks in `text` before its ending `rest`.
fn lines_before(text: &str, rest: &str) -> usize {
    text[..text.len() - rest.len()].matches('\n').count()
}
