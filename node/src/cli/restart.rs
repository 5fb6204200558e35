//! `tombolo restart`: stops running workloads, and starts them again in their places.

use clap::Args;

use super::{Global, client::Client, complete, replica::ReplicaArgs, terminal};

#[derive(Debug, Args)]
pub(crate) struct RestartArgs {
    /// The intent's name, id, or a prefix of its id; NAME/17 is the replica that runs task 17
    #[arg(add = complete::intents())]
    id: String,
    /// Restart only this workload or replica
    #[arg(long)]
    workload: Option<String>,
}

pub(crate) async fn restart(global: &Global, RestartArgs { id, workload }: RestartArgs) -> anyhow::Result<()> {
    let client = Client::find(global)?;
    let text = format!("restarting {}{id}", workload.as_ref().map(|name| format!("{name} of ")).unwrap_or_default());
    let path = ReplicaArgs { workload, container: None }.path(&client, &id, "restart").await?;
    let response = client.post_empty(path).await?;
    Ok(terminal::print_line(&if global.json() { response.to_string() } else { text })?)
}
