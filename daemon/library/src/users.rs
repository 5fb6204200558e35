//! Keeps the users of this node from each other's files. A user may use the blobs of published revisions, those of the user's own
//! intents, and those that the user has sent.

use std::collections::BTreeSet;

use agent::Managers;
use kernel::Digest;
use library::{Folder, FolderCommand, Held};
use rear_proto::{
    Code, Refusal,
    library::{ItemName, Reference, RevisionName},
    user::UserName,
};

use super::{Library, on_disk, pin, with_contents};

impl Library {
    /// Does what [`Self::touch`] does, unless the blob isn't for this user.
    pub async fn touch_for(&self, user: Option<UserName>, digest: Digest) -> Option<u64> {
        self.0.store.size(digest)?;
        self.check_access(user, BTreeSet::from([digest])).await.ok()?;
        self.touch(digest)
    }

    /// Returns those of some blobs that a user may use.
    ///
    /// # Errors
    /// If the node is shutting down.
    pub async fn accessible(
        &self,
        user: Option<UserName>,
        digests: BTreeSet<Digest>,
    ) -> Result<BTreeSet<Digest>, Refusal> {
        let Some(user) = user else { return Ok(digests) };
        Ok(&digests - &self.foreign(user, digests.clone()).await?)
    }

    /// Checks that a user may use some blobs.
    ///
    /// # Errors
    /// The same whether a blob is missing or belongs to somebody else.
    pub async fn check_access(&self, user: Option<UserName>, digests: BTreeSet<Digest>) -> Result<(), Refusal> {
        let Some(user) = user else { return Ok(()) };
        match self.foreign(user, digests).await?.first() {
            Some(digest) => Err(Refusal::new(Code::NotFound, format!("the file {digest} hasn't been uploaded"))),
            None => Ok(()),
        }
    }

    /// Checks that a user may use a manifest, and all that it names. Anybody can upload a manifest with the digests of others.
    ///
    /// # Errors
    /// As for [`Self::check_access`].
    pub async fn check_manifest(&self, user: Option<UserName>, manifest: Digest) -> Result<(), Refusal> {
        if user.is_none() {
            return Ok(());
        }
        self.check_access(user, self.blobs_behind(vec![manifest]).await?).await
    }

    /// Checks that a user's new intent may have a reference.
    ///
    /// # Errors
    /// If it leads to a folder, an input or a local image that the user hasn't sent.
    pub async fn check_reference(&self, user: Option<UserName>, reference: Reference) -> Result<(), Refusal> {
        let Some(user) = user else { return Ok(()) };
        let is_upload = Folder::of(&reference).is_some_and(|folder| folder.is_local());
        if !is_upload && !reference.item.is_imported() {
            return Ok(());
        }
        let text = format!("{reference} isn't one of your uploads to this node: send the files themselves again");
        let query = move |managers: &Managers, _| {
            // Mounting a folder replaces the kept version with that name.
            let has_own_name = reference.item.local_folder().is_none()
                || managers.library.folders().name_for(user, &reference.item).is_some()
                || references_of(managers, user).any(|known| known == reference);
            reference.manifest().or_else(|| pin::revision(managers, &reference).ok()).filter(|_| has_own_name)
        };
        match self.0.agent.read(query).await.map_err(|_| Code::Unavailable)? {
            Some(manifest) if self.check_manifest(Some(user), manifest).await.is_ok() => Ok(()),
            Some(_) | None => Err(Refusal::new(Code::NotFound, text)),
        }
    }

    /// Gives a user the manifest that this node has made from the user's files.
    ///
    /// # Errors
    /// If it is new, and the user's share is full.
    pub async fn give_manifest(&self, user: Option<UserName>, reference: &Reference) -> Result<(), Refusal> {
        let Some((user, manifest)) = user.zip(reference.manifest()) else { return Ok(()) };
        let new = self.foreign(user, self.blobs_behind(vec![manifest]).await?).await?;
        if !new.is_empty() {
            // Files that just fit mustn't fail for their manifest, so this only counts from now on.
            self.make_room_in_share(Held { user, digest: manifest, bytes: 0, is_complete: true }).await?;
            self.hold(user, new, |digest| self.0.store.size(digest).unwrap_or(0)).await;
        }
        Ok(())
    }

    /// Lets a user download a published revision, even if it belongs to the library of a supernode.
    ///
    /// # Errors
    /// If there is no such revision.
    pub async fn give_revision(
        &self,
        user: Option<UserName>,
        item: &ItemName,
        revision: RevisionName,
    ) -> Result<(), Refusal> {
        let Some(user) = user.filter(|_| !item.is_imported()) else { return Ok(()) };
        let blobs = self.contents(item, revision).await?.blobs().into_keys().collect();
        self.hold(user, self.foreign(user, blobs).await?, |_| 0).await;
        Ok(())
    }

    /// Notes that a user has these blobs, and what each takes of the user's share.
    pub(crate) async fn hold(
        &self,
        user: UserName,
        digests: impl IntoIterator<Item = Digest>,
        bytes: impl Fn(Digest) -> u64,
    ) {
        let held = digests.into_iter().map(|digest| Held { user, digest, bytes: bytes(digest), is_complete: true });
        let command = FolderCommand::Hold(held.collect());
        self.change_folders(command).await;
    }

    /// Returns those of some blobs that a user may not use.
    async fn foreign(&self, user: UserName, mut digests: BTreeSet<Digest>) -> Result<BTreeSet<Digest>, Refusal> {
        let query = move |managers: &Managers, _| {
            digests.retain(|digest| !managers.library.folders().holds(user, *digest));
            if digests.is_empty() {
                return (digests, Vec::new());
            }
            let published = managers.library.items().filter(|(name, _)| !name.is_imported());
            let revisions = published.flat_map(|(_, item)| item.revisions.values());
            for blob in revisions.filter(|revision| revision.exists()).flat_map(|revision| &revision.blobs) {
                digests.remove(&blob.digest);
            }
            (digests, manifests_of(managers, user))
        };
        let (rest, manifests) = self.0.agent.read(query).await.map_err(|_| Code::Unavailable)?;
        if rest.is_empty() { Ok(rest) } else { Ok(&rest - &self.blobs_behind(manifests).await?) }
    }

    /// Returns some manifests together with all blobs that they name.
    pub(crate) async fn blobs_behind(&self, manifests: Vec<Digest>) -> Result<BTreeSet<Digest>, Refusal> {
        let store = self.0.store.clone();
        on_disk(move || {
            let mut blobs = BTreeSet::new();
            with_contents(&store, manifests, &mut blobs);
            Ok(blobs)
        })
        .await
    }
}

/// Returns the manifests that a user's intents name.
pub(crate) fn manifests_of(managers: &Managers, user: UserName) -> Vec<Digest> {
    references_of(managers, user).filter_map(|reference| reference.manifest()).collect()
}

fn references_of(managers: &Managers, user: UserName) -> impl Iterator<Item = Reference> {
    let uses = managers.orchestrator.library_users().filter(move |(intent, ..)| intent.user == Some(user));
    uses.map(|(_, _, reference)| reference)
}
