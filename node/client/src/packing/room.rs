//! Finds out whether an upload fits into the node's library, before it starts.

use anyhow::ensure;
use daemon_schema::{LibraryRoom, RoomBody};
use kernel::Digest;

use crate::{Client, read, routes, text::size, wait};

/// An upload that only fits if some of its bytes are equal, or in the library already.
pub(super) struct Shortage<'a> {
    client: &'a Client,
    room: LibraryRoom,
    total: u64,
}

impl<'a> Shortage<'a> {
    /// Returns `None` if this many bytes fit.
    pub(super) async fn of(client: &'a Client, total: u64) -> anyhow::Result<Option<Self>> {
        let room = ask(client, total, Vec::new()).await?;
        Ok((total > room.available).then_some(Self { client, room, total }))
    }

    /// Returns the most bytes that could ever fit.
    pub(super) const fn limit(&self) -> u64 {
        self.room.size
    }

    /// Fails if this many bytes can never fit.
    pub(super) fn check(&self, needed: u64) -> anyhow::Result<()> {
        let (library, raise) = self.words();
        ensure!(
            needed <= self.limit(),
            "the files need {}, but {library} can only hold {}: leave some out with .tomboloignore, or {raise} if its \
             disk has the space",
            size(self.total),
            size(self.limit())
        );
        Ok(())
    }

    /// Fails if there is no room for the blobs with these digests. Waits if the workloads of borrowers take that room.
    pub(super) async fn wait(&self, needed: u64, digests: Vec<Digest>) -> anyhow::Result<()> {
        let (library, raise) = self.words();
        let forget = if self.room.is_share { "run `tombolo library forget --all`" } else { "remove revisions" };
        let mut is_announced = false;
        wait::until_true(async || {
            let room = ask(self.client, needed, digests.clone()).await?;
            if needed <= room.available {
                return Ok(true);
            }
            let shortage = format!(
                "the files need {}, but {library} only has room for {} of its {}",
                size(needed),
                size(room.available),
                size(room.size)
            );
            ensure!(
                needed <= room.later,
                "{shortage}: delete the jobs or forget the folders that `tombolo library folders` shows, {forget}, or \
                 {raise}"
            );
            if !std::mem::replace(&mut is_announced, true) {
                self.client.step(&format!("{shortage}: waiting for the workloads of its borrowers to end"));
            }
            Ok(false)
        })
        .await
    }

    /// Returns what the user calls the room, and how it can grow.
    const fn words(&self) -> (&'static str, &'static str) {
        let name = match (self.room.is_share, self.client.is_for_lab) {
            (true, true) => "your share of your lab's library",
            (true, false) => "your share of the library",
            (false, _) => "your node's library",
        };
        let remedy = match (self.room.is_share, self.room.is_disk_limited) {
            (true, true) => "ask the operator to free some space on the node's disk",
            (true, false) => "ask the operator to raise the node's library.size",
            (false, true) => "free some space on the node's disk",
            (false, false) => "raise the node's library.size",
        };
        (name, remedy)
    }
}

async fn ask(client: &Client, bytes: u64, digests: Vec<Digest>) -> anyhow::Result<LibraryRoom> {
    read(&client.post(routes::library_room(), &RoomBody { bytes, digests }).await?)
}
