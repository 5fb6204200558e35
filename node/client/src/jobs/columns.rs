//! Turns the columns of a table into the values of tasks.

use std::collections::BTreeSet;

use anyhow::{Context as _, bail, ensure};
use orchestrator::intent::table::Table;
use worker::values::List;

use crate::text;

/// Twenty columns for the largest job. Each cell takes about 50 bytes of a worker's memory.
const MAX_CELLS: usize = 2_000_000;
/// The most lines of a title, or of comments, above a header.
const MAX_TITLE_LINES: usize = 20;
/// The most columns that an error lists.
const MAX_LISTED: usize = 30;
/// Shorter names differ by one letter too often, as `x1` and `x2` do.
const MIN_MISTYPED_LENGTH: usize = 4;
/// The words with which a short program of awk or sed starts, as in `{print}`.
const STATEMENTS: [&str; 9] = ["print", "printf", "next", "nextfile", "exit", "getline", "p", "d", "q"];

/// Returns the table whose header has the most of these names, with the number of lines above that header.
pub(super) fn find_header<'a>(text: &'a str, delimiter: char, names: &BTreeSet<&str>) -> Option<(Table<'a>, usize)> {
    let mut best = None;
    let mut most_matches = 0;
    for title_lines in 0..=MAX_TITLE_LINES {
        let readings = Table::readings(text, delimiter, title_lines).into_iter();
        let Some(table) = readings.max_by_key(|table| (named_columns(&table.header, names).len(), table.header.len()))
        else {
            continue;
        };
        let matches = named_columns(&table.header, names).len();
        // A single name may just be a value in a row of another table.
        if matches > most_matches && (matches > 1 || is_below_title(text, &table, title_lines)) {
            most_matches = matches;
            best = Some((table, title_lines));
        }
    }
    best
}

/// Returns whether each line above a header is a comment, or has too few values to be a row.
fn is_below_title(text: &str, table: &Table<'_>, title_lines: usize) -> bool {
    let width = |cells: &[String]| cells.iter().filter(|cell| !cell.is_empty()).count();
    if table.header.len() == 1 && title_lines == 1 {
        return true;
    }
    for line in 0..title_lines {
        let Some(above) = Table::readings(text, table.delimiter(), line).pop() else { continue };
        let is_comment = above.header.first().is_some_and(|cell| cell.starts_with('#'));
        if !is_comment && width(&above.header) >= width(&table.header) {
            return false;
        }
    }
    true
}

/// Returns whether a text in braces is more likely a program than a placeholder.
pub(super) fn is_code(name: &str) -> bool {
    name.split(' ').next().is_some_and(|word| STATEMENTS.contains(&word))
}

/// Returns the columns whose names have a letter and are in the command. `{2}` alone is more likely a part of a regular expression.
pub(super) fn named_columns<'a>(header: &[String], names: &BTreeSet<&'a str>) -> Vec<(usize, &'a str)> {
    let mut columns = used_columns(header, names);
    columns.retain(|(_, name)| name.contains(char::is_alphabetic));
    columns
}

/// Returns the position of each column that the command names, with the name as the command spells it.
fn used_columns<'a>(header: &[String], names: &BTreeSet<&'a str>) -> Vec<(usize, &'a str)> {
    let mut columns = Vec::new();
    for (position, column) in header.iter().enumerate().filter(|(_, column)| !column.is_empty()) {
        let exact = names.get(column.as_str());
        if let Some(name) = exact.or_else(|| names.iter().find(|name| is_in_other_case(name, column, header))) {
            columns.push((position, *name));
        }
    }
    columns
}

fn is_in_other_case(name: &str, column: &str, header: &[String]) -> bool {
    let is_other_column = header.iter().any(|other| other == name);
    let is_awk = name.len() > 1 && is_code(name);
    name.to_lowercase() == column.to_lowercase() && !is_other_column && !is_awk
}

/// Returns the columns with these names, and notes about comments and the first odd row. `check` gets each row's number and values.
pub(super) fn read(
    mut table: Table<'_>,
    names: &BTreeSet<&str>,
    check: fn(usize, &str) -> anyhow::Result<()>,
) -> anyhow::Result<(Vec<List>, Vec<String>)> {
    let used = used_columns(&table.header, names);
    check_spelling(&table.header, &used, names)?;
    let mut lists = Vec::new();
    for (_, name) in &used {
        lists.push(List { name: Some((*name).to_owned()), values: Vec::new(), is_column: !lists.is_empty() });
    }
    let mut count = 0;
    let mut note = None;
    let mut comments = 0;
    // The rows that may have been commented out, or else start with a value such as `#ff0000`.
    let mut doubtful = Vec::new();
    while let Some((line, written)) = table.peek_line() {
        let is_comment = is_comment(written, &table);
        if is_comment || written.chars().all(|c| c == table.delimiter() || c.is_whitespace()) {
            comments += usize::from(is_comment);
            table.skip_line();
            continue;
        }
        if written.starts_with('#') {
            doubtful.push(line);
        }
        let Some((line, row)) = table.next_row().map_err(anyhow::Error::msg)? else { break };
        count += 1;
        let values: String = used.iter().map(|(position, _)| row[*position].as_str()).collect();
        check(count, &values).with_context(|| format!("line {line}"))?;
        ensure!(count * used.len() <= MAX_CELLS, "it has more than {MAX_CELLS} values: use fewer rows or columns");
        let breaks: usize = row.iter().map(|cell| cell.matches('\n').count()).sum();
        if breaks > 0 && note.is_none() {
            note = Some(format!(
                "lines {line} to {} are one task, because a value in quotation marks spans them",
                line + breaks
            ));
        }
        if note.is_none() && used.iter().all(|(position, _)| row[*position] == table.header[*position]) {
            note = Some(format!("line {line} looks like another header, but becomes a task"));
        }
        for (list, (position, _)) in lists.iter_mut().zip(&used) {
            list.values.push(row[*position].clone());
        }
    }
    if let Some(line) = doubtful.first().filter(|_| doubtful.len() < count) {
        bail!(
            "line {line} starts with #, but looks like a row: if it is a comment, put a space after the #, and otherwise \
             put its first value in double quotes"
        );
    }
    let skipped = (comments > 0).then(|| format!("skipped {}", text::count(comments, "comment")));
    Ok((lists, skipped.into_iter().chain(note).collect()))
}

/// Returns whether a line below the header is clearly no row. QIIME 2 gives the types of its columns after `#q2:`.
fn is_comment(line: &str, table: &Table<'_>) -> bool {
    let Some(rest) = line.trim_start_matches(' ').strip_prefix('#') else { return false };
    let lacks_columns = table.header.len() > 1 && !rest.contains(table.delimiter());
    rest.is_empty() || rest.starts_with([' ', '#']) || rest.starts_with("q2:") || lacks_columns
}

/// Refuses a placeholder that is no column, but almost the name of one that the command doesn't use.
fn check_spelling(header: &[String], used: &[(usize, &str)], names: &BTreeSet<&str>) -> anyhow::Result<()> {
    for name in names.iter().filter(|name| !is_code(name) && !used.iter().any(|(_, known)| known == *name)) {
        for (position, column) in header.iter().enumerate() {
            if !used.iter().any(|(known, _)| *known == position) && is_similar(name, column) {
                bail!(
                    "it has no column '{name}': write {{{column}}} in the command. Its columns are {}",
                    listed(header)
                );
            }
        }
    }
    Ok(())
}

fn is_similar(one: &str, other: &str) -> bool {
    let letters = |text: &str| text.to_lowercase().replace([' ', '_', '-'], "");
    let one = letters(one);
    let other = letters(other);
    if one.len().max(other.len()) < MIN_MISTYPED_LENGTH {
        return !one.is_empty() && one == other;
    }
    one.len().abs_diff(other.len()) <= 1 && strsim::damerau_levenshtein(&one, &other) <= 1
}

/// Lists the columns of a table as placeholders.
pub(super) fn listed(header: &[String]) -> String {
    let named = header.iter().filter(|column| !column.is_empty());
    let mut columns: Vec<_> = named.map(|column| format!("{{{column:.40}}}")).collect();
    if columns.len() > MAX_LISTED {
        columns.truncate(MAX_LISTED);
        columns.push("…".to_owned());
    }
    columns.join(", ")
}
