//! The three-way merge of submitted files into a volume, file by file: a change arrives unless a container has changed that file too.
//!
//! The record of the files that have arrived is in the volume, so that it is right after a move or a restore. Like everything else
//! there, it is untrusted, and no link is followed. An interrupted merge is completed by the next one.

mod root;
mod submitted;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use kernel::Digest;
use rear_proto::pod::MAX_BUNDLE;
use serde::{Deserialize, Serialize};

use self::root::{Found, RECORD, Root, STAGED};
use self::submitted::Submitted;
use crate::Owner;

/// The most files that a warning names.
const MAX_NAMED: usize = 5;

/// Paths, contents and permissions.
pub type Files = Vec<(String, Vec<u8>, u32)>;
/// The digests and permissions of submitted files, by their paths.
pub type Record = BTreeMap<String, (Digest, u32)>;

/// The submitted files of a volume, for the program that mounts it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seed {
    pub volume: usize,
    /// The owner of new files.
    pub owner: Owner,
    pub files: Files,
    /// A folder whose contents are submitted instead of `files`.
    pub original: Option<PathBuf>,
    /// Stands in for the record of a volume that has none.
    pub earlier: Record,
}

pub fn record_of(files: &Files) -> Record {
    files.iter().map(|(path, content, mode)| (path.clone(), (Digest::of(content), *mode))).collect()
}

/// Returns whether a volume differs from its submitted files. A large file always counts as changed, since this is asked often.
pub fn is_changed(folder: &Path) -> io::Result<bool> {
    let root = Root::open(folder)?;
    let Some(record) = root.record()? else { return Ok(false) };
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
        // A folder that was downloaded from a volume contains its record.
        submitted.files.retain(|file| ![RECORD, STAGED].iter().any(|own| Path::new(&file.path).starts_with(own)));

        let mut root = Root::open(folder)?;
        root.clear_staged()?;
        // `rm -r *` leaves the record behind.
        let is_empty = fs::read_dir(folder)?.all(|entry| entry.is_ok_and(|entry| entry.file_name() == RECORD));
        let stored = root.record()?;
        let before = if is_empty { Record::new() } else { stored.clone().unwrap_or(self.earlier) };
        if is_empty {
            root.hand_over(self.owner)?;
        }
        let mut record = submitted.record();
        let mut conflicts = Vec::new();

        // Removals come first, since a folder may take the place of a file.
        for (path, (base, _)) in before.iter().filter(|(path, _)| !record.contains_key(*path)) {
            match root.find(path, u64::MAX)? {
                Found::Nothing => {}
                Found::File { digest, .. } if digest == *base => root.remove(path)?,
                Found::File { .. } | Found::Other => conflicts.push(path.clone()),
            }
        }
        for file in &submitted.files {
            let path = &file.path;
            let base = before.get(path).copied();
            // Without a record, even an earlier edit may not have arrived.
            if stored.is_some() && base.as_ref() == record.get(path) {
                continue;
            }
            match root.find(path, u64::MAX)? {
                Found::Nothing if base.is_none() => root.stage(path, &file.content, self.owner, file.mode)?,
                Found::File { digest, owner, mode }
                    if digest == file.digest || base.is_some_and(|(base, _)| base == digest) =>
                {
                    // Entry points often take over the files with `chown` and `chmod`.
                    let has_new_mode = base.is_some_and(|(_, mode)| mode != file.mode);
                    root.stage(path, &file.content, owner, if has_new_mode { file.mode } else { mode })?;
                }
                Found::Nothing | Found::File { .. } | Found::Other => {
                    conflicts.push(path.clone());
                    // The next start names it again, unless it is unknown whether the owner has changed it at all.
                    if stored.is_some() || base.is_some() {
                        record.remove(path);
                        record.extend(base.map(|base| (path.clone(), base)));
                    }
                }
            }
        }
        root.commit()?;
        for path in &submitted.empty_folders {
            // A container may have put a file there, which stays.
            let _ = root.create_folder(path, self.owner);
        }

        if stored.as_ref() != Some(&record) {
            root.write_record(&record, self.owner)?;
        }
        Ok(conflicts)
    }
}

#[cfg(test)]
mod tests;
