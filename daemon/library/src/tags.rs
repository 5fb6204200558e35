//! The tags of library images, for people. A workload names such an image only by its digest, so its provider asks the borrower.

use std::{collections::BTreeMap, time::Duration};

use agent::Managers;
use kernel::Digest;
use parking_lot::Mutex;
use rear_proto::library::{LibraryAnswer, LibraryRequest, Reference, RevisionName};
use tokio::time::timeout;
use vfabric::messages::Instance;

use super::{Library, client::ask, copy::Source};

/// How long a tag may delay the start of a workload.
const TAG_TIMEOUT: Duration = Duration::from_secs(2);

/// The tags that borrowers have reported, by workload and manifest.
pub(super) type Tags = Mutex<BTreeMap<(Instance, Digest), RevisionName>>;

impl Library {
    /// Returns a library image in the form `NAME:TAG@DIGEST`, if its tag is known. Pass the `guest` that runs it, unless that is one
    /// of this node's own workloads.
    pub fn tagged(&self, managers: &Managers, guest: Option<Instance>, image: &str) -> Option<String> {
        let reference: Reference = image.parse().ok()?;
        let digest = reference.manifest()?;
        let tag = match guest {
            Some(guest) => self.0.tags.lock().get(&(guest, digest))?.clone(),
            None => own(managers, &reference)?,
        };
        Some(format!("{}/{}:{tag}@sha256:{digest}", rear_proto::library::REGISTRY, reference.item))
    }

    /// Asks a borrower for the tag of an image.
    pub(super) async fn learn_tag(&self, borrower: &dyn Source, instance: Instance, digest: Digest) {
        let Ok(Some(tag)) = timeout(TAG_TIMEOUT, request(borrower, digest)).await else { return };
        self.0.tags.lock().insert((instance, digest), tag);
        let library = self.clone();
        let forget_ended = move |managers: &Managers, _| {
            library
                .0
                .tags
                .lock()
                .retain(|(instance, _), _| managers.vfabric.provider().deployment_of(instance).is_some());
        };
        let _ = self.0.agent.read(forget_ended).await;
    }
}

/// Returns the name that a revision has in this node's library.
pub(super) fn own(managers: &Managers, reference: &Reference) -> Option<RevisionName> {
    managers.library.item(&reference.item)?.find(&reference.target).map(|(name, _)| name.clone())
}

async fn request(borrower: &dyn Source, digest: Digest) -> Option<RevisionName> {
    let mut stream = borrower.open().await.ok()?;
    match ask(&mut stream, &LibraryRequest::ImageTag(digest)).await {
        Ok(LibraryAnswer::Tag(tag)) => tag.parse().ok(),
        _ => None,
    }
}
