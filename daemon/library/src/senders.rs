//! Decides whose earlier copies spare a borrower from sending a blob.
//!
//! A blob that needn't be sent reveals that it is here. So a user's folders, inputs and local images are only matched with what that
//! user has sent, and published revisions with those from the same domain, whose nodes may read each other's libraries.

use std::collections::BTreeSet;

use agent::Managers;
use blob_store::Store;
use kernel::{ContractId, Digest, Key};
use library::Lodger;
use rear_proto::{
    library::{Blob, ItemName, JOB_INPUT},
    membership::Role,
};
use vfabric::messages::Instance;

use crate::{Library, with_contents};

/// Who provides the blobs of an item to a workload.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sender {
    pub(crate) contract: ContractId,
    /// The same for all its contracts; `None` if it can't be told from the other borrowers of a relay.
    pub(crate) id: Option<Key>,
    pub(crate) lodger: Lodger,
    /// The sender, as the store knows it.
    pub(crate) key: Key,
}

/// The blobs that a workload needs.
pub(crate) struct Needed {
    pub(crate) blobs: Vec<Blob>,
    /// `None` for this node's own workloads.
    pub(crate) sender: Option<Key>,
    /// Those that the sender may read in this node's library anyway.
    pub(crate) public: BTreeSet<Digest>,
}

impl Sender {
    /// Returns `None` for this node's own workloads.
    pub(crate) fn of(managers: &Managers, instance: &Instance, item: Option<&ItemName>) -> Option<Self> {
        let contract = managers.vfabric.provider().contract_of(instance)?;
        let (borrower, _) = managers.vfabric.provider().borrower_of(instance)?;
        let share = managers.rear.allocation(&instance.allocation).and_then(|allocation| allocation.share());
        let lodger = share.map_or(Lodger::Node(borrower), |share| Lodger::Partner(share.partner));
        let (id, domain) = if item.is_some_and(is_published) {
            (managers.contract.end_borrower(&contract), domain_key(managers, lodger))
        } else {
            (managers.contract.end_user(&contract), None)
        };
        let key = domain.or(id).unwrap_or_else(|| Key::derive("contract", &[contract.as_bytes()]));
        Some(Self { contract, id, lodger, key })
    }
}

impl Needed {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Blob> {
        self.blobs.iter()
    }

    pub(crate) fn size(&self) -> u64 {
        self.iter().fold(0, |sum, blob| blob.size.saturating_add(sum))
    }

    /// Returns the sender whose copy of a blob counts; `None` if any copy does.
    pub(crate) fn sender_of(&self, digest: Digest) -> Option<Key> {
        self.sender.filter(|_| !self.public.contains(&digest))
    }
}

impl Library {
    /// Returns how many of the needed bytes are here, as far as their sender may know.
    pub(crate) fn present(&self, needed: &Needed) -> u64 {
        needed.iter().map(|blob| self.store().for_sender(needed.sender_of(blob.digest)).received(blob.digest)).sum()
    }
}

/// Returns those of some blobs that a borrower may read in this node's library.
pub(crate) fn readable(managers: &Managers, lodger: Lodger, digests: &BTreeSet<Digest>) -> BTreeSet<Digest> {
    if domain_key(managers, lodger).is_none() {
        return BTreeSet::new();
    }
    let mut revisions = Vec::new();
    for (_, item) in managers.library.items().filter(|(name, _)| is_published(name)) {
        match lodger {
            Lodger::Node(_) => revisions.extend(item.revisions.values().filter(|revision| revision.exists())),
            Lodger::Partner(partner) if item.share(&partner).is_some() => {
                revisions.extend(item.readable().map(|(_, revision)| revision));
            }
            Lodger::Partner(_) => {}
        }
    }
    let blobs = revisions.into_iter().flat_map(|revision| &revision.blobs);
    blobs.map(|blob| blob.digest).filter(|digest| digests.contains(digest)).collect()
}

/// Returns the manifests of borrowers' workloads and kept folders, each with its sender.
pub(crate) fn sent_manifests(managers: &Managers) -> BTreeSet<(Key, Digest)> {
    let mut manifests = BTreeSet::new();
    let provider = managers.vfabric.provider();
    for (_, instance) in provider.borrowers_instances() {
        let Some(deployment) = provider.deployment_of(&instance) else { continue };
        for reference in deployment.library_references() {
            let sender = Sender::of(managers, &instance, Some(&reference.item));
            manifests.extend(sender.map(|sender| sender.key).zip(reference.manifest()));
        }
    }
    for kept in managers.library.folders().kept().filter(|kept| !kept.is_deleted) {
        let Some(borrower) = &kept.borrower else { continue };
        let domain = domain_key(managers, borrower.lodger).filter(|_| is_published(&kept.folder.item));
        manifests.insert((domain.unwrap_or(borrower.id), kept.folder.manifest));
    }
    manifests
}

/// Adds the names of the senders' copies for these manifests to `needed`.
pub(crate) fn with_copies(store: &Store, manifests: BTreeSet<(Key, Digest)>, needed: &mut BTreeSet<Digest>) {
    for (sender, manifest) in manifests {
        let store = store.for_sender(Some(sender));
        let mut blobs = BTreeSet::new();
        with_contents(&store, vec![manifest], &mut blobs);
        needed.extend(blobs.into_iter().map(|digest| store.copy_name(digest)));
    }
}

fn is_published(item: &ItemName) -> bool {
    item.local_folder().is_none() && item.as_ref() != JOB_INPUT && !item.is_imported()
}

/// Returns `None` unless the borrower's domain is certain. A supernode may buy for other domains without naming them.
fn domain_key(managers: &Managers, lodger: Lodger) -> Option<Key> {
    match lodger {
        Lodger::Partner(domain) => Some(Key::derive("partner", &[domain.as_bytes()])),
        Lodger::Node(node) => {
            let member = managers.federation.members().find(|member| member.node == node)?;
            (member.role != Role::Supernode).then(|| Key::derive("own domain", &[]))
        }
    }
}
