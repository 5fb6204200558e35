//! `tombolo evict`: keeps another node's workload off this machine.

use clap::Args;
use client::routes;
use daemon::api::schema::{EvictBody, Eviction};

use crate::{
    cells::Cell as _,
    cli::{
        Global, TableArgs,
        output::{response::print_response, tables},
    },
};

#[derive(Debug, Args)]
pub(crate) struct EvictArgs {
    /// A workload or one of its services, as `tombolo ps` names it; use OWNER/NAME if several owners have that name
    #[arg(required_unless_present = "list")]
    name: Option<String>,
    /// A message for the workload's owner
    #[arg(long, value_name = "TEXT", conflicts_with = "undo")]
    reason: Option<String>,
    /// Let the workload return
    #[arg(long)]
    undo: bool,
    /// List the evicted workloads
    #[arg(long, conflicts_with_all = ["name", "reason", "undo"])]
    list: bool,
}

pub(crate) async fn evict(global: &Global, args: EvictArgs) -> anyhow::Result<()> {
    let Some(workload) = args.name.filter(|_| !args.list) else {
        return tables::show(global, &tables::EVICTIONS, &TableArgs::default()).await;
    };
    let client = global.client()?;
    let response = if args.undo {
        client.delete(routes::eviction(&workload)).await?
    } else {
        client.post(routes::evict(), &EvictBody { workload, reason: args.reason }).await?
    };
    let line = |eviction: &Eviction| {
        if args.undo {
            format!("{} of {} may run here again", eviction.name.cell(), eviction.owner.cell())
        } else {
            outcome(global, eviction)
        }
    };
    print_response(global, &response, |all: Vec<Eviction>| all.iter().map(line).collect::<Vec<_>>().join("\n"))
}

/// Says that a workload is evicted, and how to undo that.
pub(crate) fn outcome(global: &Global, Eviction { owner, name, .. }: &Eviction) -> String {
    let undo = global.command(&format!("tombolo evict --undo {}", shell_words::quote(&format!("{owner}/{name}"))));
    format!(
        "{} of {} has stopped, and can't run on this machine again until you run `{}`",
        name.cell(),
        owner.cell(),
        undo.cell()
    )
}
