//! Streams the bytes of a blob while they arrive.

use std::{io, sync::Weak, time::Duration};

use blob_store::{Arrived, Store};
use driver::library::FileBytes;
use futures::stream;
use rear_proto::library::Blob;

use crate::senders::Needed;

/// How long a reader waits before checking for new bytes.
const READ_INTERVAL: Duration = Duration::from_millis(20);

/// Returns the bytes of a blob. The stream waits for missing ones as long as `copy` is alive.
pub(super) fn bytes(store: &Store, Blob { digest, size }: Blob, copy: Weak<Needed>) -> FileBytes {
    let reader = store.arriving(blob_store::Blob { digest, size });
    Box::pin(stream::try_unfold((reader, copy), |(mut reader, copy)| async move {
        loop {
            let is_copying = copy.strong_count() > 0;
            let read;
            (read, reader) = tokio::task::spawn_blocking(move || (reader.read(), reader)).await?;
            match read? {
                Arrived::Bytes(block) => return Ok(Some((block.into(), (reader, copy)))),
                Arrived::All => return Ok(None),
                Arrived::Nothing if is_copying => tokio::time::sleep(READ_INTERVAL).await,
                Arrived::Nothing => return Err(io::Error::other("a library file was removed from the disk")),
            }
        }
    }))
}
