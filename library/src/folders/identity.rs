//! What tells mounted folders apart: their versions, and their owners.

use std::collections::BTreeSet;

use kernel::{Digest, DomainKey, FlavourId, Key, NodeId};
use rear_proto::{
    library::{FolderTerms, ItemName, JOB_INPUT, Reference},
    user::UserName,
};
use serde::{Deserialize, Serialize};

/// One version of a mounted folder.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Folder {
    pub item: ItemName,
    pub manifest: Digest,
}

/// A blob that a user has sent, or is sending.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    pub user: UserName,
    pub digest: Digest,
    /// What it takes of the user's share.
    pub bytes: u64,
    pub is_complete: bool,
}

/// The borrower that has sent a folder, or has proved that it has the same one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Borrower {
    /// The same for all its contracts.
    pub id: Key,
    pub lodger: Lodger,
    /// The digest of the secret with which it deletes the folder.
    pub(super) lock: Digest,
    /// What this node returns to confirm that deletion.
    pub(super) receipts: BTreeSet<FlavourId>,
}

/// Whose folder it is, as far as this node's operator knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lodger {
    Partner(DomainKey),
    /// The node that has bought the contract, if that wasn't for a partner of this domain.
    Node(NodeId),
}

impl Folder {
    /// Returns the version that a reference names, if it has a digest.
    pub fn of(reference: &Reference) -> Option<Self> {
        Some(Self { item: reference.item.clone(), manifest: reference.manifest()? })
    }

    /// Returns what its records are found by. A new version of a local folder replaces the old one, since nobody can name that
    /// any more. The revisions of a published item exist side by side.
    pub fn identity(&self) -> String {
        if self.is_local() { self.item.to_string() } else { format!("{}@{}", self.item, self.manifest) }
    }

    /// Returns whether it is a local folder or the input of a job, rather than a revision.
    pub fn is_local(&self) -> bool {
        self.item.local_folder().is_some() || self.item.as_ref() == JOB_INPUT
    }

    /// Returns its name for people.
    pub fn name(&self) -> &str {
        self.item.local_folder().unwrap_or(self.item.as_ref())
    }
}

impl Borrower {
    /// Describes a borrower that has given these terms.
    pub fn new(id: Key, lodger: Lodger, terms: FolderTerms) -> Self {
        Self { id, lodger, lock: terms.lock, receipts: BTreeSet::from([terms.receipt]) }
    }
}
