//! Shows the reservations and contracts of a request for capacity, whose id is the same at every hop.

use clap::Args;
use client::{read, routes};
use daemon::api::schema::Deal;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{
    cells::{Cell as _, short_node_id},
    cli::{
        Global, TableArgs,
        output::tables::{self, Table},
    },
    terminal,
};

#[derive(Debug, Args)]
pub(crate) struct RequestTableArgs {
    #[command(flatten)]
    table: TableArgs,
    /// Show only the rows of the request with this id, or a prefix of it; the borrower finds the id with
    /// `tombolo intents show NAME --steps -v`
    #[arg(long, value_name = "ID", value_parser = id_prefix, conflicts_with = "limit")]
    request: Option<String>,
}

/// Prints the contracts or the reservations: all of them, or those of one request.
pub(crate) async fn list<T: DeserializeOwned + 'static>(
    global: &Global,
    table: &Table<T>,
    args: RequestTableArgs,
) -> anyhow::Result<()> {
    tables::show_some(global, table, &args.table, |row| match &args.request {
        Some(prefix) => row["request"].as_str().is_some_and(|id| id.starts_with(prefix.as_str())),
        None => true,
    })
    .await
}

/// For `-v`: prints what RESERVE_FLAVOUR has carried for the reservation or the contract in a response.
pub(super) async fn print_order(global: &Global, response: &Value) -> anyhow::Result<()> {
    if !global.is_verbose() || global.json() {
        return Ok(());
    }
    let client = global.client()?;
    let order = match read::<Deal>(response)? {
        Deal::Held { reservation, .. } => {
            let rows = client.read(routes::reservations()).await?;
            let row = rows.into_iter().find(|row| row.id == reservation);
            row.map(|row| (row.request, row.seller, row.flavour, row.partition))
        }
        Deal::Signed { contract, .. } => {
            let rows = client.read(routes::contracts()).await?;
            let row = rows.into_iter().find(|row| row.id == contract);
            row.map(|row| (row.request, row.seller, row.flavour, row.partition))
        }
        Deal::Offered { .. } | Deal::Withdrawn { .. } | Deal::Draining { .. } | Deal::Released { .. } => None,
    };
    let Some((request, seller, flavour, amount)) = order else { return Ok(()) };

    client.learn_names().await;
    terminal::print_line(&format!("asked {} to reserve capacity (RESERVE_FLAVOUR)", short_node_id(&seller)))?;
    terminal::print_line(&format!("amount: {amount}"))?;
    terminal::print_line(&format!("flavour: {flavour}"))?;
    Ok(terminal::print_line(&format!("request: {}", request.cell()))?)
}

/// Parses a request's id, or its first characters.
fn id_prefix(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || !text.chars().all(|character| character.is_ascii_hexdigit()) {
        return Err("expected the hexadecimal id of a request, which `tombolo intents show NAME --steps -v` prints");
    }
    Ok(text.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_workloads_name_is_not_the_id_of_a_request() {
        assert_eq!(id_prefix("7BFB6e").as_deref(), Ok("7bfb6e"));
        assert!(id_prefix("hello").is_err());
        assert!(id_prefix("").is_err());
    }
}
