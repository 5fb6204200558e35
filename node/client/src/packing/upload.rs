//! Uploads the parts that the node's library lacks. Several are read, sent, hashed and stored at once.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, Read as _, Write},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use daemon_schema::{FileAttributes, FolderParts, LibraryFile};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kernel::{Digest, Span};
use rear_proto::library::Blob;
use system::clock;
use tokio::{runtime::Handle, task::spawn_blocking};
use worker::archive::Hashing;

use super::{
    digest_cache::{self, Entry, Recall},
    listing::{File, bytes_of},
    parts::Part,
    room::Shortage,
};
use crate::{
    Client,
    connection::resumable,
    error::Unresponsive,
    events::{Activity, Meter, Silent},
    routes,
};

/// The parts that are uploaded at once. The node hashes each one on a single core, and waits for the disk after each.
pub(super) const UPLOADS: usize = 4;
/// The same for the lab's node, where each part also waits for a few round trips.
const UPLOADS_TO_LAB: usize = 16;
/// A node removes the parts of an upload that has paused for an hour. No upload that is shorter than this can have lost any.
const SHORT_UPLOAD: Span = Span::secs(50 * 60);

/// A part that a blocking thread can read.
#[derive(Clone)]
struct OwnedPart {
    files: Arc<[File]>,
    is_archive: bool,
    progress: Progress,
}

/// Advances a bar by the size of one part, however often that is read.
#[derive(Clone)]
struct Progress {
    whole: Arc<dyn Meter>,
    /// The bytes that it has added to the bar.
    counted: Arc<AtomicU64>,
    size: u64,
}

/// Uploads parts, and returns their digests in the same order. The transfer has this name.
pub(crate) async fn upload(client: &Client, parts: &[Part<'_>], name: &str) -> anyhow::Result<Vec<Digest>> {
    let began = clock::wall();
    let digests = upload_missing(client, parts, name).await?;
    if client.is_for_lab && clock::wall().since(began) > SHORT_UPLOAD {
        return upload_missing(client, parts, name).await;
    }
    Ok(digests)
}

async fn upload_missing(client: &Client, parts: &[Part<'_>], name: &str) -> anyhow::Result<Vec<Digest>> {
    wait_for_room(client, parts).await.map_err(explain_removal)?;
    let cache = digest_cache::open();
    let bytes = parts.iter().map(|part| bytes_of(part.files())).sum();
    let bar = client.reporter.begin(Activity::Transfer { name, bytes });
    let uploads = stream::iter(parts.iter().enumerate()).map(async |(index, part)| {
        let digest = upload_part(client, OwnedPart::new(*part, Arc::clone(&bar)), cache.clone()).await?;
        anyhow::Ok((index, digest))
    });
    let at_once = if client.is_for_lab { UPLOADS_TO_LAB } else { UPLOADS };
    let uploaded = uploads.buffer_unordered(at_once).try_collect::<Vec<_>>().await;
    bar.finish();
    let mut uploaded = uploaded.map_err(explain_removal)?;
    uploaded.sort_by_key(|(index, _)| *index);
    Ok(uploaded.into_iter().map(|(_, digest)| digest).collect())
}

/// Uploads the parts of a revision.
pub(crate) async fn upload_folder(client: &Client, parts: &[Part<'_>], name: &str) -> anyhow::Result<FolderParts> {
    let mut uploaded = FolderParts::default();
    for (part, digest) in parts.iter().zip(upload(client, parts, name).await?) {
        match part {
            Part::Archive(_) => uploaded.archives.push(digest),
            Part::Single(file) => {
                let name = file.name.display().to_string();
                let modified = file.stamp.map_or(0, |stamp| stamp.modified.0.clamp(0, u32::MAX.into())).try_into()?;
                uploaded.attributes.insert(name.clone(), FileAttributes { modified, mode: file.mode & 0o777 });
                uploaded.files.push(LibraryFile { name, digest });
            }
        }
    }
    Ok(uploaded)
}

/// Fails if the node's library has no room for these parts. Waits if the workloads of borrowers take that room.
pub(crate) async fn wait_for_room(client: &Client, parts: &[Part<'_>]) -> anyhow::Result<()> {
    let Some(shortage) = Shortage::of(client, parts.iter().map(|part| part.size()).sum()).await? else { return Ok(()) };

    // Some parts may be equal, or in the library already.
    let cache = digest_cache::open();
    let mut sizes = BTreeMap::new();
    let mut needed = 0;
    for part in parts {
        if part.size() <= shortage.limit() {
            let owned = OwnedPart::new(*part, Arc::new(Silent));
            let entry = cache.as_ref().and_then(|cache| Entry::of(cache, *part));
            let digest = match entry.as_ref().map(Entry::recall) {
                Some(Recall::Unchanged(digest)) => digest,
                Some(Recall::Unsure | Recall::New) | None => digest_of(&owned).await?,
            };
            entry.inspect(|entry| entry.store(digest));
            if sizes.insert(digest, part.size()).is_some() {
                continue;
            }
        }
        needed += part.size();
        shortage.check(needed)?;
    }
    shortage.wait(needed, sizes.into_keys().collect()).await
}

/// Uploads some bytes, and advances a bar by their number.
pub(super) async fn upload_bytes(client: &Client, bytes: Vec<u8>, bar: Arc<dyn Meter>) -> anyhow::Result<Digest> {
    let client = client.clone();
    let sending = move || {
        let progress = Progress { whole: bar, counted: Arc::default(), size: bytes.len() as u64 };
        let write = |to: &mut dyn Write| {
            let mut to = Counting { to, written: 0, progress: &progress };
            bytes.chunks(256 << 10).try_for_each(|piece| to.write_all(piece))
        };
        let digest = if client.is_for_lab {
            resumable::upload(&client, Blob { digest: Digest::of(&bytes), size: progress.size }, write)?.digest
        } else {
            match resumable::upload_once(&client, write) {
                // The node may have them from an interrupted command, and no room for a second copy.
                Err(error) if !error.is::<Unresponsive>() => {
                    let digest = Digest::of(&bytes);
                    let is_there = Handle::current().block_on(has(&client, digest)).unwrap_or_default();
                    is_there.then_some(digest).ok_or(error)?
                }
                sent => sent?.digest,
            }
        };
        progress.advance_to(u64::MAX);
        Ok(digest)
    };
    spawn_blocking(sending).await?
}

/// Uploads the bytes that a blocking function writes.
pub(crate) async fn upload_written(
    client: &Client,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
) -> anyhow::Result<Digest> {
    let client = client.clone();
    Ok(spawn_blocking(move || resumable::upload_once(&client, write)).await??.digest)
}

async fn upload_part(client: &Client, part: OwnedPart, cache: Option<PathBuf>) -> anyhow::Result<Digest> {
    let listed = part.clone();
    let entry = spawn_blocking(move || Entry::of(&cache?, listed.borrowed())).await?;
    let digest = match entry.as_ref().map_or(Recall::Unsure, Entry::recall) {
        Recall::Unchanged(digest) if client.is_for_lab && has(client, digest).await.unwrap_or_default() => digest,
        _ if client.is_for_lab => send_resumably(client, &part).await?,
        Recall::Unchanged(digest) => send_if_missing(client, &part, digest).await?,
        Recall::Unsure => send_if_missing(client, &part, digest_of(&part).await?).await?,
        Recall::New => match send(client, &part).await {
            // The node may have it already, and no room for a second copy.
            Err(error) if !error.is::<Unresponsive>() => {
                let digest = digest_of(&part).await?;
                has(client, digest).await.unwrap_or_default().then_some(digest).ok_or(error)?
            }
            sent => sent?,
        },
    };
    entry.inspect(|entry| entry.store(digest));
    part.progress.advance_to(u64::MAX);
    Ok(digest)
}

/// Returns the digest of what the node has, which differs if a file has changed since.
async fn send_if_missing(client: &Client, part: &OwnedPart, digest: Digest) -> anyhow::Result<Digest> {
    if has(client, digest).await? { Ok(digest) } else { send(client, part).await }
}

async fn has(client: &Client, digest: Digest) -> anyhow::Result<bool> {
    client.has(routes::blob(digest)).await
}

async fn digest_of(part: &OwnedPart) -> anyhow::Result<Digest> {
    let part = part.clone();
    let mut hashing = Hashing::new(io::sink());
    Ok(spawn_blocking(move || part.write(&mut hashing).and_then(|()| hashing.finish())).await??.digest)
}

async fn send_resumably(client: &Client, part: &OwnedPart) -> anyhow::Result<Digest> {
    let client = client.clone();
    let part = part.clone();
    let sending = move || {
        // The bar shows the progress on the link, not that of hashing.
        let mut hashing = Hashing::new(io::sink());
        OwnedPart::new(part.borrowed(), Arc::new(Silent)).write(&mut hashing)?;
        let packed = hashing.finish()?;
        resumable::upload(&client, Blob { digest: packed.digest, size: packed.size }, |to| part.write(to))
    };
    Ok(spawn_blocking(sending).await??.digest)
}

async fn send(client: &Client, part: &OwnedPart) -> anyhow::Result<Digest> {
    let part = part.clone();
    upload_written(client, move |to| part.write(to)).await
}

pub(super) fn explain_removal(error: anyhow::Error) -> anyhow::Error {
    if error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::NotFound) {
        anyhow::anyhow!(
            "{error}; it was removed while the files were being packed: try again when no program is writing to them"
        )
    } else {
        error
    }
}

impl OwnedPart {
    fn new(part: Part<'_>, whole: Arc<dyn Meter>) -> Self {
        let progress = Progress { whole, counted: Arc::default(), size: bytes_of(part.files()) };
        Self { files: part.files().into(), is_archive: matches!(part, Part::Archive(_)), progress }
    }

    fn borrowed(&self) -> Part<'_> {
        match &*self.files {
            [file] if !self.is_archive => Part::Single(file),
            files => Part::Archive(files),
        }
    }

    fn write(&self, to: &mut dyn Write) -> io::Result<()> {
        let mut to = Counting { to, written: 0, progress: &self.progress };
        match self.borrowed() {
            Part::Archive(files) => {
                // A task may get only one name of a scattered file.
                worker::archive::write(files.iter().map(|file| (&file.path, &file.name)), false, to)
            }
            Part::Single(file) => {
                let copied = fs::File::open(&file.path).and_then(|content| {
                    let size = content.metadata()?.len();
                    let mut buffered = io::BufWriter::with_capacity(256 << 10, &mut to);
                    archive::copy_contents(content.take(size), &mut buffered)?;
                    buffered.flush()
                });
                copied.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", file.path.display())))
            }
        }
    }
}

impl Progress {
    fn advance_to(&self, position: u64) {
        let position = position.min(self.size);
        let before = self.counted.fetch_max(position, Ordering::Relaxed);
        self.whole.advance(position.saturating_sub(before));
    }
}

struct Counting<'a> {
    to: &'a mut dyn Write,
    written: u64,
    progress: &'a Progress,
}

impl Write for Counting<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = self.to.write(bytes)?;
        self.written += length as u64;
        self.progress.advance_to(self.written);
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}
