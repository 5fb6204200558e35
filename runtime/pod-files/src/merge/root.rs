//! Reads and changes the files of a volume, without following any link.
//!
//! New files are first *staged* under temporary names, and only get their real ones when they are on the disk. After a power
//! failure, a file therefore never looks as if a container had shortened it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;

use kernel::Digest;
use rustix::fs::{AtFlags, Mode, OFlags, mkdirat, renameat, symlinkat, unlinkat};
use tree::{Attributes, Kind, Source, open_folder};

use super::submitted::{Content, digest_of_symlink, parents_of};
use super::{Access, AccessList, InlineFile, RECORD, Record};
use crate::Owner;

/// The folder with the staged files, which are named by their numbers.
pub(super) const STAGED: &str = ".tombolo-staged";
/// Room for the paths of the largest folder, each with a digest.
const MAX_RECORD: u64 = 256 * rear_proto::folders::MAX_FILES as u64;
/// Up to this many files are written to the disk one by one. Waiting for the whole file system is quicker for more, but also
/// waits for the files of other programs.
const FEW_FILES: usize = 64;

/// What a volume has at a path.
pub(super) enum Found {
    Nothing,
    /// A file or a symbolic link.
    File {
        digest: Digest,
        owner: Owner,
        mode: u32,
    },
    /// Something that can't be a submitted file, such as a folder.
    Other,
}

/// The root folder of a volume.
pub(super) struct Root {
    files: Source,
    /// The container's user, which also stands in for owners that the provider can't give a file to.
    user: Owner,
    /// The future path of each staged file.
    staged: Vec<String>,
}

impl Root {
    pub(super) fn open(path: &Path, user: Owner) -> io::Result<Self> {
        Ok(Self { files: Source::open(path)?, user, staged: Vec::new() })
    }

    /// Changes an existing folder. The top one has an empty path.
    pub(super) fn set_folder(&mut self, path: &str, access: Access) -> io::Result<()> {
        let user = self.user;
        let folder = self.files.root().folder(path.as_ref())?;
        apply(access, user, |attributes| attributes.apply(folder))
    }

    pub(super) fn record(&mut self) -> Option<Record> {
        let (file, _) = self.files.read(RECORD.as_ref()).ok().filter(|(_, found)| found.entry.size <= MAX_RECORD)?;
        serde_json::from_reader(BufReader::new(file)).ok()
    }

    pub(super) fn write_record(&mut self, record: &Record) -> io::Result<()> {
        let mode = 0o644;
        let file = InlineFile { path: RECORD.to_owned(), bytes: serde_json::to_vec(record)?, mode, modified: None };
        self.stage(RECORD, &Content::Inline(file), Access { owner: self.user, mode })?;
        self.commit(&AccessList::default())
    }

    pub(super) fn remove_record(&mut self) {
        // Usually there is none.
        let _ = unlinkat(self.files.root().top(), RECORD, AtFlags::empty());
    }

    /// Returns what is at a path. A file with more than `most` bytes isn't read.
    pub(super) fn find(&mut self, path: &str, most: u64) -> io::Result<Found> {
        let path = Path::new(path);
        let located = self.files.root().locate(path).map(drop);
        let entry = match located.and_then(|()| self.files.find(path)) {
            Ok(Some(found)) => found.entry,
            Ok(None) => return Ok(Found::Nothing),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Found::Nothing),
            Err(_) => return Ok(Found::Other),
        };
        let (user, group) = entry.attributes.owner.unwrap_or_default();
        let (digest, mode) = match &entry.kind {
            Kind::Symlink(target) => (digest_of_symlink(target), 0o644),
            Kind::File if entry.size <= most => {
                let Ok((file, _)) = self.files.read(path) else { return Ok(Found::Other) };
                (Digest::of_content(file)?, entry.attributes.mode.unwrap_or_default())
            }
            Kind::File | Kind::Folder | Kind::HardLink(_) | Kind::Special | Kind::Outside => return Ok(Found::Other),
        };
        Ok(Found::File { digest, owner: Owner(user, group), mode })
    }

    /// Removes what an interrupted merge has staged.
    pub(super) fn clear_staged(&mut self) -> io::Result<()> {
        self.files.root().remove(STAGED.as_ref())
    }

    /// Writes a file that [`Self::commit`] will move to a path.
    pub(super) fn stage(&mut self, path: &str, content: &Content, access: Access) -> io::Result<()> {
        let user = self.user;
        let root = self.files.root();
        if self.staged.is_empty() {
            mkdirat(root.top(), STAGED, Mode::RWXU)?;
        }
        let staged = Path::new(STAGED).join(self.staged.len().to_string());
        self.staged.push(path.to_owned());

        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL;
        let file = match content {
            Content::Symlink(target) => {
                let (staging, name) = root.locate(&staged)?;
                symlinkat(target, staging, name)?;
                return apply(access, user, |attributes| attributes.apply_to_symlink(staging, name));
            }
            Content::Inline(inline) => {
                let file = root.file(&staged, flags)?;
                inline.write_to(&file)?;
                file
            }
            Content::File(original) => {
                let mut original = File::open(original)?;
                let mut file = root.file(&staged, flags)?;
                io::copy(&mut original, &mut file)?;
                // Build tools and caches compare the times of files.
                file.set_modified(original.metadata()?.modified()?)?;
                file
            }
        };
        apply(access, user, |attributes| attributes.apply(&file))?;
        if self.staged.len() <= FEW_FILES { file.sync_all() } else { Ok(()) }
    }

    /// Moves the staged files to their paths, and waits until that is on the disk.
    pub(super) fn commit(&mut self, access: &AccessList) -> io::Result<()> {
        let staged = std::mem::take(&mut self.staged);
        if staged.is_empty() {
            return Ok(());
        }
        let are_many = staged.len() > FEW_FILES;
        let staging = open_folder(self.files.root().top(), STAGED.as_ref())?;
        if are_many {
            system::files::sync_file_system(&staging)?;
        }

        for (number, path) in staged.iter().enumerate() {
            let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
            renameat(&staging, number.to_string(), self.create_folder(parent, access)?, name)?;
        }
        self.clear_staged()?;

        let root = self.files.root();
        if are_many {
            return system::files::sync_file_system(root.top());
        }
        // Any folder on the way to a file may be new.
        let changed: BTreeSet<_> = staged.iter().flat_map(|path| Path::new(path).ancestors().skip(1)).collect();
        changed.into_iter().try_for_each(|path| root.folder(path)?.sync_all())
    }

    /// Opens a folder, and creates those that are missing.
    pub(super) fn create_folder(&mut self, path: &str, access: &AccessList) -> io::Result<&File> {
        let is_missing = self.files.root().folder(path.as_ref()).is_err();
        for folder in parents_of(path).chain([path]).filter(|_| is_missing) {
            let (parent, name) = self.files.root().locate(folder.as_ref())?;
            let is_new = mkdirat(parent, name, Mode::RWXU).is_ok();
            if is_new {
                self.set_folder(folder, access.of_folder(folder))?;
            }
        }
        self.files.root().folder(path.as_ref())
    }

    pub(super) fn remove(&mut self, path: &str) -> io::Result<()> {
        let (folder, name) = self.files.root().locate(path.as_ref())?;
        Ok(unlinkat(folder, name, AtFlags::empty())?)
    }

    pub(super) fn remove_if_empty(&mut self, folder: &str) {
        if let Ok((parent, name)) = self.files.root().locate(folder.as_ref()) {
            let _ = unlinkat(parent, name, AtFlags::REMOVEDIR);
        }
    }
}

/// Sets an owner and permissions. A rootless engine only has some ids, so the file may go to the container's `user` instead.
fn apply(Access { owner, mode }: Access, user: Owner, set: impl Fn(Attributes) -> io::Result<()>) -> io::Result<()> {
    let of = |Owner(user, group)| Attributes { mode: Some(mode & 0o777), modified: None, owner: Some((user, group)) };
    set(of(owner)).or_else(|_| set(of(user)))
}
