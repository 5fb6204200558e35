//! The readers of the registry: this machine's users find everything, and partners find the shared items.

use agent::Managers;
use kernel::{Digest, DomainKey, Time};
use library::{Revision, State};
use rear_proto::library::{ItemName, RevisionName};

use super::Library;

/// A reader of the registry.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Reader {
    /// A user of this machine has logged in with the library's password.
    Owner,
    /// A partner that uses HTTP. An item that is not shared with it looks like one that doesn't exist.
    Partner(DomainKey),
}

impl Reader {
    /// Returns the revisions of an item that the reader finds by their names.
    pub(super) fn revisions<'a>(
        self,
        managers: &'a Managers,
        item: &ItemName,
    ) -> impl Iterator<Item = (&'a RevisionName, &'a Revision)> {
        let item = managers.library.item(item).filter(|item| match self {
            Self::Owner => true,
            Self::Partner(partner) => item.share(&partner).is_some(),
        });
        item.into_iter().flat_map(move |item| {
            let (all, readable) = match self {
                Self::Owner => (Some(item.revisions.iter().filter(|(_, revision)| revision.exists())), None),
                Self::Partner(_) => {
                    let is_current =
                        |(_, revision): &(_, &Revision)| !matches!(revision.state, State::Withdrawn { .. });
                    (None, Some(item.readable().filter(is_current)))
                }
            };
            all.into_iter().flatten().chain(readable.into_iter().flatten())
        })
    }

    /// Returns whether the reader may read a blob or a manifest of an item by its digest. For a partner, that includes
    /// withdrawn revisions, since its workloads may still use them.
    pub(super) async fn may_read(self, library: &Library, item: ItemName, digest: Digest) -> bool {
        let Self::Partner(partner) = self else { return true };
        let query =
            move |managers: &Managers, _: Time| managers.library.shared_blob(&partner, &item, &digest).is_some();
        library.0.agent.read(query).await.unwrap_or(false)
    }
}
