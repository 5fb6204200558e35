//! Stores an uploaded image as a revision.

use blob_store::manifest::Kind;
use kernel::Digest;
use library::Command;
use rear_proto::{
    Code, Refusal,
    library::{Blob, ItemName, MAX_BLOBS, Reference, RevisionName},
};

use super::{Library, copy::parse};

impl Library {
    /// Stores a draft whose manifest, configuration and layers are blobs already.
    ///
    /// # Errors
    /// If a blob is missing, the manifest doesn't describe an image, or the revision is released.
    pub async fn import(&self, item: ItemName, revision: RevisionName, manifest: Digest) -> Result<(), Refusal> {
        let blobs = self.image_blobs(manifest).await?;
        self.store_draft(Command::Store { item, revision, blobs }).await
    }

    /// Returns the manifest of an image that `submit` has just imported, even if another import has taken its tag since.
    pub(super) async fn replaced_import(&self, reference: &Reference) -> Option<Digest> {
        let manifest = reference.manifest().filter(|_| reference.item.is_imported())?;
        self.image_blobs(manifest).await.ok().map(|_| manifest)
    }

    /// Returns all blobs of an image, starting with its manifest, and keeps them for whatever is about to name them.
    async fn image_blobs(&self, manifest: Digest) -> Result<Vec<Blob>, Refusal> {
        let missing = |digest| Refusal::new(Code::NotFound, format!("blob {digest} is missing: upload it first"));
        let kind = parse(&self.manifest(manifest).await.ok_or_else(|| missing(manifest))?)?.kind;
        let contents = self.blobs_behind(vec![manifest]).await?;
        if !matches!(kind, Kind::Image | Kind::Index) || contents.len() > MAX_BLOBS {
            let text = format!("the manifest must describe a container image with at most {MAX_BLOBS} blobs");
            return Err(Refusal::new(Code::Malformed, text));
        }
        let digests = [manifest].into_iter().chain(contents.into_iter().filter(|digest| *digest != manifest));
        let blob = |digest| self.touch(digest).map(|size| Blob { digest, size }).ok_or_else(|| missing(digest));
        digests.map(blob).collect()
    }
}
