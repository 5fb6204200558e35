//! Stores local folders as *trees*, and reads them for providers.
//!
//! A version only refers to the packs of the same user's folder with the same name. Providers never get a pack, which may still have
//! files that the user has removed since.

use std::{
    collections::{BTreeSet, VecDeque},
    ops::Range,
    sync::Arc,
};

use agent::Managers;
use blob_store::{NewTree, StoredTree, manifest::TreeLayers};
use daemon_schema::{TreeBase, TreeBaseBody, TreeBody};
use kernel::Digest;
use library::Folder;
use parking_lot::Mutex;
use rear_proto::{
    Code, Refusal,
    library::{ItemName, MAX_PIECE, Reference, Target, TreePart},
    user::UserName,
};

use super::{Library, copy::parse, on_disk};

/// Few trees are being sent at the same time.
const MAX_OPEN: usize = 4;

/// The trees that were read last, by their manifests.
#[derive(Default)]
pub(super) struct OpenTrees(Mutex<VecDeque<(Digest, Arc<StoredTree>)>>);

impl Library {
    /// Returns the version of a user's folder to which the next one may refer.
    ///
    /// # Errors
    /// If the name is invalid.
    pub async fn tree_base(&self, user: Option<UserName>, body: &TreeBaseBody) -> Result<TreeBase, Refusal> {
        let (item, salt) = self.tree_item(user, &body.name).await?;
        let query = move |managers: &Managers, _| {
            let own = managers.library.folders().kept().filter(|kept| kept.borrower.is_none());
            let used = managers.orchestrator.library_references().filter_map(|reference| Folder::of(&reference));
            let mut known = own.map(|kept| kept.folder.clone()).chain(used);
            known.find(|folder| folder.item == item).map(|folder| folder.manifest)
        };
        let manifest = self.0.agent.read(query).await.map_err(|_| Code::Unavailable)?.or(body.last_input);
        let layers = match manifest {
            Some(manifest) => self.whole_tree(user, manifest).await.ok(),
            None => None,
        };
        let index = layers.map(|layers| layers.folder_index().digest);
        Ok(TreeBase { salt, manifest: manifest.filter(|_| index.is_some()), index })
    }

    /// Stores a version of a local folder, and returns its reference. It stays until its space is needed.
    ///
    /// # Errors
    /// `NotFound` if the base or an upload is gone.
    pub async fn store_tree(&self, user: Option<UserName>, body: TreeBody) -> Result<Reference, Refusal> {
        let (item, salt) = self.tree_item(user, &body.name).await?;
        let unchanged = body.base.filter(|_| body.changes.is_none());
        let (new, spare) = self.check_upload(user, body).await?;
        let store = self.0.store.clone();
        let now = self.0.clock.read();
        let manifest = on_disk(move || unchanged.map_or_else(|| store.add_tree(new, &salt.0, now), Ok)).await?;
        let reference = Reference { item: item.clone(), target: Target::Manifest(manifest) };
        self.give_manifest(user, &reference).await?;
        self.keep_folder(Folder { item, manifest }, None).await;
        self.note_spare(spare, Some(manifest)).await?;
        Ok(reference)
    }

    /// Checks that a user has all blobs of an upload, and makes room for its index. Also returns these blobs.
    pub(super) async fn check_upload(
        &self,
        user: Option<UserName>,
        TreeBody { base, changes, packs, .. }: TreeBody,
    ) -> Result<(NewTree, BTreeSet<Digest>), Refusal> {
        if base.is_none() && changes.is_none() {
            return Err(Refusal::new(Code::Malformed, "a folder needs a base or changes"));
        }
        let mut blobs: BTreeSet<_> = packs.iter().copied().chain(changes).collect();
        self.check_access(user, blobs.clone()).await?;
        let mut layers = None;
        if let Some(base) = base {
            let found = self.whole_tree(user, base).await?;
            blobs.extend(found.blobs().map(|blob| blob.digest).chain([base]));
            layers = Some(found);
        }
        blobs.iter().for_each(|digest| _ = self.touch(*digest));
        if let Some(changes) = changes {
            // The new index is about as long as the old one and the changes together.
            let index = layers.as_ref().map_or(0, |base| base.index.size);
            self.make_room_now(index + self.0.store.size(changes).unwrap_or(0)).await;
        }
        Ok((NewTree { base: layers, changes, packs }, blobs))
    }

    /// Lets those of some blobs give way that a new manifest doesn't need.
    pub(super) async fn note_spare(&self, blobs: BTreeSet<Digest>, manifest: Option<Digest>) -> Result<(), Refusal> {
        let needed = self.blobs_behind(manifest.into_iter().collect()).await?;
        self.0.store.note_replaced(blobs.difference(&needed));
        Ok(())
    }

    pub(super) async fn salt_of(&self, user: Option<UserName>, name: &str) -> Result<tree::Salt, Refusal> {
        Ok(self.tree_item(user, name).await?.1.0)
    }

    /// Returns some bytes of a tree.
    pub(super) async fn read_tree(
        &self,
        manifest: Digest,
        part: TreePart,
        ranges: Vec<Range<u64>>,
    ) -> Result<Vec<u8>, Refusal> {
        if ranges.iter().map(|range| range.end.saturating_sub(range.start)).fold(0, u64::saturating_add) > MAX_PIECE {
            return Err(Code::TooLarge.into());
        }
        let tree = self.open_tree(manifest).await?;
        let store = self.0.store.clone();
        on_disk(move || match part {
            TreePart::Outline => store.read_ranges(tree.layers.outline, &ranges),
            TreePart::Index => store.read_ranges(tree.layers.index, &ranges),
            TreePart::Content => store.read_content(&tree, &ranges),
        })
        .await
    }

    async fn open_tree(&self, manifest: Digest) -> Result<Arc<StoredTree>, Refusal> {
        if let Some((_, tree)) = self.0.open_trees.0.lock().iter().find(|(digest, _)| *digest == manifest) {
            return Ok(Arc::clone(tree));
        }
        let layers = self.tree_layers(manifest).await?;
        let store = self.0.store.clone();
        let tree = Arc::new(on_disk(move || store.open_tree(layers)).await?);
        let mut open = self.0.open_trees.0.lock();
        open.retain(|(digest, _)| *digest != manifest);
        open.push_front((manifest, Arc::clone(&tree)));
        open.truncate(MAX_OPEN);
        Ok(tree)
    }

    /// Returns the item and the salt of a user's folder.
    async fn tree_item(&self, user: Option<UserName>, name: &str) -> Result<(ItemName, Digest), Refusal> {
        let name = name.to_owned();
        let query = move |managers: &Managers, _| {
            let folders = managers.library.folders();
            folders.item_for(user, &name).map(|item| (item.clone(), folders.salt(&item)))
        };
        self.0.agent.read(query).await.map_err(|_| Code::Unavailable)?
    }

    /// Returns the layers of a user's tree, if they are all here and undamaged.
    pub(super) async fn whole_tree(&self, user: Option<UserName>, manifest: Digest) -> Result<TreeLayers, Refusal> {
        self.check_manifest(user, manifest).await?;
        let layers = self.tree_layers(manifest).await?;
        let store = self.0.store.clone();
        let checking = move || {
            let is_whole =
                layers.blobs().all(|blob| store.file(blob.digest).and(store.size(blob.digest)) == Some(blob.size));
            Ok(is_whole.then_some(layers))
        };
        on_disk(checking).await?.ok_or_else(gone)
    }

    async fn tree_layers(&self, manifest: Digest) -> Result<TreeLayers, Refusal> {
        parse(&self.manifest(manifest).await.ok_or_else(gone)?)?.tree.ok_or_else(gone)
    }
}

fn gone() -> Refusal {
    Refusal::new(Code::NotFound, "the library no longer has this version of the folder: submit the workload again")
}
