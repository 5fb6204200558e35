//! The files of a data directory that were damaged or missing, and the warning about them.
//!
//! The owner of a file moves it aside if it is damaged ([`SmallFile`]), and this module finds it there. `repairs.json` keeps the findings
//! over a restart, with the names of the files that existed: only these can be missing. It has at most one finding for each entry of the
//! inventory. `shapes.rs` has the checks that need no owner. All functions block while the disk works.

mod shapes;

#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fs, os::unix::fs::MetadataExt as _, path::PathBuf, sync::Arc};

use durable::{
    SmallFile,
    inventory::{ENTRIES, Entry, Loss, REPAIRS, Shape},
};
use federation::{Warning, WarningKind};
use kernel::{Digest, Span, Time};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::data_dir::DataDir;

/// Time for which a repair is reported: an operator sees one of the night on the next day.
const REPORTED_FOR: Span = Span::secs(86_400);

/// The repairs of a data directory. Clones share them.
#[derive(Clone)]
pub struct Repairs {
    folder: PathBuf,
    record: Arc<Mutex<Record>>,
}

/// The state in which a file was found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Found {
    /// It had existed before, and was gone.
    Missing,
    /// It was unusable.
    Damaged,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Record {
    /// The entries that have existed since the last start, with the digests that small files had then.
    existing: BTreeMap<String, Option<Digest>>,
    /// The times of modification of files that were moved aside, by which new ones are recognised.
    aside: BTreeMap<String, (i64, i64)>,
    repairs: BTreeMap<String, Repair>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct Repair {
    found: Found,
    /// `None` until the node has started, and has a clock.
    at: Option<Time>,
}

impl Repairs {
    /// Notes the missing entries, and moves aside those of a wrong shape. The caller must have locked the data directory.
    pub fn check(data: &DataDir) -> Self {
        let record: Record = SmallFile::new(data.path().join(REPAIRS)).json_or_default();
        let existing = record.existing.clone();
        let this = Self { folder: data.path().to_owned(), record: Arc::new(Mutex::new(record)) };
        let has_existed =
            |entry: &&Entry| matches!(entry.loss, Loss::Rebuilt | Loss::Felt(_)) && existing.contains_key(entry.name);
        let missing: Vec<_> = ENTRIES.iter().filter(has_existed).filter(|entry| this.is_missing(entry)).collect();
        for entry in missing {
            this.note(entry.name, Found::Missing);
        }
        ENTRIES.iter().for_each(|entry| shapes::check(&this.folder, entry, &existing));
        this
    }

    /// Notes a repair that has left no `NAME.damaged`. A missing entry gets its line in the log here.
    pub fn note(&self, name: &str, found: Found) {
        let repair = Repair { found, at: None };
        let is_new = self.record.lock().repairs.insert(name.to_owned(), repair) != Some(repair);
        if is_new && found == Found::Missing {
            tracing::warn!("{} is missing", self.folder.join(name).display());
        }
    }

    /// Stores the present files as those that the next start expects.
    pub fn remember(&self) {
        let mut record = self.record.lock();
        record.existing = self.existing().map(|entry| (entry.name.to_owned(), self.digest(entry))).collect();
        self.store(&record);
    }

    /// Looks for new files and new damage, and returns the warning about the repairs of the last day.
    pub fn warning(&self, now: Time) -> Option<Warning> {
        let mut record = self.record.lock();
        let before = record.clone();
        for entry in self.existing() {
            record.existing.entry(entry.name.to_owned()).or_insert_with(|| self.digest(entry));
        }
        for Entry { name, .. } in ENTRIES {
            let Ok(aside) = fs::symlink_metadata(SmallFile::new(self.folder.join(name)).aside()) else { continue };
            let modified = (aside.mtime(), aside.mtime_nsec());
            if record.aside.insert((*name).to_owned(), modified) != Some(modified) {
                record.repairs.insert((*name).to_owned(), Repair { found: Found::Damaged, at: None });
            }
        }
        record.repairs.retain(|_, repair| {
            // The clock may have been set back.
            let at = repair.at.map_or(now, |at| at.min(now));
            repair.at = Some(at);
            now.since(at) < REPORTED_FOR
        });
        if *record != before {
            self.store(&record);
        }
        let sentences: Vec<_> = record.repairs.iter().map(|(name, repair)| sentence(name, repair.found)).collect();
        let remedy = "check the disk, and restore lost files from a backup; this warning disappears after a day";
        (!sentences.is_empty()).then(|| Warning::new(WarningKind::Repaired, sentences.join("; "), remedy))
    }

    fn existing(&self) -> impl Iterator<Item = &'static Entry> {
        ENTRIES.iter().filter(|entry| self.folder.join(entry.name).exists())
    }

    /// Returns the digest of a small file.
    fn digest(&self, entry: &Entry) -> Option<Digest> {
        match entry.shape {
            Shape::File | Shape::Credential => {
                fs::read(self.folder.join(entry.name)).ok().map(|bytes| Digest::of(&bytes))
            }
            Shape::Unread | Shape::Files | Shape::Digests | Shape::Folders | Shape::Folder | Shape::Own => None,
        }
    }

    /// Returns whether an entry is missing by itself, and not with its folder.
    fn is_missing(&self, entry: &Entry) -> bool {
        let path = self.folder.join(entry.name);
        path.try_exists().is_ok_and(|exists| !exists) && path.parent().is_some_and(|folder| folder.is_dir())
    }

    fn store(&self, record: &Record) {
        let file = SmallFile::new(self.folder.join(REPAIRS));
        // On a full disk, the warning lasts only as long as this run.
        if let Err(error) = serde_json::to_vec(record).map_err(Into::into).and_then(|bytes| file.update(&bytes)) {
            tracing::debug!(%error, "cannot write {}", file.path().display());
        }
    }
}

/// Describes a repair and its effect.
fn sentence(name: &str, found: Found) -> String {
    let state = match found {
        Found::Missing => "missing",
        Found::Damaged => "damaged",
    };
    match ENTRIES.iter().find(|entry| entry.name == name).map(|entry| entry.loss) {
        Some(Loss::Felt(loss) | Loss::Imported(loss)) => format!("{name} was {state} ({loss})"),
        Some(Loss::Transient | Loss::Rebuilt) | None => format!("{name} was {state} (rebuilt; nothing was lost)"),
    }
}
