//! `tombolo node drain`: moves or ends everything that runs on this node.

use anyhow::bail;
use clap::Args;
use client::{routes, wait};
use daemon::api::schema::{Deal, DrainBody};
use kernel::Span;

use crate::{
    cli::{Global, output::response},
    terminal,
};

#[derive(Debug, Args)]
pub(crate) struct DrainArgs {
    /// Stop draining, and offer the node's capacity again
    #[arg(long)]
    end: bool,
    /// Drain the node even if that deletes the data in workloads' volumes
    #[arg(long, conflicts_with = "end")]
    delete_data: bool,
    /// Fail if workloads still run on this node after this time
    #[arg(long, default_value = "5m", value_name = "SPAN", conflicts_with = "end")]
    timeout: Span,
}

/// Drains this node, and waits until nothing of others or of its own intents runs on it.
pub(crate) async fn drain(global: &Global, DrainArgs { end, delete_data, timeout }: DrainArgs) -> anyhow::Result<()> {
    let client = global.client()?;
    let body = DrainBody { on: !end, delete_data };
    let ended = wait::until(async || {
        let response = client.post(routes::drain(), &body).await?;
        let is_draining = matches!(response::read(&response)?, Deal::Draining { draining: true, left: 1.. });
        Ok((!is_draining).then_some(response))
    });
    let Ok(response) = tokio::time::timeout(timeout.to_std(), ended).await else {
        bail!(
            "workloads are still running on this node after {timeout}: run `tombolo ps` to list them. The drain \
             continues until you run `tombolo node drain --end`"
        );
    };
    if global.json() {
        return terminal::print_json(&response?);
    }
    response?;
    Ok(terminal::print_line(if end {
        "this node is offering its capacity again"
    } else {
        "this node is drained, and won't accept workloads until you run `tombolo node drain --end`, even after a restart"
    })?)
}
