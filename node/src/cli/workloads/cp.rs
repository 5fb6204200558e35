//! `tombolo cp`: copies a file or a folder from a container of a workload, or into one.

mod pack;
mod stopped;
mod unpack;
mod written;

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Args;
use daemon::api::schema::{ApiError, VolumeState};
use futures::stream;
use kernel::Span;
use rear_proto::Code;
use tokio::{sync::mpsc, task::spawn_blocking};

use super::{
    replica::ReplicaArgs,
    volume::{
        export,
        remote::{Patience, interruptible},
    },
};
use crate::cli::{
    Global,
    cells::listed_paths,
    client::{Client, api_path::ApiPath},
    exit::WrongUsage,
    terminal,
};

/// An archive without entries.
const EMPTY_ARCHIVE: [u8; 1024] = [0; 1024];
/// Enough for either node to restart.
const PATIENCE: Patience = Patience { timeout: Span::secs(60) };

#[derive(Debug, Args)]
pub(crate) struct CpArgs {
    /// The file or folder to copy, as a local path or as NAME:PATH in a workload; use FOLDER/. to copy only a folder's
    /// contents
    from: String,
    /// The destination, as a local path or as NAME:PATH; if it is an existing folder, the copy is placed inside it
    to: String,
    #[command(flatten)]
    replica: ReplicaArgs,
}

/// Returns the intent and the absolute path in `NAME:PATH` or `NAME/TASK:PATH`; `None` for a local path.
fn remote(text: &str) -> Option<(&str, String)> {
    let (name, path) = text.split_once(':')?;
    let (intent, task) = name.split_once('/').unwrap_or((name, "1"));
    let is_name = !intent.is_empty() && !intent.starts_with('.') && task.parse::<u32>().is_ok();
    is_name.then(|| (name, format!("/{}", path.trim_start_matches('/'))))
}

/// Returns the name that a copy gets in an existing folder; an empty one if only the content of a folder is meant.
fn name_of(source: &str) -> PathBuf {
    let is_content = source.trim_end_matches('/').ends_with("/.");
    Path::new(source).file_name().filter(|_| !is_content).unwrap_or_default().into()
}

fn leave_out(path: &Path, reason: &str) {
    let path = terminal::escape_controls(&path.to_string_lossy());
    terminal::eprint_line(&format!("note: left out {path}: {reason}"));
}

pub(crate) async fn cp(global: &Global, CpArgs { from, to, replica }: CpArgs) -> anyhow::Result<()> {
    match (remote(&from), remote(&to)) {
        (Some((name, path)), None) => download(global, name, &replica, &path, &to).await,
        (None, Some((name, path))) => {
            let client = Client::find(global)?;
            upload(&client, replica.path(&client, name, "files").await?, &from, &path).await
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
    let is_folder = Path::new(to).is_dir() || to.ends_with('/');
    let root = if is_folder { Path::new(to).join(name_of(from)) } else { to.into() };
    let client = Client::find(global)?;
    let files = replica.path(&client, name, "files").await?;
    let refusal = match client.reader(files.with_query("path", from)?).await {
        Ok(archive) => return spawn_blocking(move || unpack::unpack(archive, None, &root, leave_out)).await?,
        Err(refusal) => refusal,
    };
    let service = replica.container.as_deref().or(replica.workload.as_deref());
    let Some((volume, inner)) = stopped::locate(&client, name, service, from.as_ref()).await? else {
        return Err(refusal);
    };
    interruptible(async {
        match export::part(global, PATIENCE, &volume, &inner).await {
            Ok((archive, _folder)) => {
                spawn_blocking(move || unpack::unpack(archive, Some(&inner), &root, leave_out)).await?
            }
            Err(_) if volume.state == VolumeState::InUse => Err(refusal),
            Err(error) if error.downcast_ref() == Some(&volume_sync::Error::NotFound) => {
                anyhow::bail!("{from} was not found in the volume {}", volume.name)
            }
            Err(error) => Err(error.context(format!("cannot copy {from} from the volume {}", volume.name))),
        }
    })
    .await
}

async fn upload(client: &Client, files: ApiPath, from: &str, to: &str) -> anyhow::Result<()> {
    let source = std::fs::canonicalize(from).with_context(|| format!("cannot read {from}"))?;
    let is_missing = |error: &anyhow::Error| {
        let refusal = error.downcast_ref::<ApiError>();
        refusal.is_some_and(|refusal| refusal.code() == Some(Code::NotFound)) && !to.ends_with('/')
    };
    // Only an existing folder accepts an archive.
    let (folder, name) = match client.upload(files.clone().with_query("path", to)?, EMPTY_ARCHIVE.into()).await {
        Ok(_) => (Path::new(to), name_of(from)),
        Err(error) => match Path::new(to).parent().zip(Path::new(to).file_name()) {
            Some((parent, name)) if is_missing(&error) => (parent, name.into()),
            _ => return Err(error),
        },
    };
    let path = files.with_query("path", &folder.to_string_lossy())?;
    let listing = spawn_blocking(move || pack::list(&source, &name, leave_out)).await??;
    let (pieces, mut packed) = mpsc::channel(1);
    let packing = spawn_blocking(move || pack::pack(listing, pieces));
    let sent = client.upload_pieces(path, stream::poll_fn(move |context| packed.poll_recv(context))).await;
    let changed = match packing.await? {
        // The daemon has closed the connection, and `sent` has the reason.
        Err(error) if crate::cli::exit::is_closed(&error) => return sent.map(drop),
        packed => packed?,
    };
    sent?;
    // This isn't an error, because people often copy folders that have a growing log.
    if !changed.is_empty() {
        terminal::eprint_line(&format!(
            "warning: {} changed during the copy, so the container may have a mix of old and new data. If it needs \
             this data, copy it again when no program is writing to it",
            listed_paths(&changed)
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colon_after_a_name_or_a_task_means_a_workload() {
        assert_eq!(remote("web:/etc/a:b"), Some(("web", "/etc/a:b".to_owned())));
        assert_eq!(remote("batch/17:job"), Some(("batch/17", "/job".to_owned())));
        for local in ["web", "./a:b", "./1:b", "/tmp/a:b", "logs/a:b", ":a"] {
            assert_eq!(remote(local), None, "{local}");
        }
    }
}
