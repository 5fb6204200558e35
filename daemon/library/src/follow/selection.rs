//! Applies the criteria of a subscription. Kinds and the names of files are in a revision's manifest, so that is copied first.

use blob_store::manifest::{self, MAX_BYTES, Manifest};
use library::{Criteria, Kind};
use rear_proto::{
    Code, Refusal,
    library::{Blob, Change, ItemName},
};

use super::CopySource;
use crate::{Library, pin::component};

impl Library {
    /// Returns a partner's changes without the releases that the criteria don't select.
    ///
    /// # Errors
    /// If a manifest can't be copied now. The partner must then repeat these changes.
    pub(super) async fn selected(
        &self,
        criteria: &Criteria,
        source: &CopySource<'_>,
        changes: Vec<Change>,
    ) -> Result<Vec<Change>, Refusal> {
        let mut selected = Vec::new();
        for change in changes {
            // The manager verifies the signature.
            if let Change::Released { item, release, .. } = &change
                && let Some(release) = release.claimed()
                && !self.is_selected(criteria, source, item, Some(&release.licence), &release.blobs).await?
            {
                continue;
            }
            selected.push(change);
        }
        Ok(selected)
    }

    /// Returns whether the criteria select a revision. `item` is the partner's name of it.
    ///
    /// # Errors
    /// If its manifest can't be copied now.
    pub(super) async fn is_selected(
        &self,
        criteria: &Criteria,
        source: &CopySource<'_>,
        item: &ItemName,
        licence: Option<&str>,
        blobs: &[Blob],
    ) -> Result<bool, Refusal> {
        let is_accepted = criteria.accept_release(licence, blobs);
        if !is_accepted || !criteria.need_contents() {
            return Ok(is_accepted);
        }
        let Some(blob) = blobs.first().filter(|blob| blob.size <= MAX_BYTES as u64) else { return Ok(false) };
        match self.copy_missing(source, item, *blob).await {
            // A revision that is gone or damaged must keep no other back.
            Err(refusal) if matches!(refusal.code(), Code::NotFound | Code::Malformed) => return Ok(false),
            copied => copied?,
        }
        let manifest = self.manifest(blob.digest).await.and_then(|bytes| Manifest::parse(&bytes).ok());
        Ok(manifest.is_some_and(|manifest| {
            let files = manifest.layers.iter().filter_map(|layer| Some(layer.file.as_ref()?.as_str()));
            criteria.accept_contents(kind(&manifest), files)
        }))
    }
}

fn kind(manifest: &Manifest) -> Kind {
    match manifest.kind {
        manifest::Kind::Image | manifest::Kind::Index => Kind::Image,
        manifest::Kind::Component => Kind::Component,
        manifest::Kind::Model | manifest::Kind::Artifact if component(manifest).is_some() => Kind::Component,
        manifest::Kind::Model | manifest::Kind::Artifact => Kind::Files,
    }
}
