//! `tombolo volume export`: saves a volume as a tar archive.

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use clap::Args;
use daemon::api::schema::Volume;
use serde_json::json;
use tempfile::TempDir;
use volume_sync::{Error, Holes, Progress, Store, Transfer, VolumeId};

use super::{
    backup, meter,
    output::Output,
    remote::{self, Patience},
    select,
    staging::{self, SNAPSHOT},
};
use crate::{
    cells::size,
    cli::{
        Global,
        client::{Client, complete},
        exit::WrongUsage,
        paths,
    },
};

#[derive(Debug, Args)]
pub(super) struct ExportArgs {
    /// The volume, as APP/VOLUME
    #[arg(add = complete::volumes())]
    volume: String,
    /// The archive to write, or - for standard output; a name that ends in .gz or .tgz selects gzip
    #[arg(value_parser = paths())]
    file: PathBuf,
    /// Export the volume from this backup, without contacting its provider
    #[arg(long, value_name = "NUMBER")]
    backup: Option<u64>,
    #[command(flatten)]
    patience: Patience,
}

pub(super) async fn export(global: &Global, args: ExportArgs) -> anyhow::Result<()> {
    let client = Client::find(global)?;
    if let Some(number) = args.backup {
        let (application, volume) = select::split(&args.volume);
        let volume = volume.ok_or_else(|| WrongUsage("give the volume's full name, as APP/VOLUME".into()))?;
        let mut archive = backup::archive(&client, application, number, volume, Holes::Zeros).await?;
        let content = move |to: &mut dyn Write| Ok(io::copy(&mut archive, to).map(drop)?);
        return save(global, &args.volume, &args.file, Output::open(&args.file)?, content).await;
    }
    let volume = select::one(&select::all(&client).await?, &args.volume)?;
    let output = Output::open(&args.file)?;
    let temporary;
    let folder = match &output {
        Output::File { partial, .. } => partial,
        Output::Stream(_) => {
            temporary = staging::temporary()?;
            temporary.path()
        }
    };
    let store = download(global, args.patience, &volume, Path::new(""), folder).await;
    if store.as_ref().is_err_and(|error| matches!(error.downcast_ref(), Some(Error::NotFound | Error::Incomplete))) {
        // There is nothing to resume.
        let _ = std::fs::remove_dir_all(folder);
    }
    let store = store.with_context(|| format!("cannot export {}", volume.name))?;
    save(global, &volume.name, &args.file, output, move |to| {
        Ok(store.write_tar(SNAPSHOT, VolumeId::ONLY, Holes::Zeros, to)?)
    })
    .await
}

/// Returns a file or folder of a volume as an archive, which can be read for as long as the temporary folder exists. After an
/// error, the archive lacks its end marker.
pub(crate) async fn part(
    global: &Global,
    patience: Patience,
    volume: &Volume,
    inner: &Path,
) -> anyhow::Result<(io::PipeReader, TempDir)> {
    let folder = staging::temporary()?;
    let store = download(global, patience, volume, inner, folder.path()).await?;
    let (reader, writer) = io::pipe()?;
    tokio::task::spawn_blocking(move || store.write_tar(SNAPSHOT, VolumeId::ONLY, Holes::Zeros, writer));
    Ok((reader, folder))
}

/// Copies the files at `inner` into a store in `folder`.
pub(super) async fn download(
    global: &Global,
    patience: Patience,
    volume: &Volume,
    inner: &Path,
    folder: &Path,
) -> anyhow::Result<Store> {
    let store = staging::open(folder)?;
    let attempt = async |client: &Client, progress: &Progress| {
        let source = &remote::connect(client, volume, false).await?.below(inner);
        let volumes = &[(daemon::volumes::id_in(&source.list().await?, &volume.key), VolumeId::ONLY)];
        let copied = Transfer { source, sink: &store.sink(SNAPSHOT), volumes, progress }.run().await;
        copied.map_err(|error| staging::explain(error, folder))
    };
    staging::note_skipped(&patience.retry(global, &format!("copying {}", volume.name), attempt).await?);
    Ok(store)
}

async fn save(
    global: &Global,
    volume: &str,
    file: &Path,
    output: Output,
    content: impl FnOnce(&mut dyn Write) -> anyhow::Result<()> + Send + 'static,
) -> anyhow::Result<()> {
    let is_stream = matches!(output, Output::Stream(_));
    let writing =
        meter::counting("writing the archive", |counter| output.write(|to| content(&mut counter.wrap_write(to))));
    // Only the text is kept, since a broken pipe among the causes would count as success.
    writing.await.map_err(|error| anyhow::anyhow!("cannot finish the archive: {error:#}"))?;
    if is_stream {
        return Ok(());
    }
    let bytes = file.metadata()?.len();
    let text = format!("exported {volume} to {} ({})", file.display(), size(bytes));
    meter::report(global, &json!({ "volume": volume, "file": file.to_string_lossy(), "bytes": bytes }), &text)
}
