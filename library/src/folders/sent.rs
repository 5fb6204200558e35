//! The copies that providers have of this node's folders: where they are, and the secret that deletes them.
//!
//! Before a provider fetches a folder, it asks for its *terms*. It only keeps the folder if it gets them, so that the borrower can
//! delete every copy.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use kernel::{Digest, FlavourId, Time};
use rear_proto::library::FolderTerms;
use serde::{Deserialize, Serialize};

use super::{Folder, Folders};
use crate::messages::Context;

/// A folder of this node that providers have got.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sent {
    /// The latest version.
    pub folder: Folder,
    pub bytes: u64,
    /// The offers through which providers have got it. This node can't tell the machines of other domains apart otherwise.
    pub offers: BTreeSet<FlavourId>,
    pub used: Time,
    pub deletion: Option<Deletion>,
}

/// A deletion that some providers haven't confirmed yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletion {
    pub(super) began: Time,
    pub(super) last_attempt: Time,
}

kernel::rebase!(Deletion: began, last_attempt);

impl Folders {
    /// Returns the folders of which providers may have copies.
    pub fn sent(&self) -> impl Iterator<Item = &Sent> {
        self.sent.all.values()
    }

    /// Returns the terms on which the provider of an offer may keep a folder that was [sent](crate::FolderCommand::Send).
    pub fn terms(&self, folder: &Folder, offer: FlavourId) -> Option<FolderTerms> {
        let (secret, _) = self.current(&folder.identity())?;
        Some(FolderTerms { lock: Digest::of(&secret.0), receipt: offer })
    }

    /// Returns the offers whose providers have got some of these folders, starting with those that have the most bytes. An
    /// earlier version of a local folder counts too, since it usually has most of the files.
    pub fn offers_near(&self, folders: &[Folder]) -> Vec<FlavourId> {
        let identities: BTreeSet<_> = folders.iter().map(Folder::identity).collect();
        let mut bytes_at = BTreeMap::<FlavourId, u64>::new();
        for (_, sent) in identities.iter().filter_map(|identity| self.current(identity)) {
            for offer in &sent.offers {
                *bytes_at.entry(*offer).or_default() += sent.bytes;
            }
        }
        let mut offers: Vec<_> = bytes_at.keys().copied().collect();
        offers.sort_by_key(|offer| Reverse(bytes_at[offer]));
        offers
    }

    /// Returns the secret and the record of a folder, unless it is being deleted.
    fn current(&self, identity: &str) -> Option<(&Digest, &Sent)> {
        self.sent.all.iter().find(|(_, sent)| sent.deletion.is_none() && sent.folder.identity() == identity)
    }

    /// Returns the secrets of a folder's unfinished deletions.
    pub(super) fn deletions_of(&self, identity: &str) -> Vec<Digest> {
        let deleted = self.sent.all.iter().filter(|(_, sent)| sent.deletion.is_some());
        deleted.filter(|(_, sent)| sent.folder.identity() == identity).map(|(secret, _)| *secret).collect()
    }

    pub(super) fn note_sent(
        &mut self,
        cx: &mut Context<'_>,
        folder: Folder,
        offer: FlavourId,
        bytes: u64,
        mut secret: Digest,
    ) {
        let identity = folder.identity();
        let mut offers = BTreeSet::from([offer]);
        // A provider that has missed an earlier deletion now gets a new lock, and won't confirm that one any more.
        for earlier in self.deletions_of(&identity) {
            self.forget_copies(cx, earlier, &offers);
        }
        if let Some((known, earlier)) = self.current(&identity) {
            secret = *known;
            offers.extend(&earlier.offers);
        }
        let used = cx.now;
        self.sent.put(cx, secret, Sent { folder, bytes, offers, used, deletion: None });
        self.sent.limit_number(cx, |sent| sent.used);
    }

    pub(super) fn delete_sent(&mut self, cx: &mut Context<'_>, identity: &str) {
        let deletion = Some(Deletion { began: cx.now, last_attempt: cx.now });
        self.sent.change(cx, |sent| sent.folder.identity() == identity, |sent| sent.deletion = deletion);
    }

    /// Forgets a folder's copies at the providers of these offers, and the folder itself with the last one.
    pub(super) fn forget_copies(&mut self, cx: &mut Context<'_>, secret: Digest, offers: &BTreeSet<FlavourId>) {
        let Some(sent) = self.sent.all.get(&secret).filter(|sent| !sent.offers.is_disjoint(offers)) else { return };
        let rest = Sent { offers: &sent.offers - offers, ..sent.clone() };
        if rest.offers.is_empty() {
            self.sent.remove(cx, secret);
        } else {
            self.sent.put(cx, secret, rest);
        }
    }
}
