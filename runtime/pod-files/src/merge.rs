//! The three-way merge of submitted files into a volume, file by file: a change arrives unless a container has changed that file too.
//!
//! The record of the files that have arrived is in the volume, so that it is right after a move or a restore. Like everything else
//! there, it is untrusted, and no link is followed. An interrupted merge is completed by the next one.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::Path;

use kernel::Digest;
use rear_proto::pod::{MAX_BUNDLE, MAX_POD};
use rustix::fs::{AtFlags, Mode, OFlags, mkdirat, openat, renameat, unlinkat};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use crate::Owner;

/// Any user can add files to the folders: many images start as root, and then change their user.
const FOLDER_MODE: u32 = 0o777;
const RECORD: &str = ".tombolo-files";
/// Room for the paths of a pod, each with a digest.
const MAX_RECORD: usize = 4 * MAX_POD;
/// The name of a file until it is complete.
const STAGED: &str = ".tombolo-staged";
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
    /// Stands in for the record of a volume that has none.
    pub earlier: Record,
}

/// What a volume has at a path.
enum Found {
    Nothing,
    File {
        content: Vec<u8>,
        owner: Owner,
        mode: u32,
    },
    /// Something that can't be a submitted file, such as a link or a folder.
    Other,
}

/// The root folder of a volume.
struct Root(File);

pub fn record_of(files: &Files) -> Record {
    files.iter().map(|(path, content, mode)| (path.clone(), (Digest::of(content), *mode))).collect()
}

/// Returns whether a volume differs from its submitted files.
pub fn is_changed(folder: &Path) -> io::Result<bool> {
    let root = Root(File::open(folder)?);
    let Some(record) = root.record()? else { return Ok(false) };
    for (path, (digest, _)) in &record {
        if !matches!(root.find(path)?, Found::File { content, .. } if Digest::of(&content) == *digest) {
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
    pub fn merge(mut self, folder: &Path) -> io::Result<Vec<String>> {
        let root = Root(File::open(folder)?);
        // A folder that was downloaded from a volume contains its record.
        self.files.retain(|(path, ..)| ![RECORD, STAGED].iter().any(|own| Path::new(path).starts_with(own)));
        // `rm -r *` leaves the record behind.
        let is_empty = fs::read_dir(folder)?.all(|entry| entry.is_ok_and(|entry| entry.file_name() == RECORD));
        let stored = root.record()?;
        let before = if is_empty { Record::new() } else { stored.clone().unwrap_or(self.earlier) };
        if is_empty {
            hand_over(&root.0, self.owner, FOLDER_MODE)?;
        }
        let mut record = record_of(&self.files);
        let mut conflicts = Vec::new();
        // Removals come first, since a folder may take the place of a file.
        for (path, (digest, _)) in before.iter().filter(|(path, _)| !record.contains_key(*path)) {
            match root.find(path)? {
                Found::Nothing => {}
                Found::File { content, .. } if Digest::of(&content) == *digest => root.remove(path)?,
                Found::File { .. } | Found::Other => conflicts.push(path.clone()),
            }
        }
        for (path, wanted, wanted_mode) in &self.files {
            let base = before.get(path).copied();
            // Without a record, even an earlier edit may not have arrived.
            if stored.is_some() && base.as_ref() == record.get(path) {
                continue;
            }
            let is_base = |content: &[u8]| base.is_some_and(|(digest, _)| digest == Digest::of(content));
            match root.find(path)? {
                Found::Nothing if base.is_none() => root.write(path, wanted, self.owner, *wanted_mode)?,
                Found::File { content, owner, mode } if content == *wanted || is_base(&content) => {
                    // Entry points often take over the files with `chown` and `chmod`.
                    let has_new_mode = base.is_some_and(|(_, mode)| mode != *wanted_mode);
                    root.write(path, wanted, owner, if has_new_mode { *wanted_mode } else { mode })?;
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
        if stored.as_ref() != Some(&record) {
            root.write(RECORD, &serde_json::to_vec(&record)?, self.owner, 0o644)?;
        }
        Ok(conflicts)
    }
}

impl Root {
    fn record(&self) -> io::Result<Option<Record>> {
        Ok(match self.find(RECORD)? {
            Found::File { content, .. } if content.len() <= MAX_RECORD => serde_json::from_slice(&content).ok(),
            Found::Nothing | Found::File { .. } | Found::Other => None,
        })
    }

    /// Returns the folder and the name of a path. With an owner, it creates missing folders.
    fn parent<'a>(&self, path: &'a str, owner: Option<Owner>) -> io::Result<(File, &'a str)> {
        if path.split('/').any(|name| name == "..") {
            return Err(Errno::INVAL.into());
        }
        let mut names = path.split('/');
        let last = names.next_back().unwrap_or_default();
        let mut folder = self.0.try_clone()?;
        for name in names {
            let new_owner = owner.filter(|_| mkdirat(&folder, name, Mode::RWXU).is_ok());
            let inner = open(&folder, name, OFlags::DIRECTORY)?;
            if let Some(owner) = new_owner {
                hand_over(&inner, owner, FOLDER_MODE)?;
                folder.sync_all()?;
            }
            folder = inner;
        }
        Ok((folder, last))
    }

    fn find(&self, path: &str) -> io::Result<Found> {
        let mut file = match self.parent(path, None).and_then(|(folder, name)| open(&folder, name, OFlags::NONBLOCK)) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Found::Nothing),
            Err(_) => return Ok(Found::Other),
        };
        let metadata = file.metadata()?;
        if !metadata.is_file() || metadata.len() > MAX_BUNDLE as u64 {
            return Ok(Found::Other);
        }
        let mut content = Vec::new();
        file.read_to_end(&mut content)?;
        Ok(Found::File { content, owner: Owner(metadata.uid(), metadata.gid()), mode: metadata.mode() })
    }

    fn write(&self, path: &str, content: &[u8], owner: Owner, mode: u32) -> io::Result<()> {
        let _ = unlinkat(&self.0, STAGED, AtFlags::empty());
        let mut file = open(&self.0, STAGED, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?;
        file.write_all(content)?;
        hand_over(&file, owner, mode)?;
        file.sync_all()?;
        let (folder, name) = self.parent(path, Some(owner))?;
        renameat(&self.0, STAGED, &folder, name)?;
        folder.sync_all()
    }

    /// Removes a file, with the folders that this leaves empty.
    fn remove(&self, mut path: &str) -> io::Result<()> {
        let (folder, name) = self.parent(path, None)?;
        unlinkat(&folder, name, AtFlags::empty())?;
        while let Some((outer, _)) = path.rsplit_once('/') {
            let (folder, name) = self.parent(outer, None)?;
            let _ = unlinkat(folder, name, AtFlags::REMOVEDIR);
            path = outer;
        }
        Ok(())
    }
}

fn open(folder: &File, name: &str, flags: OFlags) -> io::Result<File> {
    Ok(openat(folder, name, flags | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::RUSR)?.into())
}

fn hand_over(file: &File, Owner(user, group): Owner, mode: u32) -> io::Result<()> {
    fchown(file, Some(user), Some(group))?;
    file.set_permissions(Permissions::from_mode(mode & 0o777))
}

#[cfg(test)]
mod tests;
