//! The changes that a partner may see.

use std::collections::BTreeMap;

use kernel::{Digest, DomainKey};
use rear_proto::library::{Change, ItemName, LibraryAnswer, MAX_CHANGES, Position, RevisionName};

use crate::{
    Manager,
    catalogue::{Revision, State},
    criteria::selects,
};

impl Manager {
    /// Returns the changes that a partner may see after a position.
    ///
    /// A partner without the right to an item gets the same answer as for an item that doesn't exist.
    pub fn changes(&self, partner: &DomainKey, after: Position, pattern: &str) -> LibraryAnswer {
        // The numbers of another run tell nothing: the node may have been restored from a backup.
        let after = if after.run == self.run() { after.change } else { 0 };
        let mut changes = BTreeMap::new();
        for (name, item) in self.items().filter(|(name, _)| selects(pattern, name.as_ref())) {
            let Some(share) = item.shares.get(partner) else { continue };
            if !share.is_active {
                changes.insert(share.change, Change::Gone { item: name.clone(), revision: None });
                continue;
            }
            let visible = item.revisions.iter().filter(|(_, revision)| revision.may_pass_on);
            changes.extend(visible.filter_map(|(revision_name, revision)| {
                Some((revision.change, change(name, revision_name, revision, share.may_pass_on)?))
            }));
        }
        let mut rest = changes.range(after + 1..);
        let page: Vec<_> = rest.by_ref().take(MAX_CHANGES).collect();
        let next = page.last().map_or(after, |(number, _)| **number);
        let changes = page.into_iter().map(|(_, change)| change.clone()).collect();
        LibraryAnswer::Changes {
            changes,
            next: Position { run: self.run(), change: next },
            more: rest.next().is_some(),
        }
    }

    /// Returns the size of a blob of an item, for nodes of this domain. Drafts count, too.
    pub fn own_blob(&self, item: &ItemName, digest: &Digest) -> Option<u64> {
        let revisions = self.item(item)?.revisions.values().filter(|revision| revision.exists());
        revisions.flat_map(|revision| &revision.blobs).find(|blob| blob.digest == *digest).map(|blob| blob.size)
    }

    /// Returns the partner that has published the revision with a blob.
    pub fn publisher(&self, item: &ItemName, digest: &Digest) -> Option<DomainKey> {
        let mut revisions = self.item(item)?.revisions.values().filter(|revision| revision.exists());
        revisions.find(|revision| revision.has(*digest))?.from
    }

    /// Returns the partner that has published the revision with a blob, if this library also has the blob from elsewhere: the
    /// partner may know no more than its digest.
    pub fn claimant(&self, item: &ItemName, digest: &Digest) -> Option<DomainKey> {
        let partner = self.publisher(item, digest)?;
        let others = self.items().flat_map(|(_, item)| item.revisions.values());
        let mut others = others.filter(|revision| revision.exists() && revision.from != Some(partner));
        others.any(|revision| revision.has(*digest)).then_some(partner)
    }

    /// Returns the size of a blob if a partner may read it as a part of an item. To know a digest is no permission.
    pub fn shared_blob(&self, partner: &DomainKey, item: &ItemName, digest: &Digest) -> Option<u64> {
        let item = self.item(item).filter(|item| item.share(partner).is_some())?;
        item.readable()
            .flat_map(|(_, revision)| &revision.blobs)
            .find(|blob| blob.digest == *digest)
            .map(|blob| blob.size)
    }
}

fn change(item: &ItemName, name: &RevisionName, revision: &Revision, may_pass_on: bool) -> Option<Change> {
    let item = item.clone();
    let name = name.clone();
    match &revision.state {
        State::Draft => None,
        State::Released(release) => Some(Change::Released { item, release: release.clone(), may_pass_on }),
        State::Withdrawn { reason, .. } => Some(Change::Withdrawn { item, revision: name, reason: reason.clone() }),
        State::Removed => Some(Change::Gone { item, revision: Some(name) }),
    }
}
