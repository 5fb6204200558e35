//! Remembers the folders that workloads have mounted, so that later workloads find them.
//!
//! A folder stays until its space is needed, or somebody deletes it. The records only decide what the daemon's cleaning spares;
//! the files themselves are ordinary blobs and trees.
//!
//! | file | purpose |
//! |---|---|
//! | `identity.rs` | the version of a folder, and its owner |
//! | `kept.rs` | the folders on this machine, and the order in which they give way |
//! | `sent.rs` | the copies that providers have of this node's folders |
//! | `deletion.rs` | takes a deletion to those providers |
//! | `held.rs` | the blobs and folders of each user of this node |

mod deletion;
pub(crate) mod held;
pub(crate) mod identity;
mod kept;
mod sent;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt::Display, str::FromStr};

use kernel::{ClockCorrection, Digest, Key, Rebase as _, Ticket};
use rear_proto::{RecordError, Row, Signer, Table, record::encrypted};
use serde::{Serialize, de::DeserializeOwned};

use self::deletion::Rounds;
pub use self::{
    deletion::ATTEMPT_TIMEOUT,
    identity::{Borrower, Folder, Held, Lodger},
    kept::Kept,
    sent::{Deletion, Sent},
};
use crate::messages::{Context, Effect, FolderCommand};

/// The starts of the rows' keys.
const KEPT: &str = "executor/kept-folders/";
const SENT: &str = "executor/sent-folders/";
const HELD: &str = "executor/held-blobs/";
/// The most records of kept folders, and of sent ones. Beyond that, those that were used longest ago are dropped.
const MAX_RECORDS: usize = 1024;

/// What this node remembers about folders.
#[derive(Debug)]
pub struct Folders {
    /// By their owner and [identity](Folder::identity).
    kept: Records<Key, Kept>,
    /// By the secret that deletes the copies.
    sent: Records<Digest, Sent>,
    /// By their user and digest.
    held: Records<Key, Held>,
    rounds: Rounds,
}

impl Folders {
    pub(crate) fn new(signer: &Signer) -> Self {
        Self {
            kept: Records::new(KEPT, signer),
            sent: Records::new(SENT, signer),
            held: Records::new(HELD, signer),
            rounds: Rounds::default(),
        }
    }

    /// Returns whether a row of the table `starts` is about a folder.
    pub fn is_own_row(key: &[u8]) -> bool {
        [KEPT, SENT, HELD].iter().any(|prefix| key.starts_with(prefix.as_bytes()))
    }

    pub(crate) fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        if key.starts_with(KEPT.as_bytes()) {
            self.kept.restore(key, value)
        } else if key.starts_with(HELD.as_bytes()) {
            self.held.restore(key, value)
        } else {
            self.sent.restore(key, value)
        }
    }

    pub(crate) fn carry_out(&mut self, cx: &mut Context<'_>, ticket: Ticket, command: FolderCommand) {
        match command {
            FolderCommand::Keep { folder, borrower, bytes } => self.keep(cx, folder, borrower, bytes),
            FolderCommand::Send { folder, offer, bytes, secret } => self.note_sent(cx, folder, offer, bytes, secret),
            FolderCommand::Hold(blobs) => self.hold(cx, blobs),
            FolderCommand::Release(blobs) => self.release(cx, blobs),
            FolderCommand::Evict(key) => self.drop_files(cx, key),
            FolderCommand::Delete(meant) => {
                for (folder, lodger) in meant {
                    let identity = folder.identity();
                    self.delete_kept(cx, |kept| kept.lodger() == lodger && kept.folder.identity() == identity);
                    if lodger.is_none() {
                        self.delete_sent(cx, &identity);
                    }
                }
            }
            FolderCommand::AskProviders(folders) => return self.ask_providers(cx, ticket, &folders),
            FolderCommand::Removed(keys) => self.note_removed(cx, keys),
            FolderCommand::FinishRemoval(request_id) => self.take_receipts(cx, request_id, Vec::new()),
        }
        cx.emit(Effect::Respond { ticket, result: Ok(None) });
    }

    /// Adjusts the times of deletions to a change of the clock.
    pub(crate) fn follow_clock(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        self.rounds.rebase(set);
        self.sent.change(cx, |sent| sent.deletion.is_some(), |sent| sent.deletion.rebase(set));
    }
}

/// A map whose changes go to the ledger. The rows are encrypted, since they have secrets and the names of users' folders.
#[derive(Debug)]
struct Records<K, V> {
    prefix: &'static str,
    signer: Signer,
    all: BTreeMap<K, V>,
}

impl<K: Copy + Display + FromStr + Ord, V: Serialize + DeserializeOwned> Records<K, V> {
    fn new(prefix: &'static str, signer: &Signer) -> Self {
        Self { prefix, signer: signer.clone(), all: BTreeMap::new() }
    }

    fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        let (key, record) = encrypted::read(&self.signer, self.prefix, key, value)?;
        self.all.insert(key, record);
        Ok(())
    }

    fn put(&mut self, cx: &mut Context<'_>, key: K, record: V) {
        cx.emit_all(encrypted::row(&self.signer, self.prefix, key, &record).map(Effect::Keep));
        self.all.insert(key, record);
    }

    fn remove(&mut self, cx: &mut Context<'_>, key: K) {
        self.all.remove(&key);
        cx.emit(Effect::Keep(Row::drop(Table::Starts, format!("{}{key}", self.prefix))));
    }

    /// Changes the records that `is_meant` selects.
    fn change(&mut self, cx: &mut Context<'_>, is_meant: impl Fn(&V) -> bool, mut change: impl FnMut(&mut V)) {
        for (key, record) in self.all.iter_mut().filter(|(_, record)| is_meant(record)) {
            change(record);
            cx.emit_all(encrypted::row(&self.signer, self.prefix, key, &*record).map(Effect::Keep));
        }
    }

    /// Removes the record with the lowest rank, if there are too many.
    fn limit_number<R: Ord>(&mut self, cx: &mut Context<'_>, rank: impl Fn(&V) -> R) {
        if self.all.len() > MAX_RECORDS
            && let Some((&lowest, _)) = self.all.iter().min_by_key(|(_, record)| rank(record))
        {
            self.remove(cx, lowest);
        }
    }
}
