//! The copies that providers have of this node's folders: where they are, and the secret that deletes them.
//!
//! Before a provider fetches a folder, it asks for its *terms*. It only keeps the folder if it gets them, so that the customer can
//! delete every copy.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use kernel::{Digest, FlavourId, Time};
use rear_proto::library::LibraryRequest;
use serde::{Deserialize, Serialize};

use super::{Folder, change, limit_number};
use crate::{Library, client::ask_for_json, copy::Source};

/// The item whose blob a provider requests to get the [`Terms`] of a manifest. The request's offset is the number of bytes that
/// the provider is about to fetch.
pub(crate) const TERMS_ITEM: &str = "tombolo.folder-terms";
const MAX_TERMS: u64 = 1 << 10;
const TERMS_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Sent {
    /// The latest version.
    pub(super) folder: Folder,
    pub(super) bytes: u64,
    /// The offers through which providers have got it. This node can't tell the machines of other domains apart otherwise.
    pub(super) offers: BTreeSet<FlavourId>,
    pub(super) used: Time,
    pub(super) deletion: Option<Deletion>,
}

/// A deletion that some providers haven't confirmed yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Deletion {
    pub(super) began: Time,
    pub(super) last_attempt: Time,
}

/// What a provider stores with a folder.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Terms {
    /// The digest of the secret that deletes it.
    pub(super) lock: Digest,
    /// The value with which the provider confirms that deletion.
    pub(super) receipt: FlavourId,
}

impl Library {
    /// Notes that the provider of an offer gets a folder, and returns the terms for it.
    pub(crate) async fn note_sent(&self, folder: Folder, offer: FlavourId) -> Terms {
        let manifest = self.manifest_of(&folder.item, folder.manifest).await;
        let bytes = manifest.map_or(0, |manifest| manifest.blobs().into_values().fold(0, u64::saturating_add));
        let used = self.0.clock.read();
        let identity = folder.identity();
        let mut secret = Digest(rand::random());

        change(&self.0.folders.sent, |all| {
            let mut offers = BTreeSet::from([offer]);
            let mut current = all.iter().filter(|(_, sent)| sent.deletion.is_none());
            if let Some((known, earlier)) = current.find(|(_, sent)| sent.folder.identity() == identity) {
                secret = *known;
                offers.extend(&earlier.offers);
            }
            // A provider that has missed an earlier deletion now gets a new lock, and won't confirm that one any more.
            for earlier in all.values_mut().filter(|sent| sent.folder.identity() == identity) {
                earlier.offers.remove(&offer);
            }
            all.insert(secret, Sent { folder, bytes, offers, used, deletion: None });
            all.retain(|_, sent| !sent.offers.is_empty());
            limit_number(all, |sent| sent.used);
        })
        .await;
        Terms { lock: Digest::of(&secret.0), receipt: offer }
    }

    /// Returns the offers whose providers have got some of these folders, starting with those that have the most bytes. An
    /// earlier version of a local folder counts too, since it usually has most of the files.
    pub(crate) fn offers_near(&self, folders: &[Folder]) -> Vec<FlavourId> {
        let identities: BTreeSet<_> = folders.iter().map(Folder::identity).collect();
        let mut bytes_at = BTreeMap::<FlavourId, u64>::new();
        for sent in self.0.folders.sent.all().into_values() {
            if sent.deletion.is_none() && identities.contains(&sent.folder.identity()) {
                for offer in sent.offers {
                    *bytes_at.entry(offer).or_default() += sent.bytes;
                }
            }
        }
        let mut offers: Vec<_> = bytes_at.keys().copied().collect();
        offers.sort_by_key(|offer| Reverse(bytes_at[offer]));
        offers
    }
}

/// Tells a customer how many bytes of a manifest are about to be fetched. Returns the terms for keeping them, if it has any.
pub(crate) async fn ask_terms(customer: &dyn Source, manifest: Digest, missing: u64) -> Option<Terms> {
    let asking = async {
        let mut stream = customer.open().await.ok()?;
        let item = TERMS_ITEM.parse().ok()?;
        let request = LibraryRequest::Blob { item, digest: manifest, from: missing, length: MAX_TERMS };
        ask_for_json(&mut stream, &request, MAX_TERMS).await.ok()
    };
    tokio::time::timeout(TERMS_TIMEOUT, asking).await.ok()?
}
