//! Prints the daemon's lists as tables. The files in `tables/` define the route and the columns of each.

mod empty;
mod intents;
mod lab;
mod library;
mod loans;
mod machines;
mod market;
mod nodes;
mod partners;
mod ps;
mod queue;
mod volumes;

use std::{pin::pin, time::Duration};

use anyhow::Context as _;
use clap::Args;
use client::{PatientClient, error::NoDaemon, routes::ApiPath};
use daemon::{Listing, api::schema::Row};
use kernel::Time;
use serde::de::DeserializeOwned;
use serde_json::Value;

use self::empty::{EmptyTable, EntriesAt};
use super::response;
use crate::{
    cells::Cell as _,
    cli::{Global, TableArgs},
    terminal::{self, Narrowing},
};

pub(crate) use self::{
    empty::is_cut_off,
    intents::{FILTERED_JOBS, INTENTS, JOBS},
    library::{KEPT_FOLDERS, LIBRARY, LIBRARY_SUBSCRIPTIONS},
    loans::{EVICTIONS, LOANS},
    machines::{LABS, MACHINES},
    market::{ALLOCATIONS, CANDIDATES, CONTRACTS, FLAVOURS, RATINGS, RESERVATIONS, ROUTERS},
    nodes::{MEMBERS, PEERS, STATUS, TOKENS, USERS},
    partners::{
        DECISIONS, FEDERATIONS, FEDERATOR, FELLOWS, KNOWN, NETWORKS, PARTNERS, PROPOSALS, REQUESTS, SUBSCRIPTIONS,
        ZONES, registration_hint,
    },
    ps::{DISK, PS},
    queue::QUEUE,
    volumes::{HOSTED_VOLUMES, VOLUMES},
};

/// Refresh interval of a watched table.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
const NO_MATCH: &str = "nothing matches this --state";

/// The options of a table that a member combines with that of its lab's node.
#[derive(Debug, Args)]
pub(crate) struct LabTableArgs {
    /// Leave out the figures of your lab's node
    #[arg(long)]
    here: bool,
    #[command(flatten)]
    table: TableArgs,
}

/// A heading, and the function that formats a row's cell below it.
type Column<T> = (&'static str, fn(&T) -> String);

/// A table whose rows have type `T`.
pub(crate) struct Table<T: 'static> {
    /// `None` if its rows are part of another response.
    route: Option<fn() -> ApiPath>,
    /// The text to print when the table has no rows.
    empty: EmptyTable,
    columns: &'static [Column<T>],
    /// The headings of the columns that only appear if a row has a value for them.
    optional: &'static [&'static str],
    /// The ways to make it fit the terminal, the most harmless one first.
    narrowings: &'static [Narrowing],
    /// Returns a row's warning, if it has one; warnings are printed below the table.
    warning: fn(&T) -> Option<&str>,
    /// Returns a line about a row that has no column, since it seldom applies.
    note: fn(&T) -> Option<String>,
    /// Returns the key by which rows are sorted; those with the same key keep the daemon's order.
    order: fn(&T) -> (u32, Option<Time>),
}

impl<T: 'static> Table<T> {
    /// Defaults for the fields that most tables share.
    const PLAIN: Self = Self {
        route: None,
        empty: NOTHING,
        columns: &[],
        optional: &[],
        narrowings: &[],
        warning: |_| None,
        note: |_| None,
        order: |_| (0, None),
    };

    fn path(&self) -> anyhow::Result<ApiPath> {
        self.route.map(|route| route()).context("this table has no list of its own")
    }

    fn lines(&self, rows: &[T], width: usize) -> Vec<String> {
        let blank = None::<String>.cell();
        let is_shown = |(heading, cell): &&Column<T>| {
            !self.optional.contains(heading) || rows.iter().any(|row| cell(row) != blank)
        };
        let columns: Vec<_> = self.columns.iter().filter(is_shown).collect();
        let headings: Vec<_> = columns.iter().map(|(heading, _)| *heading).collect();
        let cells = |row| columns.iter().map(|(_, cell)| cell(row)).collect();
        let mut sorted: Vec<_> = rows.iter().collect();
        sorted.sort_by_key(|row| (self.order)(row));
        terminal::table_lines(&headings, &sorted.into_iter().map(cells).collect::<Vec<_>>(), self.narrowings, width)
    }
}

const NOTHING: EmptyTable = EmptyTable { text: "", remedy: None, kept: EntriesAt::Everywhere };

/// Prints a table, once or repeatedly until interrupted.
pub(crate) async fn show<T: DeserializeOwned + 'static>(
    global: &Global,
    table: &Table<T>,
    args: &TableArgs,
) -> anyhow::Result<()> {
    show_some(global, table, args, |_| true).await
}

/// Like [`show`], for a table that a member combines with that of its lab's node.
pub(crate) async fn show_with_lab<T: DeserializeOwned + 'static>(
    global: &Global,
    table: &Table<T>,
    args: &LabTableArgs,
) -> anyhow::Result<()> {
    let path = table.path()?.with_optional("here", args.here.then_some(true));
    show_rows(global, path, &table.empty, &args.table, &|_| true, &|rows| print_json_rows(table, rows)).await
}

/// Prints a table from the daemon or, if that is stopped, from the data directory.
pub(crate) async fn show_listing<T: Row + DeserializeOwned + 'static>(
    global: &Global,
    table: &Table<T>,
    listing: Listing,
    args: &TableArgs,
) -> anyhow::Result<()> {
    let no_daemon = match show(global, table, args).await {
        // Stored rows don't change, and `--api` may name the daemon of another data directory.
        Err(error) if error.is::<NoDaemon>() && !args.watch && global.api().is_none() => error,
        result => return result,
    };
    let data = global.data_dir();
    if !data.has_node().unwrap_or(false) {
        return Err(no_daemon);
    }
    let Some(json) = daemon::stored_listing(data.path(), listing) else {
        return Err(NoDaemon(format!("cannot read a stored copy of this list, and {no_daemon}")).into());
    };
    let rows = daemon::api::part_of_list::<T>(&json, args.state.clone(), args.limit.map(usize::from))
        .map_err(|refusal| anyhow::anyhow!(refusal.text()))?;
    terminal::eprint_line(
        "note: the daemon isn't running, so this is the state that it last stored, which may be out of date",
    );
    if global.json() {
        terminal::print_line(&serde_json::to_string_pretty(&rows)?)?;
    } else if !rows.is_empty() {
        print(table, &response::read::<Vec<T>>(&Value::Array(rows))?)?;
    } else if args.state.is_some() {
        terminal::print_line(NO_MATCH)?;
    } else {
        terminal::print_line(table.empty.text)?;
    }
    Ok(())
}

/// Prints the rows of a table that it `keeps`.
pub(crate) async fn show_some<T: DeserializeOwned + 'static>(
    global: &Global,
    table: &Table<T>,
    args: &TableArgs,
    keeps: impl Fn(&Value) -> bool,
) -> anyhow::Result<()> {
    show_rows(global, table.path()?, &table.empty, args, &keeps, &|rows| print_json_rows(table, rows)).await
}

fn print_json_rows<T: DeserializeOwned + 'static>(table: &Table<T>, rows: &Value) -> anyhow::Result<()> {
    print(table, &response::read::<Vec<T>>(rows)?)
}

/// The part of `show_some` that doesn't depend on the type of the rows, and so is compiled only once.
async fn show_rows(
    global: &Global,
    path: ApiPath,
    empty: &EmptyTable,
    TableArgs { watch, state, limit }: &TableArgs,
    keeps: &dyn Fn(&Value) -> bool,
    print_rows: &dyn Fn(&Value) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let client = global.client()?;
    let path = path.with_optional("state", state.as_ref()).with_optional("limit", *limit);
    let print = async |rows: &Value| match rows.as_array().map(Vec::as_slice) {
        Some([]) if state.is_some() => Ok(terminal::print_line(NO_MATCH)?),
        Some([]) => Ok(terminal::print_line(&empty.message(global, &client).await?)?),
        _ => print_rows(rows),
    };
    follow_rows(global, path, *watch, keeps, print).await
}

/// Reads from the API and prints the response, once or repeatedly until interrupted. `print` prints it for people.
pub(crate) async fn follow(
    global: &Global,
    path: impl Into<ApiPath>,
    watch: bool,
    print: impl AsyncFn(&Value) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    follow_rows(global, path.into(), watch, &|_| true, print).await
}

async fn follow_rows(
    global: &Global,
    path: ApiPath,
    watch: bool,
    keeps: &dyn Fn(&Value) -> bool,
    print: impl AsyncFn(&Value) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut closed = pin!(terminal::closed());
    let mut client = PatientClient::new(global.client()?);
    loop {
        let mut value = client.get(path.clone()).await?;
        value.as_array_mut().into_iter().for_each(|rows| rows.retain(keeps));
        if !global.json() {
            client.now().learn_names().await;
        }
        if watch && !global.json() {
            terminal::clear()?;
        }
        if global.json() {
            terminal::print_line(&if watch { value.to_string() } else { serde_json::to_string_pretty(&value)? })?;
        } else {
            print(&value).await?;
        }
        if !watch {
            return Ok(());
        }
        tokio::select! {
            () = tokio::time::sleep(REFRESH_INTERVAL) => {}
            error = &mut closed => return Err(error.into()),
        }
    }
}

/// Prints rows as a table.
pub(crate) fn print<T: 'static>(table: &Table<T>, rows: &[T]) -> anyhow::Result<()> {
    table.lines(rows, terminal::width()).iter().try_for_each(|line| terminal::print_line(line))?;
    rows.iter().filter_map(table.note).try_for_each(|note| terminal::print_line(&note))?;
    let warnings = rows.iter().filter_map(table.warning).map(terminal::escape_controls);
    warnings.into_iter().try_for_each(|warning| Ok(terminal::print_line(&format!("warning: {warning}"))?))
}
