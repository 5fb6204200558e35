//! Gets images and files for the workloads on this node from the libraries of their borrowers.
//!
//! Blobs of all borrowers are in one store, and [`senders`] decides which of them a borrower needn't send. A digest is no permission,
//! so it must prove that it has those, too.

mod mounting;
mod trees;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{Arc, Weak},
};

use blob_store::{
    Store,
    manifest::{Kind, Manifest},
};
use driver::{
    Stream,
    library::{ArrivingImage, ImageCopy, RegistryAccess, StoredImage},
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kernel::{ContractId, Digest, Key};
use library::Lodger;
use orchestrator::intent::Worker;
use parking_lot::Mutex;
use rear_proto::{
    Code, Refusal,
    library::{Blob, ItemName, JOB_INPUT, Reference},
    local::Placement,
};
use tokio::sync::{Semaphore, SemaphorePermit, SetOnce};
use vfabric::messages::Instance;

pub(super) use self::mounting::check_mountable;
use super::{
    Library,
    allowances::{Blobs, Claimant, Claims, FileLimits},
    arriving,
    copy::{STREAMS, Source, fetch_manifest, parse},
    logins, on_disk, platforms,
    proofs::Holders,
    senders::{self, Needed, Sender},
};

/// The layers or archives that a workload gets at once. Each is hashed on one core, and starts with a single stream.
const BLOBS_AT_ONCE: usize = 3;

/// The libraries of the borrowers whose workloads run here.
#[async_trait::async_trait]
pub trait Borrowers: Send + Sync {
    /// Opens a stream to the library of a workload's borrower.
    ///
    /// # Errors
    /// If the borrower can't be reached, or has no library.
    async fn open_library(&self, contract: ContractId, workload: &str) -> Result<Box<dyn Stream>, Refusal>;
}

/// Gets images and files for drivers. They need it at their start, so it exists before the parts that it uses, and waits for them.
#[derive(Clone, Default)]
pub struct WorkloadLibrary(Arc<SetOnce<Parts>>);

struct Parts {
    library: Library,
    borrowers: Box<dyn Borrowers>,
    copies: Mutex<Copies>,
    holders: Mutex<Holders>,
    trees: Mutex<trees::Trees>,
    limits: FileLimits,
    claims: tokio::sync::Mutex<Claims>,
    /// The folders that this node offers, by name.
    data_sets: BTreeMap<String, PathBuf>,
}

/// The blobs of the copies under way, by workload and reference.
type Copies = BTreeMap<(String, String), Weak<Needed>>;

/// The borrower of a workload.
struct BorrowerChannel<'a> {
    borrowers: &'a dyn Borrowers,
    contract: ContractId,
    claimant: Claimant,
    /// The same for all its contracts; `None` if it can't be told from the other borrowers of a relay.
    id: Option<Key>,
    lodger: Lodger,
    sender: Key,
    /// Leaves most of the contract's streams for other requests.
    pieces: Semaphore,
}

/// A revision that a workload needs, with its manifest for this machine.
struct Revision<'a> {
    /// `None` for this node's own workloads.
    borrower: Option<BorrowerChannel<'a>>,
    item: ItemName,
    digest: Digest,
    manifest: Manifest,
    /// Drivers can follow their copy until this is dropped.
    blobs: Arc<Needed>,
}

impl Revision<'_> {
    fn image_config(&self) -> Result<Digest, Refusal> {
        let config = self.manifest.config.as_ref().filter(|_| self.manifest.kind == Kind::Image);
        config
            .map(|config| config.digest)
            .ok_or_else(|| Refusal::new(Code::Malformed, "the library item is not a container image"))
    }
}

#[async_trait::async_trait]
impl Source for BorrowerChannel<'_> {
    async fn open(&self) -> Result<Box<dyn Stream>, Refusal> {
        self.borrowers.open_library(self.contract, &self.claimant.instance.workload).await
    }

    async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        self.pieces.acquire().await.ok()
    }
}

impl WorkloadLibrary {
    /// Provides the parts of the started node.
    pub fn connect(
        &self,
        library: Library,
        borrowers: impl Borrowers + 'static,
        limits: FileLimits,
        data_sets: BTreeMap<String, PathBuf>,
    ) {
        let borrowers = Box::new(borrowers);
        let claims = tokio::sync::Mutex::default();
        let _ = self.0.set(Parts {
            library,
            borrowers,
            copies: Mutex::default(),
            holders: Mutex::default(),
            trees: Mutex::default(),
            limits,
            claims,
            data_sets,
        });
    }
}

#[async_trait::async_trait]
impl driver::library::Library for WorkloadLibrary {
    async fn image(&self, id: &str, reference: &str) -> Result<StoredImage, Refusal> {
        let parts = self.0.wait().await;
        let revision = parts.find(id, reference).await?;
        let config = revision.image_config()?;
        parts.bring(&revision).await?;
        let layers = revision.manifest.layers.iter().map(|layer| parts.file(layer.digest));
        Ok(StoredImage { config: parts.file(config)?, layers: layers.collect::<Result<_, _>>()? })
    }

    async fn arriving_image<'a>(
        &'a self,
        id: &'a str,
        reference: &'a str,
    ) -> Result<(ArrivingImage, ImageCopy<'a>), Refusal> {
        let parts = self.0.wait().await;
        let revision = parts.find(id, reference).await?;
        let layers = revision.manifest.layers.iter().map(|layer| layer.digest.to_string()).collect();
        let file = |blob: &Blob| {
            let store = parts.library.store().for_sender(revision.blobs.sender_of(blob.digest));
            let bytes = arriving::bytes(&store, *blob, Arc::downgrade(&revision.blobs));
            (blob.digest.to_string(), (blob.size, bytes))
        };
        let files = revision.blobs.iter().map(file).collect();
        let image = ArrivingImage::new(revision.image_config()?.to_string(), layers, files);
        Ok((image, Box::pin(async move { parts.bring(&revision).await })))
    }

    async fn folder(&self, id: &str, reference: &str) -> Result<PathBuf, Refusal> {
        let parts = self.0.wait().await;
        if let Some(name) = reference.parse::<Reference>()?.data_set() {
            return parts.data_set(name);
        }
        let revision = parts.find(id, reference).await?;
        let folder = match &revision.manifest.tree {
            Some(layers) => parts.mount_tree(Instance::parse(id).ok_or(Code::Malformed)?, &revision, layers).await?,
            None => parts.mount(&revision).await?,
        };
        // The engine mounts it, and has another working directory.
        std::path::absolute(folder).map_err(|error| Refusal::new(Code::Storage, error.to_string()))
    }

    async fn folder_size(&self, reference: &str) -> Option<u64> {
        let reference: Reference = reference.parse().ok()?;
        if reference.data_set().is_some() {
            return Some(0);
        }
        self.0.get()?.library.mounted_size(reference.manifest()?).await
    }

    async fn registry_access(&self, id: &str) -> RegistryAccess {
        let mut access = RegistryAccess::default();
        let Some(instance) = Instance::parse(id) else { return access };
        let parts = self.0.wait().await;
        let grant = match parts.borrower(instance.clone(), None).await {
            Ok(None) => parts.library.grant(Placement::Local(instance.allocation), instance.workload).await,
            Ok(Some(borrower)) => {
                access.borrower = Some(borrower.claimant.borrower);
                logins::request(&borrower).await
            }
            Err(refusal) => Err(refusal),
        };
        access.is_incomplete = grant.is_err();
        let grant = grant.unwrap_or_default();
        access.submission = grant.submission;
        access.logins = grant.logins.into_iter().map(String::into_bytes).collect();
        access
    }

    fn progress(&self, id: &str, reference: &str) -> Option<(u64, u64)> {
        let parts = self.0.get()?;
        let manifest = reference.parse::<Reference>().ok()?.manifest()?;
        if let Some(progress) = parts.trees.lock().progress(manifest) {
            return Some(progress);
        }
        let key = (id.to_owned(), reference.to_owned());
        let blobs = parts.copies.lock().get(&key)?.upgrade().filter(|needed| !needed.blobs.is_empty())?;
        Some((parts.library.present(&blobs), blobs.size()))
    }
}

/// Leaves out the blobs that a provider never gets: those of a tree, and the parts of a job's input that go to single tasks.
fn for_provider(item: &ItemName, mut manifest: Manifest) -> Manifest {
    if manifest.tree.is_some() {
        manifest.config = None;
        manifest.layers.clear();
    }
    if item.as_ref() == JOB_INPUT {
        manifest
            .layers
            .retain(|layer| !layer.file.as_ref().is_some_and(|file| file.as_str().ends_with(Worker::SCATTERED)));
    }
    manifest
}

impl Parts {
    /// Returns the borrower of an instance, as the sender of an item; `None` for this node's own.
    async fn borrower(
        &self,
        instance: Instance,
        item: Option<ItemName>,
    ) -> Result<Option<BorrowerChannel<'_>>, Refusal> {
        let sold = self.library.0.agent.read(move |managers, _| {
            let sender = Sender::of(managers, &instance, item.as_ref())?;
            let (borrower, partition) = managers.vfabric.provider().borrower_of(&instance)?;
            let deployment = managers.vfabric.provider().deployment_of(&instance);
            let program =
                Digest::of(&serde_json::to_vec(&deployment.map(|deployment| &deployment.program)).unwrap_or_default());
            let budget = managers.vfabric.provider().budget_of(&instance);
            let claimant = Claimant { instance, borrower, program, budget, storage: partition.storage.to_units() };
            Some((sender, claimant))
        });
        let sold = sold.await.map_err(|_| Refusal::from(Code::Unavailable))?;
        Ok(sold.map(|(Sender { contract, id, lodger, key }, claimant)| BorrowerChannel {
            borrowers: &*self.borrowers,
            contract,
            claimant,
            id,
            lodger,
            sender: key,
            pieces: Semaphore::new(STREAMS),
        }))
    }

    /// Gets the manifest of a revision.
    async fn find(&self, id: &str, reference: &str) -> Result<Revision<'_>, Refusal> {
        let key = (id.to_owned(), reference.to_owned());
        let reference: Reference = reference.parse()?;
        let digest =
            reference.manifest().ok_or_else(|| Refusal::new(Code::Malformed, "the reference has no digest"))?;
        let item = &reference.item;
        let instance = Instance::parse(id).ok_or(Code::Malformed)?;
        let borrower = self.borrower(instance.clone(), Some(item.clone())).await?;

        let manifest = self.manifest(borrower.as_ref(), item, digest).await?;
        if let (Some(borrower), Kind::Image | Kind::Index) = (&borrower, &manifest.kind) {
            self.library.learn_tag(borrower, instance, digest).await;
        }
        let (digest, manifest) = if manifest.kind == Kind::Index {
            let own = system::architecture();
            let fitting = platforms::choose(&manifest, own);
            let text = || {
                Refusal::new(
                    Code::Malformed,
                    format!("the library item has no image for linux/{own}, the platform of this node"),
                )
            };
            let digest = fitting.ok_or_else(text)?.digest;
            (digest, self.manifest(borrower.as_ref(), item, digest).await?)
        } else {
            (digest, manifest)
        };
        let blobs = Arc::new(self.needed(borrower.as_ref(), manifest.blobs()).await?);
        self.show_progress(key, &blobs);
        Ok(Revision { borrower, item: reference.item, digest, manifest, blobs })
    }

    async fn needed(
        &self,
        borrower: Option<&BorrowerChannel<'_>>,
        sizes: BTreeMap<Digest, u64>,
    ) -> Result<Needed, Refusal> {
        let blobs = sizes.iter().map(|(&digest, &size)| Blob { digest, size }).collect();
        let Some(&BorrowerChannel { lodger, sender, .. }) = borrower else {
            return Ok(Needed { blobs, sender: None, public: BTreeSet::new() });
        };
        let digests = sizes.into_keys().collect();
        let public = self.library.0.agent.read(move |managers, _| senders::readable(managers, lodger, &digests));
        Ok(Needed { blobs, sender: Some(sender), public: public.await.map_err(|_| Code::Unavailable)? })
    }

    /// Makes sure that all blobs of a revision are here, and that the workload's borrower has them.
    async fn bring(&self, revision: &Revision<'_>) -> Result<(), Refusal> {
        let blobs = stream::iter(revision.blobs.blobs.clone()).map(Ok);
        blobs.try_for_each_concurrent(BLOBS_AT_ONCE, |blob| self.bring_blob(revision, blob)).await
    }

    async fn bring_blob(&self, revision: &Revision<'_>, blob: Blob) -> Result<(), Refusal> {
        self.library.check_blob(blob.digest).await;
        match &revision.borrower {
            // The workload keeps the blob. Touching it would also keep it for an hour after that has been deleted.
            None if self.library.store().size(blob.digest).is_some() => Ok(()),
            None => self.library.bring(&revision.item, blob).await,
            Some(borrower) => self.receive(borrower, revision, blob).await,
        }
    }

    /// Lets drivers follow a copy until its list of blobs is dropped.
    fn show_progress(&self, key: (String, String), blobs: &Arc<Needed>) {
        let mut copies = self.copies.lock();
        copies.retain(|_, blobs| blobs.strong_count() > 0);
        copies.insert(key, Arc::downgrade(blobs));
    }

    /// Returns a manifest. A borrower sends it each time, and must have room for it and its blobs.
    async fn manifest(
        &self,
        borrower: Option<&BorrowerChannel<'_>>,
        item: &ItemName,
        digest: Digest,
    ) -> Result<Manifest, Refusal> {
        let Some(borrower) = borrower else {
            return Ok(for_provider(item, self.library.manifest_of(item, digest).await?));
        };
        let bytes = fetch_manifest(borrower, item, digest).await?;
        let manifest = for_provider(item, parse(&bytes)?);
        // Of an index, only one manifest follows.
        let blobs = if manifest.kind == Kind::Index { BTreeMap::new() } else { manifest.blobs() };
        let needed = self.needed(Some(borrower), blobs.clone()).await?;
        self.claim(borrower, &needed, Blob { digest, size: bytes.len() as u64 }, manifest.unpacked_size()).await?;
        self.library.make_room(Some(bytes.len() as u64)).await;
        // A cleaning that has begun before knows nothing of this manifest; later ones keep its blobs.
        let _cleaning = self.library.0.cleaning.lock().await;
        let store = self.library.0.store.clone();
        let now = self.library.0.clock.read();
        let storing = move || {
            if store.file(digest).is_none() {
                store.note_guest(store.add(bytes.as_slice(), now)?.digest);
            }
            store.expect_guests(blobs.into_keys());
            Ok(())
        };
        on_disk(storing).await.map(|()| manifest)
    }

    /// Counts blobs towards the allowance of a workload's contract, with their manifest and the space that its unpacked files
    /// will take. Those that this library has for the borrower don't count.
    async fn claim(
        &self,
        borrower: &BorrowerChannel<'_>,
        needed: &Needed,
        manifest: Blob,
        unpacked_bytes: u64,
    ) -> Result<(), Refusal> {
        let by = &borrower.claimant;
        let mut claims = self.claims.lock().await;
        let store = self.library.store();
        let hosted = self.library.0.agent.read(move |managers, _| {
            managers.vfabric.provider().borrowers_instances().map(|(_, instance)| instance).collect()
        });
        claims.retain(&hosted.await.map_err(|_| Refusal::from(Code::Unavailable))?);
        claims.forget_former(by);
        let is_stored = |blob: &Blob| store.size(blob.digest) == Some(blob.size);
        let counted = needed.iter().filter(|blob| !needed.public.contains(&blob.digest) || !is_stored(blob));
        let counted: Vec<_> = counted.chain([&manifest]).collect();
        // Workloads from before a restart keep their files, also if the room has shrunk since.
        let is_here = counted.iter().all(|blob| is_stored(blob) && !store.is_guest(blob.digest))
            && self.library.present(needed) == needed.size();
        let mut wanted: Blobs = counted.iter().map(|blob| (borrower.sender, blob.digest, blob.size)).collect();
        if unpacked_bytes > 0 {
            wanted.insert((borrower.sender, manifest.digest, unpacked_bytes));
        }
        if is_here && (unpacked_bytes == 0 || store.unpacked_size(manifest.digest).is_some()) {
            claims.note(by, &wanted);
            return Ok(());
        }
        let mut digests = claims.all(&wanted).into_iter().map(|(_, digest, _)| digest).collect();
        if claims.add(by, &wanted, store.room_with(&digests), self.limits).is_ok() {
            return Ok(());
        }
        self.library.remove_unused(Store::drop_replaced).await;
        // Kept folders give way as the files arrive.
        digests.extend(self.library.reclaimable_blobs().await);
        claims.add(by, &wanted, store.room_with(&digests), self.limits)
    }

    /// Copies a blob from a borrower. If it was here before, checks that the borrower has it.
    async fn receive(
        &self,
        borrower: &BorrowerChannel<'_>,
        revision: &Revision<'_>,
        blob: Blob,
    ) -> Result<(), Refusal> {
        let item = &revision.item;
        let holder = borrower.id.map(|id| (id, blob.digest));
        let was_here = self.library.copy_blob(borrower, revision.blobs.sender_of(blob.digest), item, blob).await?;
        let needs_proof = was_here && !holder.is_some_and(|holder| self.holders.lock().contains(&holder));
        if needs_proof && !self.library.has_blob(borrower, item, blob).await? {
            return Err(Refusal::new(
                Code::NotFound,
                "the borrower's library doesn't have a file that the workload needs",
            ));
        }
        holder.into_iter().for_each(|holder| self.holders.lock().insert(holder));
        Ok(())
    }

    fn file(&self, digest: Digest) -> Result<PathBuf, Refusal> {
        let removed = || Refusal::new(Code::Storage, "a library file was removed from the disk");
        self.library.0.store.file(digest).ok_or_else(removed)
    }
}
