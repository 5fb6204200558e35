//! Limits what each user of this node stores in its library, and chooses which of the user's unused files give way.
//!
//! A user may have as much of the *room* as a single borrower may. Here, the room is the space that the files of the owner and of the
//! other users leave, so each user leaves some for the next. The daemon measures the disk, and passes the result as a [`Survey`].

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, Key, planted::Bug, readable_size};
use rear_proto::{
    Code, Refusal,
    library::{ItemName, RevisionName},
    user::UserName,
};

use crate::{
    catalogue::{Item, State},
    folders::{Folders, Held},
};

/// What the daemon has found on the disk for one user.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Survey {
    /// The bytes that the files of the owner and of the other users leave.
    pub room: u64,
    /// Whether the disk limits the room, rather than the size of the library.
    pub is_disk_limited: bool,
    /// The part of the room that is kept for the owner, and again for the others, in per cent.
    pub kept_share: u8,
    /// The user's blobs that no intent or upload needs. A blob that arrives after the survey therefore counts as needed.
    pub unused: Vec<Held>,
    /// The blobs on the disk that the manifest of each [cached](Cached) folder or image leads to.
    pub contents: BTreeMap<Digest, BTreeSet<Digest>>,
    /// The manifests that the user's intents, or the workloads on this machine, use.
    pub in_use: BTreeSet<Digest>,
}

/// A folder or a local image that the library keeps for a user's next job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cached {
    Folder(Key),
    Image(ItemName, RevisionName),
}

/// A user's part of the library, apart from the blobs that the user is about to send.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UserShare {
    pub limit: u64,
    /// The bytes that the user's intents and uploads need.
    pub needed: u64,
    /// The bytes that only the user's cached folders and images need.
    pub cached: u64,
    /// The blobs that nothing of the user needs.
    pub spare: Vec<Held>,
    /// The next to give way.
    pub oldest: Option<Cached>,
    is_disk_limited: bool,
}

impl UserShare {
    pub(crate) fn new(
        folders: &Folders,
        cached: Vec<(Cached, Digest)>,
        user: UserName,
        survey: &Survey,
        sending: &BTreeSet<Digest>,
    ) -> Self {
        let contents = cached.iter().filter_map(|(_, manifest)| survey.contents.get(manifest));
        let cached_blobs: BTreeSet<_> = contents.flatten().collect();
        let unused: BTreeMap<_, _> = survey.unused.iter().map(|held| (held.digest, held)).collect();
        let limit = for_one(survey.room, survey.kept_share);
        let mut share = Self { limit, is_disk_limited: survey.is_disk_limited, ..Self::default() };

        for held in folders.held().filter(|held| held.user == user && !sending.contains(&held.digest)) {
            if unused.get(&held.digest) != Some(&held) {
                share.needed = share.needed.saturating_add(held.bytes);
            } else if held.is_complete && cached_blobs.contains(&held.digest) {
                share.cached = share.cached.saturating_add(held.bytes);
            } else {
                share.spare.push(*held);
            }
        }
        if share.cached > 0 {
            let mut idle = cached.into_iter().filter(|(_, manifest)| !survey.in_use.contains(manifest));
            share.oldest = idle.next().map(|(oldest, _)| oldest);
        }
        share
    }

    /// Returns the most bytes that the user may add.
    pub const fn available(&self) -> u64 {
        self.limit.saturating_sub(self.needed)
    }

    /// Checks that the user may add so many bytes.
    ///
    /// # Errors
    /// `Storage`, with the remedies.
    pub fn check(&self, bytes: u64) -> Result<(), Refusal> {
        if self.needed.saturating_add(bytes) <= self.limit || Bug::ExceedShare.is_active() {
            return Ok(());
        }
        let (what, remedy) = if self.is_disk_limited {
            ("the library's disk has no space for your files", "free some space")
        } else {
            ("your share of the library has no space", "raise library.size")
        };
        let text = format!(
            "{what}: {} needed, {} free. Delete the jobs that `tombolo library folders` shows, run `tombolo library \
             forget --all`, or ask the node's operator to {remedy}",
            readable_size(bytes),
            readable_size(self.available())
        );
        Err(Refusal::new(Code::Storage, text))
    }
}

/// Returns the bytes of a room that are kept for one party.
pub fn kept_part(room: u64, kept_share: u8) -> u64 {
    room / 100 * u64::from(kept_share.min(50))
}

/// Returns how much of a room a single borrower or user may have.
pub fn for_one(room: u64, kept_share: u8) -> u64 {
    room - 2 * kept_part(room, kept_share)
}

/// Returns a user's cached folders and images with their manifests, in the order in which they give way.
pub(crate) fn cached_by(folders: &Folders, items: &BTreeMap<ItemName, Item>, user: UserName) -> Vec<(Cached, Digest)> {
    let mut kept = folders.idle(&BTreeSet::new());
    kept.retain(|(_, kept)| {
        kept.borrower.is_none() && !kept.is_deleted && folders.name_for(user, &kept.folder.item).is_some()
    });

    let mut images = Vec::new();
    for (item, known) in items.iter().filter(|(item, _)| item.is_imported()) {
        for (name, revision) in known.revisions.iter().filter(|(_, revision)| revision.state == State::Draft) {
            if let Some(manifest) = revision.blobs.first()
                && folders.holds(user, manifest.digest)
            {
                images.push((revision.change, Cached::Image(item.clone(), name.clone()), manifest.digest));
            }
        }
    }
    images.sort_by_key(|(change, ..)| *change);

    let kept = kept.into_iter().map(|(key, kept)| (Cached::Folder(key), kept.folder.manifest));
    kept.chain(images.into_iter().map(|(_, image, manifest)| (image, manifest))).collect()
}
