//! Uploads that continue after an interruption, which the sender finds again by the digest of the whole blob.
//!
//! Each user has separate uploads, so that nobody can spoil or complete those of another.

use std::time::Duration;

use blob_store::{StoreError, UploadId};
use futures::{Stream, StreamExt as _};
use kernel::Digest;
use library::Held;
use rear_proto::{Code, Refusal, library::Blob, user::UserName};
use tokio::time::timeout;
use tokio_util::bytes::Bytes;

use super::{Library, on_disk, shares::upload_key};

/// How long a silent sender may keep others from continuing its upload.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(120);

impl Library {
    /// Returns how many bytes of a blob have arrived from a user; `None` if the user has the whole blob here.
    ///
    /// # Errors
    /// If there is no space for the rest.
    pub async fn begin_upload(&self, user: Option<UserName>, blob: Blob) -> Result<Option<u64>, Refusal> {
        let key = upload_key(user, blob.digest);
        // Another command may be sending the same blob.
        let _lock = self.0.blob_locks.wait(key).await;
        self.check_blob(blob.digest).await;
        if self.touch_for(user, blob.digest).await.is_some() {
            return Ok(None);
        }
        if let Some(user) = user {
            self.make_room_in_share(Held { user, digest: blob.digest, bytes: blob.size, is_complete: false }).await?;
        }
        let received = self.unfinished_bytes(user, blob.digest).await;
        let needed = blob.size.saturating_sub(received);
        self.make_room(Some(needed)).await;
        let store = self.0.store.clone();
        on_disk(move || match store.free() {
            free if free < needed => Err(StoreError::Full { needed, free }),
            _ => Ok(Some(received)),
        })
        .await
    }

    /// Returns the size of a user's unfinished upload of a blob, or 0.
    pub async fn unfinished_bytes(&self, user: Option<UserName>, digest: Digest) -> u64 {
        let store = self.0.store.clone();
        on_disk(move || store.length(UploadId::named(upload_key(user, digest)))).await.unwrap_or(0)
    }

    /// Stores the bytes of a blob from an offset to its end. What has arrived stays for a day if the stream breaks.
    ///
    /// # Errors
    /// If the stream breaks, there is no space, or the bytes aren't those of the blob.
    pub async fn continue_upload(
        &self,
        user: Option<UserName>,
        blob: Blob,
        mut offset: u64,
        mut pieces: impl Stream<Item = std::io::Result<Bytes>> + Unpin,
    ) -> Result<(), Refusal> {
        let key = upload_key(user, blob.digest);
        let _lock = self.0.blob_locks.wait(key).await;
        if self.touch_for(user, blob.digest).await.is_some() {
            return Ok(());
        }
        let id = UploadId::named(key);
        let store = self.0.store.clone();
        let now = self.0.clock.read();
        on_disk(move || store.open_upload(id, now)).await?;
        if let Some(user) = user {
            let received = self.unfinished_bytes(Some(user), blob.digest).await;
            let held = Held { user, digest: blob.digest, bytes: blob.size.max(received), is_complete: false };
            self.admit(held).await?;
        }

        let interrupted = || Refusal::new(Code::Timeout, "the upload was interrupted: send the rest of it");
        while let Some(piece) = timeout(SILENCE_TIMEOUT, pieces.next()).await.map_err(|_| interrupted())? {
            let piece = piece.map_err(|_| interrupted())?;
            let end = offset.saturating_add(piece.len() as u64);
            if end > blob.size {
                return Err(Refusal::new(Code::Malformed, "the upload is longer than its size"));
            }
            self.make_room_now(piece.len() as u64).await;
            let store = self.0.store.clone();
            let now = self.0.clock.read();
            on_disk(move || {
                // Another request may have sent some of these bytes since the sender asked where to continue.
                let known = store.length(id)?.clamp(offset, end);
                let new = &piece[usize::try_from(known - offset).unwrap_or(piece.len())..];
                if new.is_empty() { Ok(known) } else { store.append(id, Some(known), new, now) }
            })
            .await?;
            offset = end;
        }
        let store = self.0.store.clone();
        let now = self.0.clock.read();
        let stored = on_disk(move || store.finish_upload(id, blob.digest, now)).await?;
        if let Some(user) = user {
            self.hold(user, [blob.digest], |_| stored.size).await;
        }
        Ok(())
    }
}
