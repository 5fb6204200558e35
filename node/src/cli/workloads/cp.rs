//! `tombolo cp`: copies a file or a folder from a container of a workload, or into one.

use std::path::Path;

use clap::Args;
use client::{Client, routes};
use rear_proto::tasks::JOB_FOLDER;

use super::{replica::ReplicaArgs, volume::interruptible};
use crate::{cli::Global, exit::WrongUsage};

#[derive(Debug, Args)]
pub(crate) struct CpArgs {
    /// The file or folder to copy, as a local path or as NAME:PATH in a workload; use FOLDER/. to copy only a folder's
    /// contents. In a job, a relative PATH starts in the working folder
    from: String,
    /// The destination, as a local path or as NAME:PATH; if it is an existing folder, the copy is placed inside it
    to: String,
    #[command(flatten)]
    replica: ReplicaArgs,
}

/// Returns the intent and the path in `NAME:PATH` or `NAME/TASK:PATH`; `None` for a local path.
fn remote(text: &str) -> Option<(&str, &str)> {
    let (name, path) = text.split_once(':')?;
    let (intent, task) = name.split_once('/').unwrap_or((name, "1"));
    let is_name = !intent.is_empty() && !intent.starts_with('.') && task.parse::<u32>().is_ok();
    is_name.then_some((name, path))
}

/// Returns the absolute path in a container. In a job with files, a relative one starts in the working folder.
async fn absolute(client: &Client, name: &str, path: &str) -> anyhow::Result<String> {
    if path.starts_with('/') {
        return Ok(format!("/{}", path.trim_start_matches('/')));
    }
    let intent = name.split_once('/').map_or(name, |(intent, _)| intent);
    let tasks = client.read(routes::intent(intent)).await?.tasks;
    let has_folder =
        tasks.is_some_and(|tasks| tasks.input.is_some() || !tasks.out.is_empty() || !tasks.out_files.is_empty());
    Ok(if has_folder { format!("{JOB_FOLDER}/work/{path}") } else { format!("/{path}") })
}

pub(crate) async fn cp(global: &Global, CpArgs { from, to, replica }: CpArgs) -> anyhow::Result<()> {
    match (remote(&from), remote(&to)) {
        (Some((name, path)), None) => {
            download(global, name, &replica, &absolute(&global.client()?, name, path).await?, &to).await
        }
        (None, Some((name, path))) => {
            let client = global.client()?;
            let path = absolute(&client, name, path).await?;
            client::cp::upload(&client, replica.route(&client, name, routes::write_files).await?, &from, &path).await
        }
        _ => Err(WrongUsage(
            "exactly one path must be in the form NAME:PATH; if a local path contains ':', put ./ in front of it"
                .into(),
        )
        .into()),
    }
}

async fn download(global: &Global, name: &str, replica: &ReplicaArgs, from: &str, to: &str) -> anyhow::Result<()> {
    if Path::new(from).file_name().is_none() {
        return Err(WrongUsage(format!(
            "cannot copy {from}: name a file or a folder, not the root folder or a path that ends in '..'"
        ))
        .into());
    }
    let client = global.client()?;
    let files = replica.route(&client, name, routes::files).await?;
    let service = replica.container.as_deref().or(replica.workload.as_deref());
    match client::cp::download(&client, files, name, service, from, to).await? {
        Some(in_volume) => interruptible(in_volume.download(&client)).await,
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colon_after_a_name_or_a_task_means_a_workload() {
        assert_eq!(remote("web:/etc/a:b"), Some(("web", "/etc/a:b")));
        assert_eq!(remote("batch/17:job"), Some(("batch/17", "job")));
        for local in ["web", "./a:b", "./1:b", "/tmp/a:b", "logs/a:b", ":a"] {
            assert_eq!(remote(local), None, "{local}");
        }
    }
}
