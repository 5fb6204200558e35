//! Reads and changes the files of a volume, without following any link.
//!
//! New files are first *staged* under temporary names, and only get their real ones when they are on the disk. After a power
//! failure, a file therefore never looks as if a container had shortened it.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, BufReader};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use kernel::Digest;
use rustix::fs::{
    AtFlags, Gid, Mode, OFlags, Uid, chownat, mkdirat, openat, readlinkat, renameat, statat, symlinkat, unlinkat,
};
use rustix::io::Errno;

use super::submitted::{Content, digest_of_symlink};
use super::{InlineFile, RECORD, Record};
use crate::Owner;

/// The folder with the staged files, which are named by their numbers.
pub(super) const STAGED: &str = ".tombolo-staged";
/// Room for the paths of the largest folder, each with a digest.
const MAX_RECORD: u64 = 256 * rear_proto::folders::MAX_FILES as u64;
/// Any user can add files to the folders: many images start as root, and then change their user.
const FOLDER_MODE: u32 = 0o777;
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
    path: PathBuf,
    folder: File,
    /// The future path and the owner of each staged file.
    staged: Vec<(String, Owner)>,
}

impl Root {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        Ok(Self { path: path.to_owned(), folder: File::open(path)?, staged: Vec::new() })
    }

    pub(super) fn hand_over(&self, owner: Owner) -> io::Result<()> {
        hand_over(&self.folder, owner, FOLDER_MODE)
    }

    pub(super) fn record(&self) -> io::Result<Option<Record>> {
        let Ok(file) = open(&self.folder, RECORD, OFlags::NONBLOCK) else { return Ok(None) };
        let metadata = file.metadata()?;
        if !metadata.is_file() || metadata.len() > MAX_RECORD {
            return Ok(None);
        }
        Ok(serde_json::from_reader(BufReader::new(file)).ok())
    }

    pub(super) fn write_record(&mut self, record: &Record, owner: Owner) -> io::Result<()> {
        let mode = 0o644;
        let file = InlineFile { path: RECORD.to_owned(), bytes: serde_json::to_vec(record)?, mode, modified: None };
        self.stage(RECORD, &Content::Inline(file), owner, mode)?;
        self.commit()
    }

    pub(super) fn remove_record(&self) {
        // Usually there is none.
        let _ = unlinkat(&self.folder, RECORD, AtFlags::empty());
    }

    /// Returns what is at a path. A file with more than `most` bytes isn't read.
    pub(super) fn find(&self, path: &str, most: u64) -> io::Result<Found> {
        let (folder, name) = match self.parent(path, None) {
            Ok(place) => place,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Found::Nothing),
            Err(_) => return Ok(Found::Other),
        };
        if let Ok(target) = readlinkat(&folder, name, Vec::new()) {
            let symlink = statat(&folder, name, AtFlags::SYMLINK_NOFOLLOW)?;
            let digest = digest_of_symlink(OsStr::from_bytes(target.as_bytes()).as_ref());
            return Ok(Found::File { digest, owner: Owner(symlink.st_uid, symlink.st_gid), mode: 0o644 });
        }
        let file = match open(&folder, name, OFlags::NONBLOCK) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Found::Nothing),
            Err(_) => return Ok(Found::Other),
        };
        let metadata = file.metadata()?;
        if !metadata.is_file() || metadata.len() > most {
            return Ok(Found::Other);
        }
        let owner = Owner(metadata.uid(), metadata.gid());
        Ok(Found::File { digest: Digest::of_content(file)?, owner, mode: metadata.mode() })
    }

    /// Removes what an interrupted merge has staged. Earlier versions staged a single file under the folder's name.
    pub(super) fn clear_staged(&self) -> io::Result<()> {
        match unlinkat(&self.folder, STAGED, AtFlags::empty()) {
            Ok(()) | Err(Errno::NOENT) => Ok(()),
            Err(_) => fs::remove_dir_all(self.path.join(STAGED)),
        }
    }

    /// Writes a file that [`Self::commit`] will move to a path.
    pub(super) fn stage(&mut self, path: &str, content: &Content, owner: Owner, mode: u32) -> io::Result<()> {
        if self.staged.is_empty() {
            mkdirat(&self.folder, STAGED, Mode::RWXU)?;
        }
        let staging = open(&self.folder, STAGED, OFlags::DIRECTORY)?;
        let name = self.staged.len().to_string();
        self.staged.push((path.to_owned(), owner));

        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL;
        let file = match content {
            Content::Symlink(target) => {
                symlinkat(target, &staging, &name)?;
                let Owner(user, group) = owner;
                let flags = AtFlags::SYMLINK_NOFOLLOW;
                return Ok(chownat(&staging, &name, Some(Uid::from_raw(user)), Some(Gid::from_raw(group)), flags)?);
            }
            Content::Inline(inline) => {
                let file = open(&staging, &name, flags)?;
                inline.write_to(&file)?;
                file
            }
            Content::File(original) => {
                let mut original = File::open(original)?;
                let mut file = open(&staging, &name, flags)?;
                io::copy(&mut original, &mut file)?;
                // Build tools and caches compare the times of files.
                file.set_modified(original.metadata()?.modified()?)?;
                file
            }
        };
        hand_over(&file, owner, mode)?;
        if self.staged.len() <= FEW_FILES { file.sync_all() } else { Ok(()) }
    }

    /// Moves the staged files to their paths, and waits until that is on the disk.
    pub(super) fn commit(&mut self) -> io::Result<()> {
        let staged = std::mem::take(&mut self.staged);
        if staged.is_empty() {
            return Ok(());
        }
        let are_many = staged.len() > FEW_FILES;
        if are_many {
            system::files::sync_file_system(&self.folder)?;
        }

        let staging = open(&self.folder, STAGED, OFlags::DIRECTORY)?;
        for (number, (path, owner)) in staged.iter().enumerate() {
            let (folder, name) = self.parent(path, Some(*owner))?;
            renameat(&staging, number.to_string(), &folder, name)?;
        }
        unlinkat(&self.folder, STAGED, AtFlags::REMOVEDIR)?;

        if are_many {
            return system::files::sync_file_system(&self.folder);
        }
        // Any folder on the way to a file may be new.
        let changed: BTreeSet<_> = staged.iter().flat_map(|(path, _)| Path::new(path).ancestors()).collect();
        for path in changed {
            let path = path.to_string_lossy();
            let (folder, _) = self.parent(&path, None)?;
            folder.sync_all()?;
        }
        Ok(())
    }

    pub(super) fn create_folder(&self, path: &str, owner: Owner) -> io::Result<()> {
        self.parent(&format!("{path}/"), Some(owner)).map(drop)
    }

    /// Removes a file, with the folders that this leaves empty.
    pub(super) fn remove(&self, mut path: &str) -> io::Result<()> {
        let (folder, name) = self.parent(path, None)?;
        unlinkat(&folder, name, AtFlags::empty())?;
        while let Some((outer, _)) = path.rsplit_once('/') {
            let (folder, name) = self.parent(outer, None)?;
            let _ = unlinkat(folder, name, AtFlags::REMOVEDIR);
            path = outer;
        }
        Ok(())
    }

    /// Returns the folder and the name of a path. With an owner, it creates missing folders.
    fn parent<'a>(&self, path: &'a str, owner: Option<Owner>) -> io::Result<(File, &'a str)> {
        if path.split('/').any(|name| name == "..") {
            return Err(Errno::INVAL.into());
        }
        let mut names = path.split('/');
        let last = names.next_back().unwrap_or_default();
        let mut folder = self.folder.try_clone()?;
        for name in names {
            let new_owner = owner.filter(|_| mkdirat(&folder, name, Mode::RWXU).is_ok());
            folder = open(&folder, name, OFlags::DIRECTORY)?;
            if let Some(owner) = new_owner {
                hand_over(&folder, owner, FOLDER_MODE)?;
            }
        }
        Ok((folder, last))
    }
}

fn open(folder: &File, name: &str, flags: OFlags) -> io::Result<File> {
    Ok(openat(folder, name, flags | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::RUSR)?.into())
}

fn hand_over(file: &File, Owner(user, group): Owner, mode: u32) -> io::Result<()> {
    fchown(file, Some(user), Some(group))?;
    file.set_permissions(Permissions::from_mode(mode & 0o777))
}
