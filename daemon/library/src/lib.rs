//! The library on this machine: the blobs of its revisions, and copies from partners.
//!
//! Partners read it over `/tombolo/3/library`, a stream beside contracts. Each request and each answer has its length in front; the
//! bytes of a blob follow their answer. The whole stream is compressed.
//!
//! | file | purpose |
//! |---|---|
//! | `serve.rs` | answers the requests of partners |
//! | `proofs.rs` | hashes blobs to prove that a node has them |
//! | `client.rs` | sends requests to partners |
//! | `copy.rs`, `blob_locks.rs` | copies blobs from other nodes |
//! | `domain.rs` | uses the libraries of this domain's supernodes |
//! | `follow.rs` | asks the partners of subscriptions |
//! | `publish.rs` | stores files as a revision |
//! | `trees.rs` | stores the local folders that workloads mount, and reads them for providers |
//! | `inputs.rs` | stores the inputs of jobs |
//! | `resumable.rs` | receives uploads that continue after an interruption |
//! | `import.rs` | stores an uploaded image as a revision |
//! | `pin.rs` | finds the revisions that intents name |
//! | `platforms.rs` | finds the architectures that can run an image |
//! | `logins.rs` | passes registry logins from borrowers to providers |
//! | `tags.rs` | tells providers the tags of their borrowers' images |
//! | `workloads.rs` | gets images and files for the workloads on this node |
//! | `folders.rs` | measures and removes the files of mounted folders, as the manager decides |
//! | `idle.rs` | chooses the unused folders to remove |
//! | `transfers.rs` | follows how far providers have got with the files of this node's workloads |
//! | `arriving.rs` | streams the files of an image while they are being copied |
//! | `senders.rs` | keeps borrowers from learning what others have sent |
//! | `allowances.rs` | limits the files of borrowers |
//! | `shares.rs` | limits the files of users |
//! | `fullness.rs` | warns when the library is running out of room |
//! | `users.rs` | keeps users from each other's files |
//! | `registry.rs` | the library for container tools, and for clients of the Hugging Face hub |

mod allowances;
mod arriving;
mod blob_locks;
mod client;
mod copy;
mod domain;
mod folders;
mod follow;
mod fullness;
mod idle;
mod import;
mod inputs;
mod logins;
mod pin;
mod platforms;
mod proofs;
mod publish;
mod registry;
mod resumable;
mod senders;
mod serve;
mod shares;
mod tags;
mod transfers;
mod trees;
mod users;
mod workloads;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, OnceLock},
    time::Duration,
};

use agent::{Command, CommandResponse};
use blob_store::{
    Cleaned, Store, StoreError,
    manifest::{MAX_BYTES, Manifest},
};
use daemon_host::{clock::Clock, host::AgentHandle};
use daemon_http::partners::tls::GatewayIdentity;
use daemon_schema::LibraryRoom;
use futures::future::BoxFuture;
use kernel::{Digest, DomainKey, Key, NodeId, Time};
use library::SubscriptionId;
use parking_lot::Mutex;
use rear_proto::{
    Code, Refusal,
    library::{Blob, Position},
    wire::codec,
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use transport::Handle;
use vfabric::Deployment;

pub use blob_store::NewInput;
pub use library::Lodger;

pub use self::{
    allowances::FileLimits,
    folders::{Deleted, FolderView},
    publish::{FolderContents, NewRevision, PublishedFile},
    registry::Login,
    serve::Reader,
    workloads::{Borrowers, WorkloadLibrary},
};
use self::{blob_locks::BlobLocks, idle::Idle};

/// Bytes of a blob that are sent at once. Each read of a file passes through another thread.
const BLOCK: usize = 256 << 10;

/// The most bytes of a request or an answer.
const MAX_MESSAGE: u32 = 8 << 20;
/// Room for the pieces that other uploads are writing at the same moment, and for the manifest that follows.
const HEADROOM: u64 = 4 << 20;
/// Interval at which blobs that nothing needs are removed.
const CLEAN_INTERVAL: Duration = Duration::from_secs(600);

/// The library of a node; cheap to clone.
#[derive(Clone)]
pub struct Library(Arc<Inner>);

/// Returns the bytes of a stored bundle.
type LoadBundle = dyn Fn(&Digest) -> Option<Arc<Vec<u8>>> + Send + Sync;

type Clean = fn(&Store, Time, &BTreeSet<Digest>) -> Result<Cleaned, StoreError>;

struct Inner {
    store: Store,
    agent: AgentHandle,
    transport: Handle,
    clock: Arc<Clock>,
    /// For partners that use HTTP.
    identity: GatewayIdentity,
    /// The setting that limits the share of each user.
    kept_share: u8,
    login: OnceLock<Login>,
    bundles: Box<LoadBundle>,
    blob_locks: BlobLocks,
    /// The manifests whose folders are being unpacked.
    unpacking: BlobLocks,
    /// Held from the look at the needed blobs until the others are removed.
    cleaning: tokio::sync::Mutex<()>,
    fullness: fullness::Fullness,
    prover: proofs::Prover,
    tags: tags::Tags,
    transfers: transfers::Transfers,
    open_trees: trees::OpenTrees,
    /// Blobs that a task copies because a workload or a client needs them.
    coming: Mutex<BTreeSet<Digest>>,
    /// The latest known changes of the libraries that subscriptions follow. Each supernode of a partner has one of its own.
    positions: Mutex<BTreeMap<(SubscriptionId, NodeId), Position>>,
    /// The blobs that partners have, although this library has them from elsewhere, too.
    proven: Mutex<BTreeSet<(DomainKey, Digest)>>,
}

impl Library {
    /// Creates the library on a running transport.
    pub fn new(
        store: Store,
        agent: AgentHandle,
        transport: Handle,
        clock: Arc<Clock>,
        identity: GatewayIdentity,
        bundles: Box<LoadBundle>,
        kept_share: u8,
    ) -> Self {
        Self(Arc::new(Inner {
            store,
            agent,
            transport,
            clock,
            identity,
            kept_share,
            login: OnceLock::new(),
            bundles,
            blob_locks: BlobLocks::default(),
            unpacking: BlobLocks::default(),
            cleaning: tokio::sync::Mutex::default(),
            fullness: fullness::Fullness::default(),
            prover: proofs::Prover::default(),
            tags: tags::Tags::default(),
            transfers: transfers::Transfers::default(),
            open_trees: trees::OpenTrees::default(),
            coming: Mutex::default(),
            positions: Mutex::default(),
            proven: Mutex::default(),
        }))
    }

    /// Removes a blob if its file is damaged. Readers call this first: the store would otherwise check the file in their thread.
    pub async fn check_blob(&self, digest: Digest) {
        if self.0.store.needs_check(digest) {
            let store = self.0.store.clone();
            if let Ok(Err(error)) = tokio::task::spawn_blocking(move || store.check(digest)).await {
                tracing::warn!(%error, %digest, "cannot check a library file");
            }
        }
    }

    /// Removes all damaged blobs, one after the other.
    pub async fn check_blobs(self) {
        for digest in self.0.store.digests() {
            self.check_blob(digest).await;
            tokio::task::yield_now().await;
        }
    }

    /// Returns the store.
    pub fn store(&self) -> &Store {
        &self.0.store
    }

    /// Returns the bytes of a manifest; `None` if it is missing, or larger than one.
    pub(crate) async fn manifest(&self, digest: Digest) -> Option<Vec<u8>> {
        let store = self.0.store.clone();
        tokio::task::spawn_blocking(move || read_manifest(&store, digest)).await.ok().flatten()
    }

    /// Removes blobs that nothing needs, for ever.
    pub fn clean_regularly(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                tokio::time::sleep(CLEAN_INTERVAL).await;
                self.remove_unused_with(Store::clean, Idle::Expiring).await;
                self.forget_unused().await;
                self.release_spare_blobs().await;
            }
        })
    }

    /// Forgets the positions of ended subscriptions, and the proofs for removed revisions.
    async fn forget_unused(&self) {
        let query = |managers: &agent::Managers, _| {
            let subscriptions: BTreeSet<_> = managers.library.subscriptions().map(|(id, _)| id).collect();
            (subscriptions, managers.library.blobs().collect::<BTreeSet<_>>())
        };
        let Ok((subscriptions, blobs)) = self.0.agent.read(query).await else { return };
        // Either is only a shortcut, so an entry that is newer than the query may go, too.
        self.0.positions.lock().retain(|(id, _), _| subscriptions.contains(id));
        self.0.proven.lock().retain(|(_, digest)| blobs.contains(digest));
    }

    /// Removes replaced files, and those of ended workloads of borrowers, early if the library is nearly full, before a blob of this size arrives.
    pub(crate) async fn make_room(&self, size: Option<u64>) {
        if self.0.store.lacks_room_for(size) {
            self.remove_unused(Store::make_room).await;
        }
        self.make_room_now(size.unwrap_or(0)).await;
    }

    /// Drops all replaced revisions that no workload uses, and then kept folders, if these bytes wouldn't fit otherwise.
    async fn make_room_now(&self, bytes: u64) {
        let bytes = bytes.saturating_add(HEADROOM);
        if self.0.store.fits(bytes) {
            return;
        }
        self.remove_unused(Store::drop_replaced).await;
        while !self.0.store.fits(bytes) && self.drop_oldest_folder().await {}
    }

    /// Returns the room for an upload of this size. The blobs with these digests are part of it, and stay for it.
    ///
    /// # Errors
    /// If the node is shutting down.
    pub async fn room(&self, bytes: u64, digests: BTreeSet<Digest>) -> Result<LibraryRoom, Refusal> {
        let store = self.0.store.clone();
        let size = store.capacity();
        let is_disk_limited = self.is_disk_limited();
        let free = size.saturating_sub(store.used());
        if bytes <= free {
            return Ok(LibraryRoom { size, available: free, later: free, is_share: false, is_disk_limited });
        }
        let query = |managers: &agent::Managers, _| {
            let wanted = wanted_manifests(managers).collect();
            (managers.library.blobs().collect::<BTreeSet<_>>(), wanted, hosted_manifests(managers).collect())
        };
        let (mut needed, wanted, hosted) = self.0.agent.read(query).await.map_err(|_| Code::Unavailable)?;
        let now = self.0.clock.read();
        on_disk(move || {
            digests.iter().for_each(|digest| _ = store.touch(*digest, now));
            with_contents(&store, wanted, &mut needed);
            let later = store.free_without(now, &needed, &digests);
            with_contents(&store, hosted, &mut needed);
            Ok(LibraryRoom {
                size,
                available: store.free_without(now, &needed, &digests),
                later,
                is_share: false,
                is_disk_limited,
            })
        })
        .await
    }

    /// Waits for the next piece of an upload, and makes room for it: most clients announce no size. Blocks the thread.
    fn next_piece<T>(&self, pieces: &mut tokio::sync::mpsc::Receiver<T>, length: impl Fn(&T) -> usize) -> Option<T> {
        let piece = pieces.blocking_recv()?;
        tokio::runtime::Handle::current().block_on(self.make_room_now(length(&piece) as u64));
        Some(piece)
    }

    /// Begins or continues the copy of a blob from another node.
    async fn begin_copy(
        &self,
        sender: Option<Key>,
        Blob { digest, size }: Blob,
    ) -> Result<Arc<blob_store::Copy>, Refusal> {
        let store = self.0.store.for_sender(sender);
        if store.received(digest) < size {
            self.make_room(Some(size)).await;
        }
        let now = self.0.clock.read();
        on_disk(move || store.begin_copy(digest, size, now)).await.map(Arc::new)
    }

    /// Returns the blobs that revisions need.
    async fn named_blobs(&self) -> Option<BTreeSet<Digest>> {
        self.0.agent.read(|managers, _| managers.library.blobs().collect::<BTreeSet<_>>()).await.ok()
    }

    /// Removes files that nothing needs; `clean` decides how soon.
    async fn remove_unused(&self, clean: Clean) {
        self.remove_unused_with(clean, Idle::Removed).await;
    }

    async fn remove_unused_with(&self, clean: Clean, idle: Idle) {
        let query = |managers: &agent::Managers, _| {
            // Later replicas need the same files, even if the revision has changed since.
            let wanted: Vec<_> = wanted_manifests(managers).collect();
            let mounted: Vec<_> =
                hosted_manifests(managers).chain(managers.library.folders().kept_manifests()).collect();
            (managers.library.blobs().collect::<BTreeSet<Digest>>(), mounted, wanted, senders::sent_manifests(managers))
        };
        let _cleaning = self.0.cleaning.lock().await;
        let Ok((mut needed, mounted, wanted, sent)) = self.0.agent.read(query).await else { return };
        let store = self.0.store.clone();
        let now = self.0.clock.read();
        let cleaning = move || {
            with_contents(&store, wanted, &mut needed);
            senders::with_copies(&store, sent, &mut needed);
            let mounted = with_contents(&store, mounted, &mut needed);
            idle::folders(&store, idle, &mounted, &needed).into_iter().try_for_each(|tree| store.remove_tree(tree))?;
            clean(&store, now, &needed)
        };
        if let Err(error) = on_disk(cleaning).await {
            tracing::warn!(%error, "cannot remove old library files");
        }
    }

    /// Changes the library's tables.
    ///
    /// # Errors
    /// The agent's refusal.
    pub async fn change(&self, command: library::Command) -> Result<Option<SubscriptionId>, Refusal> {
        let before = if may_replace(&command) { self.named_blobs().await } else { None };
        let response = self.0.agent.command(Command::Library(command)).await;
        if let Some(before) = before
            && let Some(after) = self.named_blobs().await
        {
            self.0.store.note_replaced(before.difference(&after));
        }
        match response? {
            CommandResponse::Library(subscription) => Ok(subscription),
            _ => Err(Refusal::from(Code::Unavailable)),
        }
    }
}

/// Returns the manifests that the workloads on this machine use.
fn hosted_manifests(managers: &agent::Managers) -> impl Iterator<Item = Digest> {
    let references = managers.vfabric.provider().deployments().flat_map(Deployment::library_references);
    references.filter_map(|reference| reference.manifest())
}

/// Returns the manifests that this node's intents name.
fn wanted_manifests(managers: &agent::Managers) -> impl Iterator<Item = Digest> {
    managers.orchestrator.library_references().filter_map(|reference| reference.manifest())
}

/// Returns the folders that a workload or an intent of this node refers to.
fn folders_in_use(managers: &agent::Managers) -> impl Iterator<Item = library::Folder> {
    let hosted = managers.vfabric.provider().deployments().flat_map(Deployment::library_references);
    hosted.chain(managers.orchestrator.library_references()).filter_map(|reference| library::Folder::of(&reference))
}

/// Returns whether a command can replace or remove a revision.
fn may_replace(command: &library::Command) -> bool {
    use library::Command::{
        Ask, Find, Finish, Learn, MakeRoom, Release, Remove, Share, Store, Subscribe, Unshare, Unsubscribe, Withdraw,
    };
    match command {
        Store { .. } | Remove { .. } | MakeRoom { .. } | Find { .. } => true,
        Learn { changes, .. } => !changes.is_empty(),
        Release { .. }
        | Withdraw { .. }
        | Share { .. }
        | Unshare { .. }
        | Subscribe { .. }
        | Unsubscribe(_)
        | Ask(_)
        | Finish { .. } => false,
    }
}

fn read_manifest(store: &Store, digest: Digest) -> Option<Vec<u8>> {
    let size = store.size(digest).and_then(|size| usize::try_from(size).ok()).filter(|size| *size <= MAX_BYTES)?;
    let mut bytes = Vec::with_capacity(size);
    std::io::Read::read_to_end(&mut store.open_blob(digest).ok()?, &mut bytes).ok()?;
    Some(bytes)
}

/// Returns the manifests that workloads use, with those that an index lists, and adds their blobs to `needed`.
fn with_contents(store: &Store, mut rest: Vec<Digest>, needed: &mut BTreeSet<Digest>) -> BTreeSet<Digest> {
    let mut manifests = BTreeSet::new();
    while let Some(digest) = rest.pop() {
        if !manifests.insert(digest) {
            continue;
        }
        needed.insert(digest);
        let Some(manifest) = read_manifest(store, digest).and_then(|bytes| Manifest::parse(&bytes).ok()) else {
            continue;
        };
        needed.extend(manifest.blobs().into_keys());
        rest.extend(manifest.manifests.iter().map(|manifest| manifest.digest));
    }
    manifests
}

/// Runs a file operation on a thread that may block.
///
/// # Errors
/// The refusal for the caller; the operator finds the path in the log.
async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, Refusal> {
    let done = tokio::task::spawn_blocking(work).await.map_err(|_| Refusal::from(Code::Unavailable))?;
    done.map_err(|error| refusal_of(&error))
}

/// Returns the refusal for a failure of the store.
pub(crate) fn refusal_of(error: &StoreError) -> Refusal {
    if let StoreError::Disk { source, .. } = error {
        tracing::warn!(error = %source, "the library cannot use its disk");
    }
    let code = match error {
        StoreError::UnknownBlob(_) | StoreError::UnknownUpload(_) => Code::NotFound,
        _ if error.is_full() => Code::Storage,
        StoreError::Disk { .. } => Code::Storage,
        StoreError::Incomplete { .. } | StoreError::Damaged(_) => Code::Unavailable,
        _ => Code::Malformed,
    };
    let text = match error {
        StoreError::Full { needed, free } => {
            let needed = kernel::readable_size(*needed);
            let free = kernel::readable_size(*free);
            format!(
                "the library has no space: {needed} needed, {free} free. Remove revisions or finished jobs, or raise library.size"
            )
        }
        StoreError::DiskFull { needed, free } => {
            let needed = kernel::readable_size(*needed);
            let free = kernel::readable_size(*free);
            format!(
                "the library's disk is nearly full: {needed} needed, but only {free} can be used without going below \
                 the minimum free space (storage.floor-mib)"
            )
        }
        other => other.to_string(),
    };
    Refusal::new(code, text)
}

/// Returns the peers that count as unreachable because they speak another protocol.
pub fn other_versions(transport: &transport::Handle) -> daemon_views::versions::OtherVersions {
    let peers = transport.incompatible_peers().into_iter();
    peers
        .map(|(peer, other)| (peer, daemon_schema::OtherVersion { is_older: other.is_older(), version: other.version }))
        .collect()
}

/// Writes a message after its length.
async fn send(to: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> io::Result<()> {
    daemon_host::frame::write(to, &codec::encode(message), MAX_MESSAGE).await?;
    to.flush().await
}

/// Reads a message; `None` at the end of the stream.
async fn receive<T: DeserializeOwned>(from: &mut (impl AsyncRead + Unpin), most: u32) -> io::Result<Option<T>> {
    let Some(bytes) = daemon_host::frame::read(from, most).await? else { return Ok(None) };
    codec::decode(&bytes).map(Some).map_err(io::Error::other)
}
