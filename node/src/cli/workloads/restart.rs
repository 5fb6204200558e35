//! `tombolo restart`: stops running workloads, and starts them again in their places.

use clap::Args;
use client::{read, routes};
use daemon::api::schema::Restarted;

use super::replica::ReplicaArgs;
use crate::{
    cells::Cell as _,
    cli::{Global, arguments::complete},
    terminal,
};

#[derive(Debug, Args)]
pub(crate) struct RestartArgs {
    /// The workload's name, id, or a prefix of its id. For a job, use NAME/17 to select the replica that runs task 17
    #[arg(add = complete::intents())]
    id: String,
    /// Restart only this service, workload or replica
    #[arg(conflicts_with = "workload", add = complete::services())]
    service: Option<String>,
    /// An alternative to the SERVICE argument
    #[arg(long, visible_alias = "service", add = complete::services())]
    workload: Option<String>,
}

pub(crate) async fn restart(global: &Global, RestartArgs { id, service, workload }: RestartArgs) -> anyhow::Result<()> {
    let client = global.client()?;
    let workload = workload.or(service);
    let text = format!("restarting {}{id}", workload.as_ref().map(|name| format!("{name} of ")).unwrap_or_default());
    let path = ReplicaArgs { workload, container: None }.route(&client, &id, routes::restart).await?;
    let response = client.post_empty(path).await?;
    if let Restarted { note: Some(note), .. } = read(&response)? {
        terminal::eprint_line(&format!("note: {}", note.cell()));
    }
    Ok(terminal::print_line(&if global.json() { response.to_string() } else { text })?)
}
