//! Turns the columns of a table into the values of tasks.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use orchestrator::intent::table::Table;
use worker::values::List;

/// Twenty columns for the largest job. Each cell takes about 50 bytes of a worker's memory.
const MAX_CELLS: usize = 2_000_000;

/// Returns the columns with these names. `check` gets each row's number and values.
pub(super) fn read(
    mut table: Table<'_>,
    names: &BTreeSet<&str>,
    check: fn(usize, &str) -> anyhow::Result<()>,
) -> anyhow::Result<Vec<List>> {
    let header = &table.header;
    let used: Vec<_> =
        (0..header.len()).filter(|at| !header[*at].is_empty() && names.contains(&*header[*at])).collect();
    let list = |at: &usize| List { name: Some(header[*at].clone()), values: Vec::new(), is_column: *at != used[0] };
    let mut lists: Vec<_> = used.iter().map(list).collect();
    let mut count = 0;
    while let Some((line, row)) = table.next_row().map_err(anyhow::Error::msg)? {
        count += 1;
        check(count, &used.iter().map(|at| &*row[*at]).collect::<String>()).with_context(|| format!("line {line}"))?;
        ensure!(count * used.len() <= MAX_CELLS, "it has more than {MAX_CELLS} values: use fewer rows or columns");
        lists.iter_mut().zip(&used).for_each(|(list, at)| list.values.push(row[*at].clone()));
    }
    Ok(lists)
}
