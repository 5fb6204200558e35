//! Keeps the folders that workloads have mounted, so that later workloads find them here.
//!
//! A folder stays until its space is needed, or somebody deletes it. The records in the ledger only decide what the library's
//! cleaning spares; the files themselves are ordinary blobs and trees.
//!
//! | file | purpose |
//! |---|---|
//! | `kept.rs` | the folders on this machine, and the order in which they give way |
//! | `sent.rs` | the copies that providers have of this node's folders |
//! | `deletion.rs` | takes a deletion to those providers |
//! | `listing.rs` | shows all of them, and deletes some |

mod deletion;
mod kept;
mod listing;
mod sent;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    time::Duration,
};

use containers::DiskFloor;
use daemon_host::stored::{Prefix, StoredMap, StoredMaps};
use kernel::{Digest, Key, Time};
use parking_lot::Mutex;
use rear_proto::library::{ItemName, JOB_INPUT, Reference};
use serde::{Deserialize, Serialize};

pub(super) use self::{
    deletion::DELETION_ITEM,
    kept::Borrower,
    sent::{TERMS_ITEM, ask_terms},
};
use self::{kept::Kept, sent::Sent};
pub use self::{
    kept::Lodger,
    listing::{Deleted, FolderView},
};
use super::Library;

/// The time between two looks at the disk, the transfers and the unfinished deletions.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);
/// How long a change waits for the ledger. On a full disk it can't be stored until the change itself has freed some space.
const STORE_TIMEOUT: Duration = Duration::from_secs(1);
/// The most records of each kind. Beyond that, those that were used longest ago are dropped.
const MAX_RECORDS: usize = 1024;

/// What this node remembers about folders.
pub struct FolderRecords {
    /// By their owner and [identity](Folder::identity).
    kept: StoredMap<Key, Kept>,
    /// By the secret that deletes the copies.
    sent: StoredMap<Digest, Sent>,
    /// The secrets that this node has passed on lately, and when.
    passed_on: Mutex<BTreeMap<Digest, Time>>,
}

/// One version of a mounted folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Folder {
    pub(super) item: ItemName,
    pub(super) manifest: Digest,
}

impl Folder {
    pub(super) fn of(reference: &Reference) -> Option<Self> {
        Some(Self { item: reference.item.clone(), manifest: reference.manifest()? })
    }

    /// Returns what its records are found by. A new version of a local folder replaces the old one, since nobody can name that
    /// any more. The revisions of a published item exist side by side.
    fn identity(&self) -> String {
        if self.is_local() { self.item.to_string() } else { format!("{}@{}", self.item, self.manifest) }
    }

    /// Returns whether it is a local folder or the input of a job, rather than a revision.
    pub(super) fn is_local(&self) -> bool {
        self.item.local_folder().is_some() || self.item.as_ref() == JOB_INPUT
    }

    /// Returns its name for people.
    fn name(&self) -> &str {
        self.item.local_folder().unwrap_or(self.item.as_ref())
    }
}

impl FolderRecords {
    /// Reads the records of earlier runs.
    ///
    /// # Errors
    /// If another node or a newer program has written them.
    pub fn open(maps: &StoredMaps<'_>) -> anyhow::Result<Self> {
        let kept = maps.open(Prefix::KEPT_FOLDERS)?;
        let sent = maps.open(Prefix::SENT_FOLDERS)?;
        Ok(Self { kept, sent, passed_on: Mutex::default() })
    }

    /// Returns the manifests that cleaning must spare.
    pub(super) fn kept_manifests(&self) -> BTreeSet<Digest> {
        let kept = self.kept.all().into_values().filter(|kept| !kept.is_deleted && kept.has_files());
        kept.map(|kept| kept.folder.manifest).collect()
    }
}

impl Library {
    /// Looks after the folders for ever. `floor` is the free space that the container engine needs.
    pub async fn watch_folders(self, floor: DiskFloor) {
        let watch_disk = async {
            loop {
                tokio::time::sleep(WATCH_INTERVAL).await;
                self.report_transfers().await;
                self.remove_deleted_folders().await;
                self.give_way_to_workloads(floor).await;
            }
        };
        // Separately, because other nodes may take long to respond.
        let repeat_deletions = async {
            loop {
                tokio::time::sleep(WATCH_INTERVAL).await;
                self.repeat_deletions().await;
            }
        };
        tokio::join!(watch_disk, repeat_deletions);
    }
}

/// Changes records. They only describe a cache, so work goes ahead even if the ledger can't store the change yet.
async fn change<K, V>(records: &StoredMap<K, V>, change: impl FnOnce(&mut BTreeMap<K, V>))
where
    K: Clone + Display + Ord,
    V: Clone + PartialEq + Serialize,
{
    let _ = tokio::time::timeout(STORE_TIMEOUT, records.update(change)).await;
}

/// Removes the record with the earliest time, if there are too many.
fn limit_number<K: Clone + Ord, V>(records: &mut BTreeMap<K, V>, time: impl Fn(&V) -> Time) {
    if records.len() > MAX_RECORDS
        && let Some((oldest, _)) = records.iter().min_by_key(|(_, record)| time(record))
    {
        records.remove(&oldest.clone());
    }
}
