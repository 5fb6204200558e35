//! Saves a volume as a tar archive.

use std::{
    borrow::Borrow,
    io::{self, Write},
    path::Path,
};

use anyhow::Context as _;
use daemon_schema::{Volume, VolumeState};
use tokio::task::spawn_blocking;
use volume_sync::{Error, Holes, Progress, Store, Transfer, VolumeId, Volumes};

use super::{
    backup, meter,
    output::Output,
    remote::{self, Patience},
    select,
    staging::{self, Archive, SNAPSHOT},
};
use crate::{Client, delivery::staging::Temporary, error::WrongUsage, events::Metered};

/// Saves a volume of a backup, which `open` returns the output for.
pub async fn export_backup(
    client: &Client,
    name: &str,
    number: u64,
    open: impl FnOnce() -> anyhow::Result<Output>,
) -> anyhow::Result<()> {
    let (application, volume) = select::split(name);
    let volume = volume.ok_or_else(|| WrongUsage("give the volume's full name, as APP/VOLUME".into()))?;
    let mut archive = backup::archive(client, application, number, volume, Holes::Zeros).await?;
    save(client, open()?, move |to| Ok(io::copy(&mut archive, to).map(drop)?)).await
}

pub async fn export(client: &Client, patience: Patience, volume: &Volume, output: Output) -> anyhow::Result<()> {
    let temporary;
    let folder = match &output {
        Output::File { partial, .. } => partial,
        Output::Stream(_) => {
            temporary = staging::temporary()?;
            temporary.path()
        }
    };
    let cannot = || format!("cannot export {}", volume.name);
    let store = staging::open(folder).with_context(cannot)?;
    // Later passes correct the first one if the workload runs, which needs the store.
    let archive =
        if volume.state == VolumeState::InUse { None } else { output.open_unfinished().with_context(cannot)? };
    let downloaded = match &archive {
        Some(file) => {
            // With one sink for all attempts, no write of an earlier one can come late.
            let sink = Volumes::tar_file(file.try_clone()?);
            copy(client, patience, volume, Path::new(""), || &sink).await
        }
        None => download(client, patience, volume, Path::new(""), &store, folder).await,
    };
    let cannot_resume = |error: &anyhow::Error| match error.downcast_ref() {
        Some(Error::NotFound | Error::Incomplete) => true,
        // Other programs need the space.
        Some(Error::DiskFull) => archive.is_some(),
        _ => false,
    };
    if downloaded.as_ref().is_err_and(cannot_resume) {
        let _ = std::fs::remove_dir_all(folder);
    }
    downloaded.with_context(cannot)?;
    let Some(archive) = archive else {
        return save(client, output, move |to| Ok(store.write_tar(SNAPSHOT, VolumeId::ONLY, Holes::Zeros, to)?)).await;
    };
    let finishing = meter::waiting(client, "writing the archive", spawn_blocking(move || output.finish(&archive)));
    finishing.await?.context("cannot finish the archive")
}

/// Returns a file or folder of a volume as an archive, which can be read for as long as the temporary folder exists.
pub async fn part(
    client: &Client,
    patience: Patience,
    volume: &Volume,
    inner: &Path,
) -> anyhow::Result<(Archive, Temporary)> {
    let folder = staging::temporary()?;
    let store = staging::open(folder.path())?;
    download(client, patience, volume, inner, &store, folder.path()).await?;
    Ok((Archive::of(store, |_| true)?, folder))
}

/// Copies the files at `inner` into a store, which is in `folder`.
pub(super) async fn download(
    client: &Client,
    patience: Patience,
    volume: &Volume,
    inner: &Path,
    store: &Store,
    folder: &Path,
) -> anyhow::Result<()> {
    let copied = copy(client, patience, volume, inner, || store.sink(SNAPSHOT)).await;
    copied.map_err(|error| error.downcast().map_or_else(|other| other, |error| staging::explain(error, folder)))
}

/// Copies the files at `inner`. Each attempt calls `sink`.
async fn copy<S: Borrow<Volumes>>(
    client: &Client,
    patience: Patience,
    volume: &Volume,
    inner: &Path,
    sink: impl Fn() -> S,
) -> anyhow::Result<()> {
    let attempt = async |client: &Client, progress: &Progress| {
        let source = &remote::connect(client, volume, false).await?.below(inner);
        let volumes = &[(source.list().await?.id_of(&volume.key), VolumeId::ONLY)];
        Ok(Transfer { source, sink: sink().borrow(), volumes, progress }.run().await?)
    };
    staging::note_skipped(client, &patience.retry(client, &format!("copying {}", volume.name), attempt).await?);
    Ok(())
}

async fn save(
    client: &Client,
    output: Output,
    content: impl FnOnce(&mut dyn Write) -> anyhow::Result<()> + Send + 'static,
) -> anyhow::Result<()> {
    let writing =
        meter::counting(client, "writing the archive", |counter| output.write(|to| content(&mut Metered(to, counter))));
    // Only the text is kept, since a broken pipe among the causes would count as success.
    writing.await.map_err(|error| anyhow::anyhow!("cannot finish the archive: {error:#}"))
}
