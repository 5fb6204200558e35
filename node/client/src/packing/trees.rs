//! Stores a mount or a working folder as a tree: the node only gets what differs from the version that it has under the same name.

mod cache;
mod reading;

use std::{io, io::Read as _, sync::Arc};

use daemon_schema::{ApiError, InputBody, JobInput, LibraryFile, StoredFolder, TreeBase, TreeBaseBody, TreeBody};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kernel::Digest;
use rear_proto::{Code, library::Reference};
use tokio::{sync::mpsc, task::spawn_blocking};
use tree::{Index, Packed};

use self::{cache::Cache, reading::Reading};
use super::{
    listing::{File, bytes_of},
    room::Shortage,
    upload::{UPLOADS, explain_removal, upload_bytes},
};
use crate::{
    Client,
    events::{Activity, Meter, Silent},
    read, routes,
};

/// A version of a folder in the node's library.
pub(crate) struct Stored {
    pub(crate) reference: String,
    /// The digest of its index, which is the same for the same files at any node.
    pub(crate) index: Digest,
}

/// What a folder becomes.
#[derive(Clone, Copy)]
pub(crate) enum Role<'a> {
    Mount,
    /// The working folder of an input, which also has these files.
    Input(&'a [LibraryFile]),
}

/// Stores some files as the folder with a name. The transfer has a `title`.
pub(crate) async fn store(
    client: &Client,
    name: &str,
    files: Vec<File>,
    role: Role<'_>,
    title: &str,
) -> anyhow::Result<Stored> {
    let files = Arc::new(files);
    let stored = match attempt(client, name, &files, role, title).await {
        // The base has had to give way to the upload, or the upload has paused for an hour.
        Err(error) if is_gone(&error) => attempt(client, name, &files, role, title).await,
        stored => stored,
    };
    stored.map_err(explain_removal)
}

/// Returns the reference of a folder without listing its files, if the node has the version with this index.
pub(crate) async fn reuse(client: &Client, name: &str, index: Digest) -> anyhow::Result<Option<String>> {
    let base = ask_for_base(client, name, None).await?;
    if base.index != Some(index) {
        return Ok(None);
    }
    let body = TreeBody { name: name.to_owned(), base: base.manifest, changes: None, packs: Vec::new() };
    match commit(client, &body).await {
        Err(error) if is_gone(&error) => Ok(None),
        committed => committed.map(Some),
    }
}

async fn attempt(
    client: &Client,
    name: &str,
    files: &Arc<Vec<File>>,
    role: Role<'_>,
    title: &str,
) -> anyhow::Result<Stored> {
    let cache = Cache::open(name);
    let TreeBase { salt, manifest, index } = ask_for_base(client, name, cache.input()).await?;
    let base = match index {
        Some(digest) => Some(fetch_index(client, &cache, digest).await?),
        None => None,
    };
    let keeps_modes = matches!(role, Role::Input(_));
    let reading = Arc::new(Reading { files: Arc::clone(files), base, salt: salt.0, cache: cache.clone(), keeps_modes });
    if let Some(shortage) = Shortage::of(client, bytes_of(files)).await? {
        wait_for_room(&shortage, Arc::clone(&reading)).await?;
    }

    let bar = client.reporter.begin(Activity::Transfer { name: title, bytes: bytes_of(files) });
    let uploaded = upload_packs(client, reading, &bar).await;
    bar.finish();
    let (packs, reading::Outcome { index, changes }) = uploaded?;
    let changes = match changes {
        Some(changes) => Some(upload_bytes(client, changes, Arc::new(Silent)).await?),
        None => None,
    };
    let body = TreeBody { name: name.to_owned(), base: manifest, changes, packs };
    let Role::Input(files) = role else { return Ok(Stored { reference: commit(client, &body).await?, index }) };
    let body = InputBody { files: files.to_vec(), folder: Some(body) };
    let JobInput { reference } = read(&client.post(routes::inputs(), &body).await?)?;
    if let Some(manifest) = reference.parse::<Reference>().ok().and_then(|reference| reference.manifest()) {
        cache.store_input(manifest);
    }
    Ok(Stored { reference, index })
}

/// Returns the index of the node's version, which is usually the one that this machine has sent last.
async fn fetch_index(client: &Client, cache: &Cache, digest: Digest) -> anyhow::Result<Index> {
    let known = cache.clone();
    if let Some(index) = spawn_blocking(move || known.index(digest)).await? {
        return Ok(index);
    }
    let mut body = client.reader(routes::blob(digest)).await?;
    let downloading = move || {
        let mut bytes = Vec::new();
        body.read_to_end(&mut bytes)?;
        Index::decode(bytes)
    };
    Ok(spawn_blocking(downloading).await??)
}

/// Reads the files without sending them, to learn how much of them is new.
async fn wait_for_room(shortage: &Shortage<'_>, reading: Arc<Reading>) -> anyhow::Result<()> {
    let limit = shortage.limit();
    let measuring = move || {
        let mut needed = 0;
        let mut digests = Vec::new();
        let outcome = reading.run(&mut |packed| {
            if let Packed::Pack(pack) = packed {
                needed += pack.len() as u64;
                digests.push(Digest::of(&pack));
            }
            if needed > limit { Err(io::ErrorKind::QuotaExceeded.into()) } else { Ok(()) }
        });
        (needed, digests, outcome)
    };
    let (needed, digests, outcome) = spawn_blocking(measuring).await?;
    shortage.check(needed)?;
    outcome?;
    shortage.wait(needed, digests).await
}

/// Uploads packs while the next ones are being filled, and returns their digests.
async fn upload_packs(
    client: &Client,
    reading: Arc<Reading>,
    bar: &Arc<dyn Meter>,
) -> anyhow::Result<(Vec<Digest>, reading::Outcome)> {
    let (sender, mut packs) = mpsc::channel(1);
    let meter = Arc::clone(bar);
    let filling = spawn_blocking(move || {
        reading.run(&mut |packed| match packed {
            Packed::Pack(pack) => sender.blocking_send(pack).map_err(|_| io::ErrorKind::BrokenPipe.into()),
            Packed::Known(bytes) => {
                meter.advance(bytes);
                Ok(())
            }
        })
    });
    let packs = stream::poll_fn(move |context| packs.poll_recv(context));
    let uploads = packs.map(|pack| upload_bytes(client, pack, Arc::clone(bar)));
    let digests = uploads.buffered(UPLOADS).try_collect().await?;
    Ok((digests, filling.await??))
}

async fn ask_for_base(client: &Client, name: &str, last_input: Option<Digest>) -> anyhow::Result<TreeBase> {
    read(&client.post(routes::tree_base(), &TreeBaseBody { name: name.to_owned(), last_input }).await?)
}

async fn commit(client: &Client, body: &TreeBody) -> anyhow::Result<String> {
    let StoredFolder { reference } = read(&client.post(routes::store_tree(), body).await?)?;
    Ok(reference)
}

fn is_gone(error: &anyhow::Error) -> bool {
    error.downcast_ref().and_then(ApiError::code) == Some(Code::NotFound)
}
