//! The three-way merge of submitted files into a volume, file by file: a change arrives unless a container has changed that file too.
//!
//! The record of the files that have arrived stays outside the volume, where containers can neither see nor delete it. It travels in
//! copies of the volume, so that it is right after a move or a restore, and the next merge takes it out again. Everything in a volume
//! is untrusted, and no link is followed. An interrupted merge is completed by the next one.

mod access;
mod root;
mod submitted;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use durable::atomic;
use kernel::Digest;
use rear_proto::pod::MAX_BUNDLE;
use serde::{Deserialize, Serialize};
pub use volume_sync::RECORD;

pub use self::access::{ACCESS_LIST, Access, AccessList};
use self::root::{Found, Root, STAGED};
pub use self::submitted::digest_of_symlink;
use self::submitted::{Submitted, parents_of};
use crate::Owner;

/// The submitted file with a [`Fetched`]. Only its digest is kept, in the record, so that it is applied once.
pub const FETCHED: &str = ".tombolo-fetched";
/// What stands for a folder in a record.
pub const FOLDER: Digest = Digest([0; 32]);
/// The most files that a warning names.
const MAX_NAMED: usize = 5;

pub type Files = Vec<InlineFile>;
/// The digests and permissions of submitted files and folders, by their paths.
pub type Record = BTreeMap<String, (Digest, u32)>;

/// A file that came with its pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InlineFile {
    pub path: String,
    pub bytes: Vec<u8>,
    pub mode: u32,
    pub modified: Option<SystemTime>,
}

impl InlineFile {
    /// Writes the content and the time to a new file.
    pub fn write_to(&self, mut file: &fs::File) -> io::Result<()> {
        file.write_all(&self.bytes)?;
        self.modified.map_or(Ok(()), |time| file.set_modified(time))
    }
}

/// The submitted files of a volume, for the program that mounts it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seed {
    pub volume: usize,
    /// The user of the container. New files belong to it, unless it is root: such a container may switch to the user who owns
    /// them on the owner's machine.
    pub owner: Owner,
    pub files: Files,
    /// A folder whose contents are submitted instead of `files`.
    pub original: Option<PathBuf>,
    /// The file for the record. Without one, the record stays in the volume, which suits a single mounted file.
    pub record: Option<PathBuf>,
    /// Stands in for the record of a volume that has none.
    pub earlier: Record,
}

/// The changes of containers that have come home. The owner's next changes start from these versions.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Fetched {
    /// The digest of the record that the volume had then.
    pub follows: Option<Digest>,
    /// The new digests by paths; `None` for a deleted file.
    pub changes: BTreeMap<String, Option<Digest>>,
}

impl Fetched {
    /// Applies the changes if they follow this record, and returns whether they do. Permissions are those in `modes`.
    pub fn apply(&self, record: &mut Record, modes: &Record) -> bool {
        let follows = self.follows == Some(digest_of_record(record));
        for (path, digest) in self.changes.iter().filter(|_| follows) {
            record.remove(path);
            let mode = modes.get(path).map_or(0, |(_, mode)| *mode);
            record.extend(digest.map(|digest| (path.clone(), (digest, mode))));
        }
        follows
    }
}

pub fn digest_of_record(record: &Record) -> Digest {
    Digest::of(&serde_json::to_vec(record).unwrap_or_default())
}

/// Returns whether a path in a volume belongs to the merge itself.
pub fn is_reserved(path: &Path) -> bool {
    [RECORD, STAGED, FETCHED, ACCESS_LIST].iter().any(|own| path.starts_with(own))
}

pub fn record_of(files: &Files) -> Record {
    files.iter().map(|file| (file.path.clone(), (Digest::of(&file.bytes), file.mode))).collect()
}

/// Returns whether a volume differs from its submitted files. A large file always counts as changed, since this is asked often.
pub fn is_changed(folder: &Path) -> io::Result<bool> {
    let mut root = Root::open(folder, Owner::default())?;
    let Some(record) = root.record() else { return Ok(false) };
    for (path, (submitted, _)) in &record {
        if !matches!(root.find(path, MAX_BUNDLE as u64)?, Found::File { digest, .. } if digest == *submitted) {
            return Ok(true);
        }
    }
    // None has arrived.
    Ok(record.is_empty())
}

/// Returns the warnings about the conflicts in a volume that a container mounts at a path.
pub fn describe((container, path): (&str, &str), is_single_file: bool, conflicts: &[String]) -> Vec<String> {
    let warning = |files: &[String]| {
        let (files, remedy) = if is_single_file {
            (
                path.to_owned(),
                "mount the file with ':ro', or discard the container's version by running `tombolo stop`, `tombolo \
                 volume delete` and `tombolo start`",
            )
        } else {
            let paths: Vec<_> = files.iter().map(|file| format!("{path}/{}", file.escape_debug())).collect();
            (
                paths.join(", "),
                "repeat your edit in the container with `tombolo cp` or `tombolo exec`, and run `tombolo restart`",
            )
        };
        format!(
            "conflict: '{container}' keeps its own version of {files}; you and the container have both made changes. \
             To use your version, {remedy}"
        )
    };
    conflicts.chunks(MAX_NAMED).map(warning).collect()
}

impl Seed {
    /// Applies the changes since the last submission, and returns the paths at which a container's version has stayed instead.
    pub fn merge(self, folder: &Path) -> io::Result<Vec<String>> {
        let mut submitted = match &self.original {
            Some(original) => Submitted::of_folder(original)?,
            None => Submitted::of_files(self.files),
        };
        let fetched = submitted.bytes_of(FETCHED)?;
        let access = submitted.take_access(self.owner)?;

        let mut root = Root::open(folder, self.owner)?;
        root.clear_staged()?;
        let outside = self.record.as_ref().filter(|file| file.is_file()).map(fs::read).transpose()?;
        let outside: Option<Record> = outside.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let is_outside = outside.is_some();
        let stored = if is_outside { outside } else { root.record() };
        // A volume that a container has emptied still has its record.
        let is_new =
            stored.is_none() && fs::read_dir(folder)?.all(|entry| entry.is_ok_and(|entry| entry.file_name() == RECORD));
        let mut before = if is_new { Record::new() } else { stored.clone().unwrap_or(self.earlier) };
        if is_new {
            root.set_folder("", access.of_folder(""))?;
        }
        let mut record = submitted.record();
        let mut is_base_known = stored.is_some();
        if let Some(bytes) = fetched {
            let fetched: Fetched = serde_json::from_slice(&bytes).unwrap_or_default();
            is_base_known |= !is_new && fetched.apply(&mut before, &record);
            record.insert(FETCHED.to_owned(), (Digest::of(&bytes), 0));
        }

        // Removals come first, since a folder may take the place of a file.
        let mut conflicts = remove_withdrawn(&mut root, &before, &record)?;
        for file in &submitted.files {
            let path = &file.path;
            let base = before.get(path).copied().filter(|(digest, _)| *digest != FOLDER);
            // Without a record, even an earlier edit may not have arrived.
            if is_base_known && base.as_ref() == record.get(path) {
                continue;
            }
            match root.find(path, u64::MAX)? {
                // A container that has deleted one version has no say about the next one.
                Found::Nothing if base.is_none_or(|(base, _)| base != file.digest) => {
                    let owner = access.of_file(path, file.mode).owner;
                    root.stage(path, &file.content, Access { owner, mode: file.mode })?;
                }
                Found::File { digest, owner, mode }
                    if digest == file.digest || base.is_some_and(|(base, _)| base == digest) =>
                {
                    // Entry points often take over the files with `chown` and `chmod`.
                    let has_new_mode = base.is_some_and(|(_, mode)| mode != file.mode);
                    let mode = if has_new_mode { file.mode } else { mode };
                    root.stage(path, &file.content, Access { owner, mode })?;
                }
                Found::Nothing | Found::File { .. } | Found::Other => {
                    conflicts.push(path.clone());
                    // The next start names it again, unless it is unknown whether the owner has changed it at all.
                    if is_base_known || base.is_some() {
                        record.remove(path);
                        record.extend(base.map(|base| (path.clone(), base)));
                    }
                }
            }
        }
        root.commit(&access)?;
        for (path, mode) in &submitted.folders {
            // A container may have removed the folder, or put a file there. Either change stays.
            let _ = match before.get(path) {
                Some((FOLDER, base)) if base == mode => Ok(()),
                Some((FOLDER, _)) => root.set_folder(path, access.of_folder(path)),
                Some(_) | None => root.create_folder(path, &access).map(drop),
            };
        }

        let has_changed = stored.as_ref() != Some(&record);
        if let Some(file) = &self.record {
            if has_changed || !is_outside {
                atomic::stage(file, &serde_json::to_vec(&record)?)?;
                atomic::publish(file)?;
            }
            root.remove_record();
        } else if has_changed {
            root.write_record(&record)?;
        }
        Ok(conflicts)
    }
}

/// Removes what was submitted `before`, but isn't in the new `record`. Returns the files that stay because a container has changed them.
fn remove_withdrawn(root: &mut Root, before: &Record, record: &Record) -> io::Result<Vec<String>> {
    let is_submitted = |path: &str, is_folder| record.get(path).is_some_and(|(new, _)| (*new == FOLDER) == is_folder);
    let mut conflicts = Vec::new();
    let mut folders = BTreeSet::new();
    for (path, (base, _)) in before.iter().filter(|(path, (base, _))| !is_submitted(path, *base == FOLDER)) {
        // The records of earlier releases have no folders.
        folders.extend(parents_of(path));
        if *base == FOLDER {
            folders.insert(path);
            continue;
        }
        match root.find(path, u64::MAX)? {
            Found::Nothing => {}
            Found::File { digest, .. } if digest == *base => root.remove(path)?,
            Found::File { .. } | Found::Other => conflicts.push(path.clone()),
        }
    }
    for folder in folders.into_iter().rev().filter(|folder| !is_submitted(folder, true)) {
        root.remove_if_empty(folder);
    }
    Ok(conflicts)
}

#[cfg(test)]
mod tests;
