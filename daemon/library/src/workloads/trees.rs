//! Turns a tree into a folder that containers can mount, starting from the version that this node got before.
//!
//! Only a folder with the same borrower and name can be that base, so a borrower learns nothing about the files of others.

mod reader;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    vec,
};

use blob_store::{Base, Version, manifest::TreeLayers};
use futures::future::try_join_all;
use kernel::Digest;
use library::Folder;
use parking_lot::Mutex;
use rear_proto::{Code, Refusal, library::TreePart};
use tokio::sync::OwnedMutexGuard;
use tree::Batch;
use vfabric::messages::Instance;

use self::reader::TreeReader;
use super::{Parts, Revision};
use crate::{copy::STREAMS, hosted_manifests, on_disk};

/// What this run of the node knows about the folders of trees.
#[derive(Default)]
pub(super) struct Trees {
    /// By their manifests. A folder from an earlier run may have changed, and any container may have it.
    folders: BTreeMap<Digest, Mounted>,
    /// The manifest of the last version of each [series](series_of).
    latest: BTreeMap<Digest, Digest>,
}

#[derive(Default)]
struct Mounted {
    is_whole: bool,
    /// The workloads that have got it. Their containers may still have it after an update has named another version.
    instances: BTreeSet<Instance>,
    progress: Weak<Progress>,
}

struct Progress {
    done: AtomicU64,
    total: u64,
}

/// Locks a folder against other attempts. Each blocking task holds a clone, because it keeps running if its caller is cancelled.
type Turn = Arc<[OwnedMutexGuard<()>; 2]>;

/// A version whose batches are arriving.
struct Arriving {
    version: Version,
    batches: Mutex<vec::IntoIter<Batch>>,
    progress: Arc<Progress>,
    _turn: Turn,
}

impl Trees {
    /// Returns the bytes that have arrived for a folder, and all that it lacked.
    pub(super) fn progress(&self, manifest: Digest) -> Option<(u64, u64)> {
        let progress = self.folders.get(&manifest)?.progress.upgrade()?;
        Some((progress.done.load(Ordering::Relaxed), progress.total))
    }
}

impl Parts {
    /// Returns the folder with the files of a tree, after fetching whatever is missing.
    pub(super) async fn mount_tree(
        &self,
        instance: Instance,
        revision: &Revision<'_>,
        layers: &TreeLayers,
    ) -> Result<PathBuf, Refusal> {
        // The packs of a published manifest could be anybody's blobs.
        let folder = Folder { item: revision.item.clone(), manifest: revision.digest };
        if !folder.is_local() {
            return Err(Refusal::new(Code::Malformed, "the library item has no files that can be mounted"));
        }
        let manifest = revision.digest;
        self.forget_ended(manifest).await?;
        let mut turn = None;
        if self.hand_out(manifest, &instance).is_none() {
            let locks = &self.library.0.unpacking;
            turn = Some(Arc::new([locks.wait(series_of(revision)).await, locks.wait(manifest).await]));
        }
        let mut arriving = None;
        if let Some(turn) = turn.as_ref().filter(|_| self.hand_out(manifest, &instance).is_none()) {
            arriving = self.begin(&instance, revision, layers, turn).await?;
        }

        let missing = arriving.as_ref().map_or(0, |arriving| arriving.progress.total);
        let kept_for = revision.announce(missing).await;
        if let Some(arriving) = arriving {
            try_join_all((0..STREAMS).map(|_| self.receive_batches(revision, &arriving))).await?;
            let arrived = on_disk(move || arriving.version.finish().map(|()| arriving)).await?;
            // The folder is only a cache, so its container needn't wait for the disk. The next version waits for its turn.
            tokio::task::spawn_blocking(move || {
                if let Err(error) = arrived.version.persist() {
                    tracing::warn!(%manifest, %error, "cannot keep a mounted folder for later jobs");
                }
            });
        }
        if turn.is_some() {
            self.trees.lock().folders.entry(manifest).or_default().is_whole = true;
        }

        let removed = || Refusal::new(Code::Unavailable, "the folder was removed from the disk");
        let path = self.hand_out(manifest, &instance).ok_or_else(removed)?;
        self.keep(revision, kept_for).await;
        Ok(path)
    }

    /// Returns a folder if it is whole, and notes that a workload has it.
    fn hand_out(&self, manifest: Digest, instance: &Instance) -> Option<PathBuf> {
        let mut trees = self.trees.lock();
        let mounted = trees.folders.get_mut(&manifest).filter(|mounted| mounted.is_whole)?;
        mounted.instances.insert(instance.clone());
        self.library.store().unpacked(manifest)
    }

    /// Gets the index, and does all that needs no content. Returns `None` if the folder is whole already.
    async fn begin(
        &self,
        instance: &Instance,
        revision: &Revision<'_>,
        layers: &TreeLayers,
        turn: &Turn,
    ) -> Result<Option<Arc<Arriving>>, Refusal> {
        let manifest = revision.digest;
        let base = self.choose_base(revision).await;
        let store = self.library.store().clone();
        let known = on_disk(move || Ok(base.and_then(|base| store.index_of(base)).map(Arc::new))).await?;
        let index = match &known {
            Some(known) if base == Some(manifest) => Arc::clone(known),
            known => TreeReader::new(&self.library, revision).index(layers, known.clone().unwrap_or_default()).await?,
        };

        let is_wanted = match base {
            Some(base) => self.forget_ended(base).await?,
            None => false,
        };
        let base = {
            let mut trees = self.trees.lock();
            let mounted = base.filter(|base| *base != manifest).and_then(|base| trees.folders.get_mut(&base));
            let is_certain = known.is_some() && mounted.as_ref().is_some_and(|mounted| mounted.is_whole);
            let idle = mounted.filter(|mounted| mounted.instances.is_empty() && !is_wanted);
            let is_idle = idle.is_some();
            if let Some(idle) = idle {
                idle.is_whole = false;
            }
            let own = trees.folders.entry(manifest).or_default();
            own.is_whole = false;
            own.instances.insert(instance.clone());
            trees.latest.insert(series_of(revision), manifest);
            base.map(|manifest| Base { manifest, index: known.unwrap_or_default(), is_certain, is_idle })
        };

        let library = self.library.clone();
        let runtime = tokio::runtime::Handle::current();
        let turn = Arc::clone(turn);
        // The packs of this node's own folder count already.
        let is_counted = revision.borrower.is_some();
        let beginning = move || {
            let make_room = |bytes: u64| runtime.block_on(library.make_room_now(bytes));
            let make_room = is_counted.then_some(&make_room as &dyn Fn(u64));
            Ok((library.store().begin_version(manifest, index, base, make_room)?, turn))
        };
        let (Some((version, batches)), _turn) = on_disk(beginning).await? else { return Ok(None) };
        let progress = Arc::new(Progress { done: AtomicU64::new(0), total: batches.iter().map(Batch::bytes).sum() });
        self.trees.lock().folders.entry(manifest).or_default().progress = Arc::downgrade(&progress);
        Ok(Some(Arc::new(Arriving { version, batches: Mutex::new(batches.into_iter()), progress, _turn })))
    }

    /// Returns the manifest of the folder to start from: what an earlier attempt has left, or else the last version.
    async fn choose_base(&self, revision: &Revision<'_>) -> Option<Digest> {
        let folder = Folder { item: revision.item.clone(), manifest: revision.digest };
        let kept = match revision.borrower.as_ref().and_then(|borrower| borrower.id) {
            Some(id) => self.library.read_folders(move |known| known.kept_version(&folder, id)).await,
            None => None,
        };
        let store = self.library.store();
        let stored: BTreeSet<_> = store.trees().into_iter().collect();
        let mut trees = self.trees.lock();
        trees.folders.retain(|manifest, _| stored.contains(manifest));
        trees.latest.retain(|_, manifest| stored.contains(manifest));
        let latest = trees.latest.get(&series_of(revision)).copied();
        [Some(revision.digest), latest, kept].into_iter().flatten().find(|manifest| store.unpacked(*manifest).is_some())
    }

    /// Forgets the ended workloads that had a folder. Returns whether any workload names it.
    async fn forget_ended(&self, manifest: Digest) -> Result<bool, Refusal> {
        let noted = self.trees.lock().folders.get(&manifest).map(|mounted| mounted.instances.clone());
        let Some(mut ended) = noted else { return Ok(false) };
        let query = move |managers: &agent::Managers, _| {
            let mut is_wanted = hosted_manifests(managers).any(|hosted| hosted == manifest);
            // These include the containers from before a restart, whose borrowers haven't reconnected yet.
            for program in managers.vfabric.provider().programs() {
                ended.remove(&program.instance);
                is_wanted |= program.workload.library_references().iter().any(|used| used.manifest() == Some(manifest));
            }
            (ended, is_wanted)
        };
        let (ended, is_wanted) = self.library.0.agent.read(query).await.map_err(|_| Code::Unavailable)?;
        if let Some(mounted) = self.trees.lock().folders.get_mut(&manifest) {
            mounted.instances.retain(|instance| !ended.contains(instance));
        }
        Ok(is_wanted)
    }

    /// Fetches and writes batches until none is left. Several calls run at once, since a stream has a limited window.
    async fn receive_batches(&self, revision: &Revision<'_>, arriving: &Arc<Arriving>) -> Result<(), Refusal> {
        let mut reader = TreeReader::new(&self.library, revision);
        loop {
            let Some(batch) = arriving.batches.lock().next() else { return Ok(()) };
            let bytes = reader.read(TreePart::Content, batch.ranges()).await?;
            arriving.progress.done.fetch_add(batch.bytes(), Ordering::Relaxed);
            let arriving = Arc::clone(arriving);
            on_disk(move || arriving.version.write(&batch, &bytes)).await?;
        }
    }
}

/// Returns what all versions of a folder have in common. A borrower that can't be told from others only has its own contract.
fn series_of(revision: &Revision<'_>) -> Digest {
    let owner = revision.borrower.as_ref().map(|borrower| match borrower.id {
        Some(id) => format!("borrower {id}"),
        None => format!("contract {}", borrower.contract),
    });
    let series = revision.manifest.tree.as_ref().map(|tree| tree.series);
    Digest::of(format!("{} {series:?} {}", revision.item, owner.unwrap_or_default()).as_bytes())
}
