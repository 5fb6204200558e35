//! Replaces the content of a volume with an archive, a folder or a backup.

use std::{
    fs::File,
    io::{Read, Seek as _},
    path::PathBuf,
};

use anyhow::{Context as _, anyhow, bail, ensure};
use daemon_schema::{Volume, VolumeState};
use volume_sync::{Error, Holes, Progress, Store, Summary, Transfer, VolumeId, Volumes};

use super::{
    backup, meter,
    remote::{self, Patience},
    select,
    staging::{self, SNAPSHOT},
};
use crate::{
    Client,
    delivery::staging::Temporary,
    events::Metered,
    text::{Cell as _, size},
};

/// How new files are written to volumes.
pub struct Writer {
    /// Whether the files that a volume already has may be deleted.
    pub replace: bool,
    /// The user and the group for all files, instead of the original ones.
    pub owner: Option<(u32, u32)>,
    pub patience: Patience,
}

/// Where the new files come from.
pub enum Input {
    Folder(PathBuf),
    /// A tar archive, and the number of leading folders to remove from its paths.
    Archive(File, usize),
}

/// Fills one of `all` volumes. Calls `on_written` once it has the new files.
pub async fn import(
    client: &Client,
    writer: &Writer,
    all: &[Volume],
    volume: &Volume,
    input: Input,
    old_files: OldFiles,
    on_written: impl Fn(&Volume, &Summary) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let old = writer.check(client, all, volume).await?;
    let source = match input {
        Input::Archive(mut archive, strip) => {
            let is_seekable = archive.metadata()?.is_file() && archive.stream_position()? == 0;
            let file = is_seekable.then(|| archive.try_clone()).transpose()?;
            Source::unpack(client, volume, Box::new(archive), file, strip).await?
        }
        Input::Folder(path) => Source::Folder(path),
    };
    let is_empty = source.check_size(client, volume).await? == 0;
    let would_only_delete = old.has_files && source.open().has_only_folders(VolumeId::ONLY).await?;
    let name = &volume.name;
    match &source {
        Source::Folder(path) if is_empty || would_only_delete => bail!(
            "{} is empty, so {name} is unchanged. If the folder is on another disk, check that it is mounted",
            path.display()
        ),
        _ if would_only_delete => bail!(
            "the archive has no files, so {name} is unchanged. To empty the volume, run `tombolo volume delete {name}`"
        ),
        _ => {}
    }
    let old_files = if old.has_files { old_files } else { OldFiles::Overwritten };
    on_written(volume, &writer.write(client, volume, &source, old_files).await?)?;
    if writer.owner.is_none()
        && let Some(before) = old.owner
        && let Ok(after) = source.open().owner_of(VolumeId::ONLY).await
    {
        note_new_owner(client, before, after);
    }
    note_next_step(client, volume);
    Ok(())
}

/// Fills the volumes of `APP`, or only `APP/VOLUME`, from a backup. Calls `on_written` for each of them.
pub async fn restore(
    client: &Client,
    writer: &Writer,
    name: &str,
    number: u64,
    on_written: impl Fn(&Volume, &Summary) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (application, only) = select::split(name);
    let saved = backup::find(client, application, number).await?.volumes;
    let all = select::all(client).await?;
    let mut volumes = Vec::new();
    for name in only.map_or(saved, |name| vec![name.to_owned()]) {
        let has_id =
            |volume: &&Volume| volume.names().0 == application && VolumeId::of(&volume.key).to_string() == name;
        let volume = match all.iter().filter(has_id).collect::<Vec<_>>()[..] {
            [volume] => volume.clone(),
            _ => select::one(&all, &format!("{application}/{name}")).map_err(|error| {
                anyhow!(
                    "{error}. Restore one volume at a time by naming it as APP/VOLUME, or delete the \
                    workload and submit it with --from-backup {number}"
                )
            })?,
        };
        writer.check(client, &all, &volume).await?;
        let archive = backup::archive(&client.relocate()?, application, number, &name, Holes::LeftOut).await?;
        let source = Source::unpack(client, &volume, Box::new(archive), None, 0).await?;
        source.check_size(client, &volume).await?;
        volumes.push((volume, source));
    }
    // The other volumes are incomplete before the first is finished, so that no service starts on a mixture of old and new.
    for (volume, source) in volumes.iter().skip(1) {
        let begun =
            writer.copy(client, volume, source, OldFiles::Overwritten, async |transfer| transfer.precopy().await).await;
        begun.map_err(|error| explain(error, volume, source, OldFiles::Overwritten))?;
    }
    for (volume, source) in &volumes {
        on_written(volume, &writer.write(client, volume, source, OldFiles::Overwritten).await?)?;
    }
    let is_restored = |volume: &Volume| volumes.iter().any(|(restored, _)| restored == volume);
    for other in all.iter().filter(|other| {
        only.is_none() && other.names().0 == application && !other.mounts.is_empty() && !is_restored(other)
    }) {
        client.note(&format!("{} isn't in this backup, so it is unchanged", other.name.cell()));
    }
    volumes.first().into_iter().for_each(|(volume, _)| note_next_step(client, volume));
    Ok(())
}

/// What a volume is like before an import.
struct OldState {
    has_files: bool,
    /// `None` if the volume doesn't exist, or is incomplete.
    owner: Option<(u32, u32)>,
}

/// What happens to the files of a volume while new ones arrive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OldFiles {
    Kept,
    Overwritten,
}

/// The files to write.
enum Source {
    Folder(PathBuf),
    Archive { store: Store, _folder: Temporary },
}

impl Source {
    /// Reads the whole archive, so that a damaged one leaves the volume as it is. If it is also a regular `file`, that needs no copy.
    async fn unpack(
        client: &Client,
        volume: &Volume,
        archive: Box<dyn Read + Send>,
        file: Option<File>,
        strip: usize,
    ) -> anyhow::Result<Self> {
        let folder = staging::temporary()?;
        let mut store = staging::open(folder.path())?;
        if let Some(file) = file {
            store = store.with_archive(file);
        }
        let filled = store.clone();
        let reading = meter::counting(client, "reading the archive", move |counter| {
            Ok(filled.read_tar(SNAPSHOT, Metered(archive, counter), strip))
        });
        let summary = reading.await?.map_err(|error| staging::explain(error, folder.path()));
        let summary = summary.with_context(|| format!("cannot read the archive, so {} is unchanged", volume.name))?;
        if let Some(top) = summary.top_folder {
            client.warn(&format!(
                "all files are in the folder '{}'. If they belong at the top of the volume, repeat the import with --replace --strip-components {}",
                top.cell(),
                strip + 1
            ));
        }
        Ok(Self::Archive { store, _folder: folder })
    }

    fn open(&self) -> Volumes {
        match self {
            Self::Folder(path) => Volumes::live_folder(path),
            Self::Archive { store, .. } => store.source(SNAPSHOT),
        }
    }

    /// Returns the space that the files need, if the volume has that much.
    async fn check_size(&self, client: &Client, Volume { name, size_bytes, .. }: &Volume) -> anyhow::Result<u64> {
        let listing = meter::waiting(client, "measuring the files", self.open().list()).await?;
        let needed: u64 = listing.volumes.iter().map(|volume| volume.bytes).sum();
        ensure!(
            size_bytes.is_none_or(|limit| needed <= limit),
            "{name} is too small for {} of files: enlarge it with `tombolo volume resize {name} {}Gi`",
            size(needed),
            (needed + needed / 2).div_ceil(1 << 30)
        );
        Ok(needed)
    }
}

impl Writer {
    /// Fails early, before a large archive is read.
    async fn check(&self, client: &Client, all: &[Volume], volume: &Volume) -> anyhow::Result<OldState> {
        select::require_stopped(all, volume)?;
        let attempt = async |client: &Client, _: &_| {
            let provider = remote::connect(client, volume, false).await?;
            Ok(OldState {
                has_files: self.check_files(&provider, volume).await?,
                owner: provider.owner_of(VolumeId::of(&volume.key)).await.ok(),
            })
        };
        self.patience.retry(client, &format!("checking {}", volume.name), attempt).await
    }

    /// Returns whether a volume has files, and fails if these must stay.
    async fn check_files(&self, provider: &Volumes, volume: &Volume) -> anyhow::Result<bool> {
        let has_files = has_files(provider, volume).await?;
        ensure!(
            self.replace || !has_files,
            "{} already has files: add --replace to delete them. If you still need them, save them first with `tombolo volume export`",
            volume.name
        );
        Ok(has_files)
    }

    /// Runs one step of a transfer into the volume, with retries.
    async fn copy<T>(
        &self,
        client: &Client,
        volume: &Volume,
        source: &Source,
        old_files: OldFiles,
        step: impl AsyncFn(Transfer<'_>) -> Result<T, Error>,
    ) -> anyhow::Result<T> {
        let id = VolumeId::of(&volume.key);
        let attempt = async |client: &Client, progress: &Progress| {
            let size = (volume.key.clone(), volume.size_bytes.unwrap_or_default());
            let mut sink = remote::connect(client, volume, true).await?.with_sizes([size]);
            // The service may have run since the first check.
            let has_files = self.check_files(&sink, volume).await?;
            // A provider that crashed while it exchanged the files has nothing left to keep.
            let is_staged = old_files == OldFiles::Kept && has_files;
            if is_staged {
                sink.keep_old_files();
            }
            let source = &match self.owner {
                Some((user, group)) => source.open().with_owner(user, group),
                None => source.open(),
            };
            let result = step(Transfer { source, sink: &sink, volumes: &[(VolumeId::ONLY, id)], progress }).await;
            if is_staged && result.as_ref().is_err_and(|error| !error.is_transient()) {
                // If this fails too, the provider frees the space before the service starts.
                let _ = sink.discard_new_files(id).await;
            }
            Ok(result?)
        };
        self.patience.retry(client, &format!("writing {}", volume.name), attempt).await
    }

    async fn write(
        &self,
        client: &Client,
        volume: &Volume,
        source: &Source,
        old_files: OldFiles,
    ) -> anyhow::Result<Summary> {
        let copied = self.copy(client, volume, source, old_files, async |transfer| transfer.run().await).await;
        let summary = copied.map_err(|error| explain(error, volume, source, old_files))?;
        staging::note_skipped(client, &summary);
        Ok(summary)
    }
}

/// The rest of an interrupted copy counts as empty.
async fn has_files(provider: &Volumes, volume: &Volume) -> Result<bool, Error> {
    let listing = provider.list().await?;
    Ok(listing.readable(VolumeId::of(&volume.key)).is_ok_and(|found| found.bytes > 0))
}

/// Says why a copy has failed, and what is left in the volume.
fn explain(error: anyhow::Error, volume: &Volume, source: &Source, old_files: OldFiles) -> anyhow::Error {
    let name = &volume.name;
    match (error.downcast_ref(), source, old_files) {
        (Some(Error::CannotPause), Source::Folder(path), _) => anyhow!(
            "{} kept changing during the import, so {name} is {}: stop whatever writes to the folder, and repeat the command",
            path.display(),
            if old_files == OldFiles::Kept { "unchanged" } else { "incomplete" }
        ),
        (Some(Error::DiskFull), _, OldFiles::Kept) => anyhow!(
            "the provider has no room for the old and the new files together, so {name} is unchanged. Add --in-place to \
             overwrite the old files. They are then lost if the import fails, so save them first with `tombolo volume export`"
        ),
        (Some(Error::DiskFull), _, OldFiles::Overwritten) => {
            anyhow!("cannot write {name}: the provider's disk has too little free space")
        }
        _ => error.context(format!("cannot write {name}")),
    }
}

fn note_new_owner(client: &Client, (user, group): (u32, u32), (new_user, new_group): (u32, u32)) {
    // A service that runs as root can use any files.
    if user != new_user && user != 0 {
        client.warn(&format!(
            "the volume belonged to {user}:{group}, but the owner of the imported files is {new_user}:{new_group}. \
             If the service can't use them, repeat the import with --replace --owner {user}:{group}"
        ));
    }
}

fn note_next_step(client: &Client, volume: &Volume) {
    let command = match volume.state {
        VolumeState::Idle => "start",
        VolumeState::Kept => "intents restore",
        VolumeState::InUse | VolumeState::Unused | VolumeState::Missing | VolumeState::Other(_) => return,
    };
    client.note(&format!("run `tombolo {command} {}` to start the workload", volume.names().0));
}
