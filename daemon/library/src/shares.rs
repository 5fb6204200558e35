//! Limits what each user of this node stores in its library.
//!
//! A user may have as much of the room as a single borrower may. Here, the room is the space that the files of the owner and of the
//! other users leave, so each user leaves some for the next.

use std::collections::BTreeSet;

use agent::Managers;
use blob_store::{Store, UploadId};
use daemon_schema::LibraryRoom;
use kernel::Digest;
use library::{Command, FolderCommand, Held, State};
use rear_proto::{
    Code, Refusal,
    library::{Blob, ItemName, RevisionName},
    user::UserName,
};

use super::{
    Library,
    allowances::{for_one, size},
    hosted_manifests,
    import::is_imported,
    on_disk,
    users::manifests_of,
    wanted_manifests, with_contents,
};

/// A user's part of the library, apart from some blobs that the user is about to send.
#[derive(Default)]
struct Share {
    limit: u64,
    /// The bytes that the user's intents and uploads need.
    needed: u64,
    /// The bytes that only the user's unused folders and images need.
    cached: u64,
    /// The blobs that the user no longer needs.
    spare: Vec<Held>,
}

impl Share {
    const fn available(&self) -> u64 {
        self.limit.saturating_sub(self.needed)
    }
}

impl Library {
    /// Limits the room for an upload with these blobs to the share of a user.
    ///
    /// # Errors
    /// If the node is shutting down.
    pub async fn room_in_share(
        &self,
        user: UserName,
        digests: BTreeSet<Digest>,
        room: LibraryRoom,
    ) -> Result<LibraryRoom, Refusal> {
        let share = self.share(user, digests, None).await?;
        Ok(LibraryRoom {
            size: room.size.min(share.limit),
            available: room.available.min(share.available()),
            later: room.later.min(share.available()),
            is_share: true,
        })
    }

    /// Returns the most bytes that a user may add.
    pub(crate) async fn available_in_share(&self, user: UserName) -> Result<u64, Refusal> {
        Ok(self.share(user, BTreeSet::new(), None).await?.available())
    }

    /// Counts a blob towards a user's share, if it fits.
    pub(crate) async fn admit(&self, held: Held) -> Result<(), Refusal> {
        // Each of several uploads must see those before it.
        let _turn = self.0.blob_locks.wait(Digest::of(held.user.as_str().as_bytes())).await;
        self.make_room_in_share(held).await?;
        self.change_folders(FolderCommand::Hold(vec![held])).await;
        Ok(())
    }

    /// Drops a user's unused folders and images until a blob fits into both the user's share and the library. Drops none if it can't
    /// fit into the share.
    pub(crate) async fn make_room_in_share(&self, blob: Held) -> Result<(), Refusal> {
        let Held { user, digest, bytes, is_complete } = blob;
        let store = &self.0.store;
        let others = self.held_by(user).await.into_iter().filter(|held| held.digest != digest);
        let total = others.fold(bytes, |sum, held| sum.saturating_add(held.bytes));
        if total <= for_one(store.capacity().saturating_sub(store.used()), self.0.kept_share) {
            return Ok(());
        }
        loop {
            let share = self.share(user, BTreeSet::from([digest]), is_complete.then_some(digest)).await?;
            if share.needed.saturating_add(bytes) > share.limit {
                return Err(beyond_share(bytes, share.available()));
            }
            let fits_share = bytes + share.cached <= share.available();
            self.change_folders(FolderCommand::Release(share.spare)).await;
            let arrived = if is_complete { bytes } else { self.unfinished_bytes(Some(user), digest).await };
            let missing = bytes.saturating_sub(arrived);
            if !store.fits(missing) {
                self.remove_unused(Store::drop_replaced).await;
            }
            if share.cached == 0 || fits_share && store.fits(missing) || !self.drop_oldest_of(user).await {
                return Ok(());
            }
        }
    }

    /// Removes a user's local images, unfinished uploads and other files, unless a folder or an intent needs them.
    ///
    /// # Errors
    /// If the node is shutting down.
    pub async fn remove_leftovers_of(&self, user: UserName) -> Result<(), Refusal> {
        let images = self.0.agent.read(move |managers, _| images_of(managers, user)).await;
        for (item, revision, _) in images.map_err(|_| Code::Unavailable)? {
            self.change(Command::Remove { item, revision }).await?;
        }
        let all: Vec<Held> = self.read_folders(|folders| folders.held().copied().collect()).await;
        let store = self.0.store.clone();
        on_disk(move || {
            let (own, others): (Vec<Held>, Vec<Held>) = all.into_iter().partition(|held| held.user == user);
            let shared: BTreeSet<_> = others.iter().map(|held| held.digest).collect();
            own.iter().for_each(|held| store.cancel_upload(upload_of(held)));
            store.note_replaced(own.iter().map(|held| &held.digest).filter(|digest| !shared.contains(digest)));
            Ok(())
        })
        .await?;
        self.remove_unused(Store::drop_replaced).await;
        let used = self.0.agent.read(move |managers, _| manifests_of(managers, user)).await;
        let used = self.blobs_behind(used.map_err(|_| Code::Unavailable)?).await?;
        let mut unused = self.held_by(user).await;
        unused.retain(|held| !used.contains(&held.digest));
        self.change_folders(FolderCommand::Release(unused)).await;
        Ok(())
    }

    /// Takes away from users the blobs that are gone, or that only stay for others. Finding one would reveal that somebody has it.
    pub(crate) async fn release_spare_blobs(&self) {
        let users: BTreeSet<_> = self.read_folders(|folders| folders.held().map(|held| held.user).collect()).await;
        for user in users {
            let spare = self.share(user, BTreeSet::new(), None).await.unwrap_or_default().spare;
            if !spare.is_empty() {
                self.change_folders(FolderCommand::Release(spare)).await;
            }
        }
    }

    async fn held_by(&self, user: UserName) -> Vec<Held> {
        self.read_folders(move |folders| folders.held().filter(|held| held.user == user).copied().collect()).await
    }

    /// `sent` is a blob that has just arrived from the user, and isn't held yet.
    async fn share(&self, user: UserName, sending: BTreeSet<Digest>, sent: Option<Digest>) -> Result<Share, Refusal> {
        let held = self.held_by(user).await;
        let query = move |managers: &Managers, _| {
            let folders = managers.library.folders();
            let kept = folders.kept().filter(|kept| kept.borrower.is_none() && !kept.is_deleted);
            let kept = kept.filter(|kept| folders.name_for(user, &kept.folder.item).is_some());
            let images = images_of(managers, user).into_iter().map(|(_, _, manifest)| manifest);
            let cached: Vec<_> = kept.map(|kept| kept.folder.manifest).chain(images).collect();
            let of_revisions: BTreeSet<_> = managers.library.blobs().collect();
            (of_revisions, wanted_manifests(managers).collect::<Vec<_>>(), manifests_of(managers, user), cached)
        };
        let (mut staying, wanted, used, cached) = self.0.agent.read(query).await.map_err(|_| Code::Unavailable)?;
        let used = self.blobs_behind(used).await?;
        let cached = self.blobs_behind(cached).await?;
        let store = self.0.store.clone();
        let now = self.0.clock.read();
        let kept_share = self.0.kept_share;
        on_disk(move || {
            with_contents(&store, wanted, &mut staying);
            let counted = held.iter().filter(|held| held.is_complete && held.bytes > 0).map(|held| held.digest);
            let mut room = store.free_without(now, &staying, &counted.chain(sent).collect());
            let mut share = Share::default();
            for held in held {
                let received = store.length(upload_of(&held)).ok();
                room += received.unwrap_or(0);
                if sending.contains(&held.digest) {
                    continue;
                }
                let is_here = held.is_complete && store.size(held.digest).is_some();
                if received.is_some() || is_here && (used.contains(&held.digest) || store.is_awaited(held.digest, now))
                {
                    share.needed += held.bytes;
                } else if is_here && cached.contains(&held.digest) {
                    share.cached += held.bytes;
                } else {
                    share.spare.push(held);
                }
            }
            Ok(Share { limit: for_one(room, kept_share), ..share })
        })
        .await
    }

    /// Drops the user's unused folder that was used longest ago, or else the oldest unused image. Returns `false` if there is none.
    async fn drop_oldest_of(&self, user: UserName) -> bool {
        let query = move |managers: &Managers, _| {
            let in_use: BTreeSet<_> = hosted_manifests(managers).chain(manifests_of(managers, user)).collect();
            let folders = managers.library.folders();
            let folder = folders.idle(&in_use).into_iter().find(|(_, kept)| {
                kept.borrower.is_none() && !kept.is_deleted && folders.name_for(user, &kept.folder.item).is_some()
            });
            let image = images_of(managers, user).into_iter().find(|(_, _, manifest)| !in_use.contains(manifest));
            (folder, image)
        };
        match self.0.agent.read(query).await.unwrap_or_default() {
            (Some((key, _)), _) => {
                self.change_folders(FolderCommand::Evict(key)).await;
                true
            }
            (None, Some((item, revision, _))) => self.change(Command::Remove { item, revision }).await.is_ok(),
            (None, None) => false,
        }
    }
}

/// Returns the local images that a user has sent, with their manifests, starting with the oldest.
fn images_of(managers: &Managers, user: UserName) -> Vec<(ItemName, RevisionName, Digest)> {
    let mut images = Vec::new();
    for (item, known) in managers.library.items().filter(|(item, _)| is_imported(item)) {
        for (name, revision) in known.revisions.iter().filter(|(_, revision)| revision.state == State::Draft) {
            if let Some(Blob { digest, .. }) = revision.blobs.first()
                && managers.library.folders().holds(user, *digest)
            {
                images.push((revision.change, (item.clone(), name.clone(), *digest)));
            }
        }
    }
    images.sort();
    images.into_iter().map(|(_, image)| image).collect()
}

/// Returns the name of a user's upload of a blob.
pub(crate) fn upload_key(user: Option<UserName>, digest: Digest) -> Digest {
    let user = user.map(|user| user.to_string()).unwrap_or_default();
    Digest::of(&[digest.0.as_slice(), user.as_bytes()].concat())
}

fn upload_of(held: &Held) -> UploadId {
    UploadId::named(upload_key(Some(held.user), held.digest))
}

/// Returns the refusal of an upload that has at least this many bytes.
pub(crate) fn beyond_share(bytes: u64, available: u64) -> Refusal {
    let text = format!(
        "your share of the library has no space: {} needed, {} free. Delete the jobs that `tombolo library folders` \
         shows, run `tombolo library forget --all`, or ask the node's operator to raise library.size",
        size(bytes),
        size(available)
    );
    Refusal::new(Code::Storage, text)
}
