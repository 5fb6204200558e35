//! Copies a file or a folder from a container of a workload, or into one.

mod pack;
mod stopped;
mod unpack;

use std::{
    io,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use daemon_schema::{ApiError, Submitted, Volume, VolumeState};
use rear_proto::Code;
use tokio::task::spawn_blocking;

use crate::{
    Client,
    connection::blob_writer,
    routes::{Bytes, Get, Post, Route},
    text::{Cell as _, listed_paths},
    volumes::{export, remote::Patience},
};

/// An archive without entries.
const EMPTY_ARCHIVE: [u8; 1024] = [0; 1024];

/// A path that no container has provided, but that is in a volume.
pub struct InVolume {
    volume: Volume,
    /// The path in the container, and in the volume.
    from: String,
    inner: PathBuf,
    root: PathBuf,
    /// Why the container hasn't provided it.
    refusal: anyhow::Error,
}

/// Copies from the container with these `files`. If that fails, returns the volume of `service` that can still be tried.
pub async fn download(
    client: &Client,
    files: Route<Get, Bytes>,
    name: &str,
    service: Option<&str>,
    from: &str,
    to: &str,
) -> anyhow::Result<Option<InVolume>> {
    let is_folder = Path::new(to).is_dir() || to.ends_with('/');
    let root = if is_folder { Path::new(to).join(name_of(from)) } else { to.into() };
    let refusal = match client.reader(files.with_query("path", from)).await {
        Ok(archive) => {
            let leave_out = leave_out(client);
            return spawn_blocking(move || unpack::unpack(archive, None, &root, leave_out)).await?.map(|()| None);
        }
        Err(refusal) => refusal,
    };
    match stopped::locate(client, name, service, from.as_ref(), &refusal).await? {
        Some((volume, inner)) => Ok(Some(InVolume { volume, from: from.to_owned(), inner, root, refusal })),
        None => Err(refusal),
    }
}

impl InVolume {
    pub async fn download(self, client: &Client) -> anyhow::Result<()> {
        let Self { volume, from, inner, root, refusal } = self;
        let leave_out = leave_out(client);
        match export::part(client, Patience::FOR_RESTART, &volume, &inner).await {
            Ok((archive, _folder)) => {
                spawn_blocking(move || unpack::unpack(archive, Some(&inner), &root, leave_out)).await?
            }
            Err(_) if volume.state == VolumeState::InUse => Err(refusal),
            Err(error) if error.downcast_ref() == Some(&volume_sync::Error::NotFound) => {
                anyhow::bail!("{from} was not found in the volume {}", volume.name)
            }
            Err(error) => Err(error.context(format!("cannot copy {from} from the volume {}", volume.name))),
        }
    }
}

/// Copies into the container with these `files`.
pub async fn upload(client: &Client, files: Route<Post<Bytes>, Submitted>, from: &str, to: &str) -> anyhow::Result<()> {
    let source = std::fs::canonicalize(from).with_context(|| format!("cannot read {from}"))?;
    let is_missing = |error: &anyhow::Error| {
        let refusal = error.downcast_ref::<ApiError>();
        refusal.is_some_and(|refusal| refusal.code() == Some(Code::NotFound)) && !to.ends_with('/')
    };
    // Only an existing folder accepts an archive.
    let (folder, name) = match client.upload(files.clone().with_query("path", to), EMPTY_ARCHIVE.into()).await {
        Ok(_) => (Path::new(to), name_of(from)),
        Err(error) => match Path::new(to).parent().zip(Path::new(to).file_name()) {
            Some((parent, name)) if is_missing(&error) => (parent, name.into()),
            _ => return Err(error),
        },
    };
    let path = files.with_query("path", folder.to_string_lossy());
    let leave_out = leave_out(client);
    let listing = spawn_blocking(move || pack::list(&source, &name, leave_out)).await??;
    let sender = client.clone();
    let changed = spawn_blocking(move || {
        let mut packed = Ok(Vec::new());
        let sent = blob_writer::send(&sender, path, |output| {
            packed = pack::pack(listing, output);
            Ok(())
        });
        match packed {
            // The daemon has closed the connection, and `sent` has the reason.
            Err(error) if error.downcast_ref().map(io::Error::kind) == Some(io::ErrorKind::ConnectionAborted) => {
                sent.and(Err(error))
            }
            packed => packed.and_then(|changed| sent.map(|_| changed)),
        }
    });
    let changed = changed.await??;
    // This isn't an error, because people often copy folders that have a growing log.
    if !changed.is_empty() {
        client.warn(&format!(
            "{} changed during the copy, so the container may have a mix of old and new data. If it needs \
             this data, copy it again when no program is writing to it",
            listed_paths(&changed)
        ));
    }
    Ok(())
}

/// Returns the name that a copy gets in an existing folder; an empty one if only the content of a folder is meant.
fn name_of(source: &str) -> PathBuf {
    let is_content = source.trim_end_matches('/').ends_with("/.");
    Path::new(source).file_name().filter(|_| !is_content).unwrap_or_default().into()
}

/// Returns a function that reports a path which isn't copied, with the reason.
fn leave_out(client: &Client) -> impl Fn(&Path, &str) + use<> {
    let client = client.clone();
    move |path, reason| client.note(&format!("left out {}: {reason}", path.to_string_lossy().cell()))
}
