//! Measures the disk for the library manager, which decides on each user's share.

use std::collections::BTreeSet;

use agent::Managers;
use blob_store::{Store, UploadId};
use daemon_schema::LibraryRoom;
use kernel::Digest;
use library::{Cached, Command, FolderCommand, Held, Survey, UserShare, for_one};
use rear_proto::{Code, Refusal, user::UserName};

use super::{Library, hosted_manifests, on_disk, users::manifests_of, wanted_manifests, with_contents};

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
        let share = self.share(user, digests).await?;
        Ok(LibraryRoom {
            size: room.size.min(share.limit),
            available: room.available.min(share.available()),
            later: room.later.min(share.available()),
            is_share: true,
            ..room
        })
    }

    /// Returns a user's share, apart from the blobs that the user is `sending`.
    pub(crate) async fn share(&self, user: UserName, sending: BTreeSet<Digest>) -> Result<UserShare, Refusal> {
        let survey = self.survey(user, None).await?;
        let query = move |managers: &Managers, _| managers.library.share_of(user, &survey, &sending);
        Ok(self.0.agent.read(query).await.map_err(|_| Code::Unavailable)?)
    }

    /// Counts a blob towards a user's share, if it fits.
    pub(crate) async fn admit(&self, held: Held) -> Result<(), Refusal> {
        // Each of several uploads must see those before it.
        let _turn = self.0.blob_locks.wait(Digest::of(held.user.as_str().as_bytes())).await;
        self.make_room_in_share(held).await?;
        self.change_folders(FolderCommand::Hold(vec![held])).await;
        Ok(())
    }

    /// Has the manager drop a user's cached folders and images until a blob fits into both the user's share and the library.
    pub(crate) async fn make_room_in_share(&self, blob: Held) -> Result<(), Refusal> {
        let Held { user, digest, bytes, is_complete } = blob;
        let store = &self.0.store;
        // A survey reads all manifests, and isn't needed if everything that the user has fits into the free space alone.
        let others = self.held_by(user).await.into_iter().filter(|held| held.digest != digest);
        let total = others.fold(bytes, |sum, held| sum.saturating_add(held.bytes));
        if total <= for_one(store.capacity().saturating_sub(store.used()), self.0.kept_share) {
            return Ok(());
        }

        let arrived = if is_complete { bytes } else { self.unfinished_bytes(Some(user), digest).await };
        let missing = bytes.saturating_sub(arrived);
        let mut lacks_space = false;
        loop {
            let survey = Box::new(self.survey(user, is_complete.then_some(digest)).await?);
            self.change(Command::MakeRoom { blob, survey, lacks_space }).await?;
            if !store.fits(missing) {
                self.remove_unused(Store::drop_replaced).await;
            }
            lacks_space = !store.fits(missing);
            if !lacks_space || self.share(user, BTreeSet::from([digest])).await?.oldest.is_none() {
                return Ok(());
            }
        }
    }

    /// Removes a user's local images, unfinished uploads and other files, unless a folder or an intent needs them.
    ///
    /// # Errors
    /// If the node is shutting down.
    pub async fn remove_leftovers_of(&self, user: UserName) -> Result<(), Refusal> {
        let cached = self.0.agent.read(move |managers, _| managers.library.cached_by(user)).await;
        for (cached, _) in cached.map_err(|_| Code::Unavailable)? {
            if let Cached::Image(item, revision) = cached {
                self.change(Command::Remove { item, revision }).await?;
            }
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
            let spare = self.share(user, BTreeSet::new()).await.unwrap_or_default().spare;
            if !spare.is_empty() {
                self.change_folders(FolderCommand::Release(spare)).await;
            }
        }
    }

    /// Returns whether the disk is too full for the library to reach its size.
    pub(crate) fn is_disk_limited(&self) -> bool {
        let store = &self.0.store;
        store.capacity() < store.used().saturating_add(store.free())
    }

    async fn held_by(&self, user: UserName) -> Vec<Held> {
        self.read_folders(move |folders| folders.held().filter(|held| held.user == user).copied().collect()).await
    }

    /// `sent` is a blob that has just arrived from the user, and isn't held yet.
    async fn survey(&self, user: UserName, sent: Option<Digest>) -> Result<Survey, Refusal> {
        let held = self.held_by(user).await;
        let query = move |managers: &Managers, _| {
            let of_revisions: BTreeSet<_> = managers.library.blobs().collect();
            let wanted: Vec<_> = wanted_manifests(managers).collect();
            let own = manifests_of(managers, user);
            let in_use = hosted_manifests(managers).chain(own.iter().copied()).collect();
            (of_revisions, wanted, own, in_use, managers.library.cached_by(user))
        };
        let (mut staying, wanted, own, in_use, cached) =
            self.0.agent.read(query).await.map_err(|_| Code::Unavailable)?;
        let used = self.blobs_behind(own).await?;
        let store = self.0.store.clone();
        let now = self.0.clock.read();
        let kept_share = self.0.kept_share;
        let mut survey = Survey { is_disk_limited: self.is_disk_limited(), kept_share, in_use, ..Survey::default() };

        on_disk(move || {
            with_contents(&store, wanted, &mut staying);
            let counted = held.iter().filter(|held| held.is_complete && held.bytes > 0).map(|held| held.digest);
            survey.room = store.free_without(now, &staying, &counted.chain(sent).collect());
            for held in held {
                let received = store.length(upload_of(&held)).ok();
                survey.room += received.unwrap_or(0);
                let is_here = held.is_complete && store.size(held.digest).is_some();
                let is_wanted = used.contains(&held.digest) || store.is_awaited(held.digest, now);
                let is_needed = received.is_some() || is_here && is_wanted;
                if !is_needed {
                    survey.unused.push(held);
                }
            }
            for (_, manifest) in cached {
                let blobs = survey.contents.entry(manifest).or_default();
                with_contents(&store, vec![manifest], blobs);
                blobs.retain(|digest| store.size(*digest).is_some());
            }
            Ok(survey)
        })
        .await
    }
}

/// Returns the name of a user's upload of a blob.
pub(crate) fn upload_key(user: Option<UserName>, digest: Digest) -> Digest {
    let user = user.map(|user| user.to_string()).unwrap_or_default();
    Digest::of(&[digest.0.as_slice(), user.as_bytes()].concat())
}

fn upload_of(held: &Held) -> UploadId {
    UploadId::named(upload_key(Some(held.user), held.digest))
}
