//! Stores files as a revision.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use agent::Managers;
use blob_store::{
    Store, StoreError,
    manifest::{self, Attributes, FileName},
};
use daemon_views::providers::partner_names;
use futures::{Stream, StreamExt as _};
use kernel::{Digest, Time};
use library::{Command, Folder, Held};
use rear_proto::{
    Code, Refusal,
    library::{Blob, ItemName, Reference, RevisionName, Target},
    user::UserName,
};
use tokio::sync::mpsc;
use tokio_util::bytes::{Buf as _, Bytes};

use super::{Library, on_disk};

/// Pieces of an upload that wait for the disk.
const PIECES: usize = 16;

/// A revision to store.
pub struct NewRevision {
    pub item: ItemName,
    pub revision: RevisionName,
    pub contents: FolderContents,
}

/// The files of a folder, whose bytes are in the store.
#[derive(Default)]
pub struct FolderContents {
    pub files: Vec<PublishedFile>,
    /// Tar archives with its other files.
    pub archives: Vec<Digest>,
    /// Those of `files`, by name.
    pub attributes: BTreeMap<String, Attributes>,
}

/// A file whose bytes are in the store.
pub struct PublishedFile {
    pub name: String,
    pub digest: Digest,
}

impl Library {
    /// Stores the bytes of a stream as a blob. `size` is their announced number.
    ///
    /// # Errors
    /// If there is no space, or the stream breaks.
    pub async fn upload(
        &self,
        bytes: impl Stream<Item = io::Result<Bytes>>,
        size: Option<u64>,
    ) -> Result<Blob, Refusal> {
        self.make_room(size).await;
        let store = self.0.store.clone();
        let now = self.0.clock.read();
        let (pieces, received) = mpsc::channel(PIECES);
        let received = Received { library: self.clone(), pieces: received, rest: Bytes::new() };
        let storing = on_disk(move || store.add(received, now));
        let sending = async move {
            let mut bytes = std::pin::pin!(bytes);
            while let Some(piece) = bytes.next().await {
                let is_last = piece.is_err();
                // The store has stopped reading if there is no space.
                if pieces.send(piece).await.is_err() || is_last {
                    return;
                }
            }
        };
        tokio::join!(storing, sending).0.map(known)
    }

    /// Does the same for a user or the owner.
    ///
    /// # Errors
    /// Also if the bytes don't fit into the user's share.
    pub async fn upload_for(
        &self,
        user: Option<UserName>,
        bytes: impl Stream<Item = io::Result<Bytes>>,
        size: Option<u64>,
    ) -> Result<Blob, Refusal> {
        let Some(user) = user else { return self.upload(bytes, size).await };
        let share = self.share(user, BTreeSet::new()).await?;
        share.check(size.unwrap_or(0))?;
        let available = share.available();
        let mut received = 0;
        let limited = bytes.map(|piece| {
            let piece = piece?;
            received += piece.len() as u64;
            if received > available { Err(io::ErrorKind::QuotaExceeded.into()) } else { Ok(piece) }
        });
        let stored = self.upload(limited, size).await;
        share.check(received)?;
        let blob = stored?;
        // The user's other uploads may have taken the space meanwhile.
        let admitted = self.admit(Held { user, digest: blob.digest, bytes: blob.size, is_complete: true }).await;
        admitted.inspect_err(|_| self.0.store.note_replaced([&blob.digest]))?;
        Ok(blob)
    }

    /// Stores a draft whose files are blobs already.
    ///
    /// # Errors
    /// If a file is missing or has an invalid name, or the revision is released.
    pub async fn publish(&self, NewRevision { item, revision, contents }: NewRevision) -> Result<(), Refusal> {
        let blobs = self.store_manifest(contents).await?;
        self.store_draft(Command::Store { item, revision, blobs }).await
    }

    /// Stores a local folder for workloads that mount it, and returns its reference. It stays until its space is needed.
    ///
    /// # Errors
    /// If a file is missing, or a name is invalid.
    pub async fn store_folder(
        &self,
        user: Option<UserName>,
        name: &str,
        contents: FolderContents,
    ) -> Result<Reference, Refusal> {
        let name = name.to_owned();
        let item = self.0.agent.read(move |managers, _| managers.library.folders().item_for(user, &name)).await;
        let item = item.map_err(|_| Refusal::from(Code::Unavailable))??;
        let digests = contents.files.iter().map(|file| file.digest).chain(contents.archives.iter().copied()).collect();
        self.check_access(user, digests).await?;
        let manifest = self.store_manifest(contents).await?.first().ok_or(Code::Unavailable)?.digest;
        let reference = Reference { item: item.clone(), target: Target::Manifest(manifest) };
        self.give_manifest(user, &reference).await?;
        self.keep_folder(Folder { item, manifest }, None).await;
        Ok(reference)
    }

    /// Returns the blob of each file, and keeps it for another hour.
    pub(super) fn find_files(&self, files: Vec<PublishedFile>) -> Result<Vec<(String, blob_store::Blob)>, Refusal> {
        let find = |PublishedFile { name, digest }| match self.touch(digest) {
            Some(size) => Ok((name, blob_store::Blob { digest, size })),
            None => Err(Refusal::new(Code::NotFound, format!("the file '{name}' hasn't been uploaded"))),
        };
        files.into_iter().map(find).collect()
    }

    /// Stores the manifest of these files. Returns it and all blobs that it names.
    pub(super) async fn store_manifest(&self, contents: FolderContents) -> Result<Vec<Blob>, Refusal> {
        let FolderContents { files, archives, attributes } = contents;
        let named = by_name(self.find_files(files)?)?;
        let mut packed = Vec::new();
        for digest in archives {
            let Some(size) = self.touch(digest) else {
                return Err(Refusal::new(Code::NotFound, format!("the archive {digest} hasn't been uploaded")));
            };
            packed.push(blob_store::Blob { digest, size });
        }
        let built = manifest::for_folder(&named, &packed, &attributes).map_err(|error| malformed(error.to_string()))?;
        let store = self.0.store.clone();
        let now = self.0.clock.read();
        let adding = move || Ok([add_small(&store, &built.manifest, now)?, add_small(&store, &built.config, now)?]);
        let mut blobs: Vec<_> = on_disk(adding).await?.map(known).into();
        blobs.extend(named.into_values().chain(packed).map(known));
        // Two files may have the same content.
        let mut seen = std::collections::BTreeSet::new();
        blobs.retain(|blob| seen.insert(blob.digest));
        Ok(blobs)
    }

    /// Returns the size of a blob, and keeps it for the revision that is about to name it; `None` if it isn't here.
    pub fn touch(&self, digest: Digest) -> Option<u64> {
        self.0.store.touch(digest, self.0.clock.read())
    }

    /// Checks the names of a draft and of its files, before these are uploaded.
    ///
    /// # Errors
    /// The refusal of [`Self::publish`] for these names.
    pub async fn check(&self, item: ItemName, revision: RevisionName, files: Vec<String>) -> Result<(), Refusal> {
        let empty = blob_store::Blob { digest: Digest::of(b""), size: 0 };
        let named = by_name(files.into_iter().map(|name| (name, empty)).collect())?;
        manifest::for_files(&named, &BTreeMap::new()).map_err(|error| malformed(error.to_string()))?;
        self.check_own(&item).await?;
        self.0
            .agent
            .read(move |managers, _| managers.library.may_store(&item, &revision))
            .await
            .map_err(|_| Refusal::from(Code::Unavailable))?
    }

    /// Stores a draft, unless its name is that of a partner's copies.
    ///
    /// # Errors
    /// `NotShared` for such a name, or the agent's refusal.
    pub(super) async fn store_draft(&self, command: Command) -> Result<(), Refusal> {
        if let Command::Store { item, .. } = &command {
            self.check_own(item).await?;
        }
        self.change(command).await.map(drop)
    }

    /// Refuses a name that begins with that of a partner.
    async fn check_own(&self, item: &ItemName) -> Result<(), Refusal> {
        let owner = item.as_ref().split_once('/').map(|(owner, _)| owner.to_owned());
        let is_partner = move |managers: &Managers, now: Time| {
            let mut names = partner_names(managers, now).into_values();
            names.any(|name| Some(name) == owner)
        };
        if self.0.agent.read(is_partner).await.map_err(|_| Refusal::from(Code::Unavailable))? {
            let text = format!(
                "{item} starts with a partner's name, so it would look like a copy from a partner: choose another name"
            );
            return Err(Refusal::new(Code::NotShared, text));
        }
        Ok(())
    }
}

/// Stores some bytes, unless they are here already, which saves waiting for the disk.
fn add_small(store: &Store, bytes: &[u8], now: Time) -> Result<blob_store::Blob, StoreError> {
    let digest = Digest::of(bytes);
    match store.file(digest).and_then(|_| store.touch(digest, now)) {
        Some(size) => Ok(blob_store::Blob { digest, size }),
        None => store.add(bytes, now),
    }
}

/// Parses the names of files, which must differ.
pub(super) fn by_name(files: Vec<(String, blob_store::Blob)>) -> Result<BTreeMap<FileName, blob_store::Blob>, Refusal> {
    let mut named = BTreeMap::new();
    for (name, blob) in files {
        let file = name.parse::<FileName>().map_err(|error| malformed(error.to_string()))?;
        if named.insert(file, blob).is_some() {
            return Err(malformed(format!("two files have the name '{name}'")));
        }
    }
    Ok(named)
}

pub(super) fn malformed(text: String) -> Refusal {
    Refusal::new(Code::Malformed, text)
}

/// The bytes of a stream, for a thread that may block.
struct Received {
    library: Library,
    pieces: mpsc::Receiver<io::Result<Bytes>>,
    rest: Bytes,
}

impl io::Read for Received {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            match self.library.next_piece(&mut self.pieces, |piece| piece.as_ref().map_or(0, Bytes::len)) {
                Some(piece) => self.rest = piece?,
                None => return Ok(0),
            }
        }
        let length = buffer.len().min(self.rest.len());
        self.rest.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

fn known(blob_store::Blob { digest, size }: blob_store::Blob) -> Blob {
    Blob { digest, size }
}
